//! The part of Redis' protocol that the benchmark needs: commands go out in one piece, answers are read one by one.

use anyhow::{Context, Result, bail};
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;

pub struct Connection {
    stream: BufStream<TcpStream>,
}

#[derive(Debug, PartialEq)]
pub enum Answer {
    Text(String),
    Number(i64),
    Bytes(Option<Vec<u8>>),
}

impl Connection {
    pub async fn open(address: SocketAddr) -> Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream = BufStream::new(stream);
        Ok(Connection { stream })
    }

    /// Sends commands in one piece, and returns their answers.
    pub async fn call<const N: usize>(&mut self, commands: [&[&[u8]]; N]) -> Result<[Answer; N]> {
        for command in commands {
            let head = format!("*{}\r\n", command.len());
            self.stream.write_all(head.as_bytes()).await?;
            for word in command {
                let head = format!("${}\r\n", word.len());
                self.stream.write_all(head.as_bytes()).await?;
                self.stream.write_all(word).await?;
                self.stream.write_all(b"\r\n").await?;
            }
        }
        self.stream.flush().await?;
        let mut answers = [const { Answer::Bytes(None) }; N];
        for answer in &mut answers {
            *answer = self.answer().await?;
        }
        Ok(answers)
    }

    async fn answer(&mut self) -> Result<Answer> {
        let mut line = String::new();
        self.stream.read_line(&mut line).await?;
        let line = line.trim_end();
        let (kind, rest) = line.split_at_checked(1).context("the server hung up")?;
        match kind {
            "+" => Ok(Answer::Text(rest.to_owned())),
            ":" => Ok(Answer::Number(rest.parse()?)),
            "$" if rest == "-1" => Ok(Answer::Bytes(None)),
            "$" => {
                let length: usize = rest.parse()?;
                let mut bytes = vec![0; length + 2];
                self.stream.read_exact(&mut bytes).await?;
                bytes.truncate(length);
                Ok(Answer::Bytes(Some(bytes)))
            }
            _ => bail!("the server answered {line:?}"),
        }
    }
}
