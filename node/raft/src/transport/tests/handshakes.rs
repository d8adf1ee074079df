//! Tests which peers are accepted and which are rejected, and that a rejection affects no other peer.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::rig::{CLUSTER, Member, SOON, id, me, options, store};
use crate::certs::{Authority, Issued};
use crate::transport::LocalMember;
use crate::transport::addresses::address;
use crate::transport::dial::{DialError, Link};
use crate::transport::frame::{FrameReader, FrameWriter, Tag, decode_whole};
use crate::transport::handshake::HandshakeError;
use crate::transport::peers::Peers;
use crate::transport::tls::member_name;
use crate::transport::wire::{Hello, Lane, Reject, RejectCause, VERSION_MAX, VERSION_MIN, Welcome};
use storage::types::{MemberId, MemberName};

async fn try_dial(
    me: &LocalMember,
    issued: &Issued,
    to: MemberId,
    name: &MemberName,
) -> Result<(), DialError> {
    let (_dir, tls) = store(issued);
    let peers = Peers::new(me.clone(), tls, options());
    Link::new(&peers, to, name)
        .dial(Lane::Control)
        .await
        .map(drop)
}

async fn dial_as_two(issued: &Issued, to: MemberId, server: &Member) -> Result<(), DialError> {
    let name = MemberName("127.0.0.1:1".into());
    try_dial(&me(2, &name), issued, to, &server.name).await
}

/// Starts member 1 of a new cluster.
async fn start() -> (Authority, Member) {
    let authority = Authority::new(CLUSTER).unwrap();
    let server = Member::start(&authority, 1).await;
    (authority, server)
}

fn cause(outcome: Result<(), DialError>) -> RejectCause {
    match outcome {
        Err(DialError::Handshake {
            source: HandshakeError::RejectedByPeer(reject),
            ..
        }) => reject.cause,
        other => panic!("expected a rejection by the peer, got {other:?}"),
    }
}

async fn still_serves(server: &Member, authority: &Authority) {
    let caller = Member::start(authority, 9).await;
    let deadline = Instant::now() + SOON;
    let reply = caller
        .peers
        .forward(id(1), &server.name, "hello".into(), deadline)
        .await
        .unwrap();
    assert_eq!(reply, "hello from 9");
}

/// Opens a TLS connection and sends no frame yet.
async fn raw(server: &Member, issued: &Issued) -> std::io::Result<TlsStream<TcpStream>> {
    let (_dir, tls) = store(issued);
    let tcp = TcpStream::connect(&server.name.0).await?;
    let name = ServerName::try_from(member_name(CLUSTER, id(1))).unwrap();
    TlsConnector::from(Arc::clone(&tls.current().client))
        .connect(name, tcp)
        .await
}

fn hello(from: MemberId) -> Hello {
    Hello {
        version_min: VERSION_MIN,
        version_max: VERSION_MAX,
        cluster_id: CLUSTER.into(),
        incarnation: 1,
        from,
        from_name: "127.0.0.1:1".into(),
        to: id(1),
        lane: Lane::Control,
    }
}

/// Sends a `Hello`, and returns the reply.
async fn greet(server: &Member, issued: &Issued, hello: &Hello) -> crate::transport::frame::Frame {
    let (read, write) = tokio::io::split(raw(server, issued).await.unwrap());
    let mut writer = FrameWriter::new(write, 4096);
    writer.push(Tag::Hello, hello).unwrap();
    writer.drive().await.unwrap();
    FrameReader::new(read, 4096).expect().await.unwrap()
}

/// Returns the cause for which the server rejects a hand-made `Hello`.
async fn rejected(server: &Member, issued: &Issued, hello: &Hello) -> RejectCause {
    let frame = greet(server, issued, hello).await;
    assert_eq!(frame.tag, Tag::Reject);
    decode_whole::<Reject>(frame.tag, frame.body).unwrap().cause
}

#[tokio::test]
async fn a_member_of_the_same_cluster_is_accepted() {
    let (authority, server) = start().await;
    dial_as_two(&authority.member(id(2)).unwrap(), id(1), &server)
        .await
        .unwrap();
}

