//! Serves a port on a thread with its own runtime, so that it responds while the main runtime is blocked. A simulated
//! process has only one runtime.

use std::io;

use crate::net::TcpListener;

/// Dropping the future stops the thread.
pub async fn serve<F: Future<Output = ()>>(
    name: &str,
    listeners: Vec<TcpListener>,
    serve: impl FnOnce(Vec<TcpListener>) -> F + Send + 'static,
) -> io::Result<()> {
    #[cfg(simulation)]
    {
        let _ = name;
        serve(listeners).await;
        Ok(())
    }
    #[cfg(not(simulation))]
    {
        let listeners = listeners.into_iter().map(TcpListener::into_std);
        let listeners = listeners.collect::<io::Result<Vec<_>>>()?;
        let (mut reply, ended) = tokio::sync::oneshot::channel();
        crate::thread::spawn(name, move || {
            let served = async {
                let listeners = listeners.into_iter().map(TcpListener::from_std);
                tokio::select! {
                    () = serve(listeners.collect::<io::Result<_>>()?) => {}
                    () = reply.closed() => {}
                }
                Ok(())
            };
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_all().build();
            let result = runtime.and_then(|runtime| runtime.block_on(served));
            let _ = reply.send(result);
        })?;
        ended.await.map_err(io::Error::other)?
    }
}
