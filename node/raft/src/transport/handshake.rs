//! The handshake. Both sides identify themselves, and an unexpected peer is rejected with a reason that both sides log.

use super::frame::{FrameError, Tag};
use super::tls;
use super::wire::{Hello, Lane, Reject, RejectCause, VERSION_MAX, VERSION_MIN, Welcome};
use super::{Conn, LocalMember};
use limits::FRAME_BYTES_MAX;
use storage::types::{MemberId, MemberName};

#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("rejected by the peer ({cause:?}): {reason}", cause = .0.cause, reason = .0.reason)]
    RejectedByPeer(Reject),
    #[error("rejected the peer ({cause:?}): {reason}", cause = .0.cause, reason = .0.reason)]
    RejectedPeer(Reject),
}

/// An authenticated dialer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    pub member_id: MemberId,
    pub name: MemberName,
    pub lane: Lane,
}

pub(super) fn reject(cause: RejectCause, reason: String) -> Reject {
    Reject { cause, reason }
}

/// Runs the dialer's half. TLS has already proven that the acceptor holds the certificate of `to`.
pub async fn dial(
    conn: &mut Conn,
    member: &LocalMember,
    to: MemberId,
    lane: Lane,
) -> Result<(), HandshakeError> {
    let hello = Hello {
        version_min: VERSION_MIN,
        version_max: VERSION_MAX,
        cluster_id: member.cluster_id.clone(),
        incarnation: member.incarnation,
        from: member.member_id,
        from_name: member.name.0.clone(),
        to,
        lane,
    };
    conn.writer.send(Tag::Hello, &hello).await?;
    let frame = conn.reader.expect().await?;
    match frame.tag {
        Tag::Welcome => {
            let welcome: Welcome = frame.decode()?;
            check_welcome(member, to, &welcome).map_err(HandshakeError::RejectedPeer)?;
            conn.reader.set_bytes_max(FRAME_BYTES_MAX);
            Ok(())
        }
        Tag::Reject => Err(HandshakeError::RejectedByPeer(frame.decode()?)),
        other => Err(FrameError::Unexpected(other).into()),
    }
}

fn check_welcome(member: &LocalMember, to: MemberId, welcome: &Welcome) -> Result<(), Reject> {
    if !(VERSION_MIN..=VERSION_MAX).contains(&welcome.version) {
        let reason = format!("the peer chose unsupported version {}", welcome.version);
        return Err(reject(RejectCause::Version, reason));
    }
    if welcome.from != to {
        let reason = format!("expected member {to}, reached {}", welcome.from);
        return Err(reject(RejectCause::MemberId, reason));
    }
    check_identity(member, &welcome.cluster_id, welcome.incarnation)
}

fn check_identity(member: &LocalMember, cluster_id: &str, incarnation: u32) -> Result<(), Reject> {
    if cluster_id != member.cluster_id {
        let reason = format!("this is cluster {}, not {cluster_id}", member.cluster_id);
        return Err(reject(RejectCause::ClusterId, reason));
    }
    if incarnation != member.incarnation {
        let reason = format!(
            "this is incarnation {}, not {incarnation}",
            member.incarnation
        );
        return Err(reject(RejectCause::Incarnation, reason));
    }
    Ok(())
}

/// Runs the acceptor's half.
pub async fn accept(
    conn: &mut Conn,
    certificates: Presented,
    member: &LocalMember,
) -> Result<Caller, HandshakeError> {
    let frame = conn.reader.expect().await?;
    if frame.tag != Tag::Hello {
        return Err(FrameError::Unexpected(frame.tag).into());
    }
    let hello: Hello = frame.decode()?;
    match check_hello(member, &hello, &certificates) {
        Ok(version) => {
            let welcome = Welcome {
                version,
                cluster_id: member.cluster_id.clone(),
                incarnation: member.incarnation,
                from: member.member_id,
            };
            conn.writer.send(Tag::Welcome, &welcome).await?;
            conn.reader.set_bytes_max(FRAME_BYTES_MAX);
            Ok(Caller {
                member_id: hello.from,
                name: MemberName(hello.from_name),
                lane: hello.lane,
            })
        }
        Err(reject) => {
            conn.writer.send(Tag::Reject, &reject).await?;
            Err(HandshakeError::RejectedPeer(reject))
        }
    }
}

/// The certificate chain that TLS has verified, leaf first.
pub type Presented = Option<Vec<rustls::pki_types::CertificateDer<'static>>>;

fn check_hello(
    member: &LocalMember,
    hello: &Hello,
    certificates: &Presented,
) -> Result<u16, Reject> {
    let version = VERSION_MAX.min(hello.version_max);
    if version < VERSION_MIN.max(hello.version_min) {
        let reason = format!(
            "this member supports versions {}-{}, the peer {}-{}",
            VERSION_MIN, VERSION_MAX, hello.version_min, hello.version_max
        );
        return Err(reject(RejectCause::Version, reason));
    }
    check_identity(member, &hello.cluster_id, hello.incarnation)?;
    if hello.to != member.member_id {
        let reason = format!("this is member {}, not {}", member.member_id, hello.to);
        return Err(reject(RejectCause::MemberId, reason));
    }
    let (own, from) = (member.member_id, hello.from);
    if from == own || from.incarnation() != member.incarnation {
        let reason = format!("member {from} cannot be a peer of member {own}");
        return Err(reject(RejectCause::MemberId, reason));
    }
    let name = tls::member_name(&member.cluster_id, from);
    tls::verify_name(certificates.as_deref(), &name)
        .map_err(|e| reject(RejectCause::Certificate, e.to_string()))?;
    Ok(version)
}