#[tokio::test]
async fn unexpected_peers_are_rejected_with_the_reason() {
    let (authority, server) = start().await;
    let two = authority.member(id(2)).unwrap();

    let foreign = Hello {
        cluster_id: "another".into(),
        ..hello(id(2))
    };
    let old = Hello {
        incarnation: 0,
        ..hello(MemberId(2))
    };
    let not_here = Hello {
        to: id(5),
        ..hello(id(2))
    };
    let myself = hello(id(1));
    let future = Hello {
        version_min: VERSION_MAX + 1,
        version_max: VERSION_MAX + 2,
        ..hello(id(2))
    };
    for (hello, cause) in [
        (foreign, RejectCause::ClusterId),
        (old, RejectCause::Incarnation),
        (not_here, RejectCause::MemberId),
        (myself, RejectCause::MemberId),
        (future, RejectCause::Version),
    ] {
        assert_eq!(rejected(&server, &two, &hello).await, cause);
    }
    still_serves(&server, &authority).await;
}

#[tokio::test]
async fn a_certificate_is_valid_only_for_its_own_member() {
    let (authority, server) = start().await;
    for issued in [
        authority.member(id(3)).unwrap(),
        authority.operator().unwrap(),
        // The same number in an earlier incarnation.
        authority.member(2).unwrap(),
    ] {
        assert_eq!(
            rejected(&server, &issued, &hello(id(2))).await,
            RejectCause::Certificate
        );
    }
}

#[tokio::test]
async fn an_old_incarnation_is_rejected_by_certificate_and_by_handshake() {
    let (authority, server) = start().await;
    let name = MemberName("127.0.0.1:1".into());
    // The old member asks for the member id that it knew, but the server's certificate has another name.
    let old = LocalMember {
        incarnation: 0,
        member_id: MemberId(2),
        ..me(2, &name)
    };
    let outcome = try_dial(
        &old,
        &authority.member(2).unwrap(),
        MemberId(1),
        &server.name,
    )
    .await;
    assert!(matches!(outcome, Err(DialError::Io { .. })), "{outcome:?}");
    // The old member asks for the right member id, but with its old incarnation.
    let old = LocalMember {
        incarnation: 0,
        ..me(2, &name)
    };
    let outcome = try_dial(&old, &authority.member(id(2)).unwrap(), id(1), &server.name).await;
    assert_eq!(cause(outcome), RejectCause::Incarnation);
}

#[tokio::test]
async fn a_member_of_an_old_incarnation_rejects_one_of_a_later_incarnation() {
    let (authority, left_behind) = start().await;
    let name = MemberName("127.0.0.1:1".into());
    let (new, new_first) = (MemberId::new(2, 2), MemberId::new(2, 1));
    let rewritten = LocalMember {
        incarnation: 2,
        member_id: new,
        ..me(2, &name)
    };
    let issued = authority.member(new).unwrap();
    // The rewritten member asks for a member of its own incarnation, at an address that an old member still
    // has.
    let outcome = try_dial(&rewritten, &issued, new_first, &left_behind.name).await;
    assert!(matches!(outcome, Err(DialError::Io { .. })), "{outcome:?}");
    let outcome = try_dial(&rewritten, &issued, id(1), &left_behind.name).await;
    assert_eq!(cause(outcome), RejectCause::Incarnation);
    still_serves(&left_behind, &authority).await;
}

#[tokio::test]
async fn the_ca_of_another_cluster_is_rejected_in_both_directions() {
    let (ours, theirs) = (
        Authority::new(CLUSTER).unwrap(),
        Authority::new(CLUSTER).unwrap(),
    );
    let server = Member::start(&ours, 1).await;
    let outcome = dial_as_two(&theirs.member(id(2)).unwrap(), id(1), &server).await;
    assert!(matches!(outcome, Err(DialError::Io { .. })), "{outcome:?}");
    // A client that trusts the server but holds a foreign certificate.
    let mut issued = theirs.member(id(2)).unwrap();
    issued.ca_pem = format!("{}{}", ours.ca_pem(), theirs.ca_pem());
    let outcome = dial_as_two(&issued, id(1), &server).await;
    assert!(outcome.is_err());
    still_serves(&server, &ours).await;
}

#[tokio::test]
async fn the_dialer_verifies_the_peer_identity_at_any_address() {
    let (authority, server) = start().await;
    let outcome = dial_as_two(&authority.member(id(2)).unwrap(), id(3), &server).await;
    assert!(matches!(outcome, Err(DialError::Io { .. })), "{outcome:?}");
}

async fn closed(stream: &mut (impl AsyncReadExt + Unpin)) {
    let mut rest = Vec::new();
    // A connection that is reset is closed, too.
    let _ = timeout(SOON, stream.read_to_end(&mut rest))
        .await
        .expect("the server closes");
}

#[tokio::test]
async fn garbage_partial_and_oversized_frames_close_only_their_connection() {
    let authority = Authority::new(CLUSTER).unwrap();
    let options = crate::transport::Options {
        handshake_timeout: Duration::from_millis(300),
        ..options()
    };
    let server = Member::start_with(&authority, 1, options).await;
    let two = authority.member(id(2)).unwrap();

    // Plain text instead of TLS.
    let mut plain = TcpStream::connect(&server.name.0).await.unwrap();
    plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    closed(&mut plain).await;
    // No bytes at all.
    let mut silent = TcpStream::connect(&server.name.0).await.unwrap();
    closed(&mut silent).await;

    let garbage: [&[u8]; 6] = [
        b"\x00\x00\x00\x05\xffabcd",
        b"\xff\xff\xff\xff\x01",
        b"\x00\x00\x00\x00",
        // A frame that is not expected first, and a greeting that cannot be decoded.
        b"\x00\x00\x00\x01\x04",
        b"\x00\x00\x00\x03\x01\xff\xff",
        // A partial frame, which the timeout ends.
        b"\x00\x00\x00\x20\x01half",
    ];
    for bytes in garbage {
        let mut stream = raw(&server, &two).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        stream.flush().await.unwrap();
        closed(&mut stream).await;
    }
    still_serves(&server, &authority).await;
}

#[tokio::test]
async fn garbage_after_a_valid_handshake_closes_only_its_connection() {
    let (authority, server) = start().await;
    let two = authority.member(id(2)).unwrap();
    let garbage: [&[u8]; 4] = [
        b"\xff\xff\xff\xff\x0a",
        b"\x00\x00\x00\x05\x0aabcd",
        b"\x00\x00\x00\x0c\x0a\0\0\0\0\0\0\0\x01\xff\xff\xff",
        b"\x00\x00\x00\x09\x14",
    ];
    for lane in [Lane::Control, Lane::Append, Lane::Snapshot, Lane::Forward] {
        for bytes in garbage {
            let (read, write) = tokio::io::split(raw(&server, &two).await.unwrap());
            let mut writer = FrameWriter::new(write, 4096);
            writer
                .push(
                    Tag::Hello,
                    &Hello {
                        lane,
                        ..hello(id(2))
                    },
                )
                .unwrap();
            writer.drive().await.unwrap();
            let mut reader = FrameReader::new(read, 4096);
            assert_eq!(reader.expect().await.unwrap().tag, Tag::Welcome);
            let mut stream = reader.into_inner().unsplit(writer.into_inner());
            stream.write_all(bytes).await.unwrap();
            stream.shutdown().await.unwrap();
            closed(&mut stream).await;
        }
    }
    still_serves(&server, &authority).await;
}

#[test]
fn a_name_without_a_port_means_the_peer_port() {
    assert_eq!(
        address(&MemberName("m-1.c-peers.ns.svc".into())),
        "m-1.c-peers.ns.svc:7402"
    );
    assert_eq!(
        address(&MemberName("127.0.0.1:4711".into())),
        "127.0.0.1:4711"
    );
}

#[tokio::test]
async fn members_agree_on_the_highest_version_that_both_support() {
    let (authority, server) = start().await;
    let two = authority.member(id(2)).unwrap();
    let offer = |version_max| Hello {
        version_min: 1,
        version_max,
        ..hello(id(2))
    };
    for version_max in [VERSION_MAX, VERSION_MAX + 1] {
        let frame = greet(&server, &two, &offer(version_max)).await;
        assert_eq!(frame.tag, Tag::Welcome);
        let welcome = decode_whole::<Welcome>(frame.tag, frame.body).unwrap();
        assert_eq!(welcome.version, VERSION_MAX);
    }
    let frame = greet(&server, &two, &offer(VERSION_MIN - 1)).await;
    assert_eq!(frame.tag, Tag::Reject);
    let reject = decode_whole::<Reject>(frame.tag, frame.body).unwrap();
    assert_eq!(reject.cause, RejectCause::Version);
}
