//! Turns the errors of replicas into statuses, and back.
//!
//! An error arrives as the same [`TransportError`] that the other node returned. A broken connection is different:
//! unless the request was certainly never sent, the other node may have carried it out, and the coordinator has to know
//! that.

use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::ShardFailure;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, ContainerId, Epoch, NodeName, Timestamp};
use phoenixmldb_xdm::error::Cause;
use tonic::Status;
use tonic_types::StatusExt;

/// The causes that the error of a fragment can have, by their names on the wire.
const FRAGMENT_CAUSES: [(&str, Cause); 3] = [
    ("absent_context_item", Cause::AbsentContextItem),
    ("not_a_number", Cause::NotANumber),
    ("unserializable_map", Cause::UnserializableMap),
];

/// An error of a replica; [`error_from_wire`] reads it.
pub(crate) fn error_to_wire(error: TransportError) -> PublicError {
    let message = error.to_string();
    match error {
        TransportError::NotLeader { leader } => {
            let error = PublicError::new(Code::NotLeader, message);
            leader.into_iter().fold(error, |error, leader| error.with("leader", leader))
        }
        TransportError::NoQuorum { since_ms } => PublicError::new(Code::NoQuorum, message).with("since_ms", since_ms),
        TransportError::NoReplica => PublicError::new(Code::WrongEpoch, message),
        TransportError::Sealed { epoch } => PublicError::new(Code::WrongEpoch, message).with("sealed", epoch),
        TransportError::Opening => PublicError::new(Code::WrongEpoch, message).with("opening", true),
        TransportError::Clock(reason) => PublicError::new(Code::ClockUnavailable, reason),
        TransportError::ContainerDropped(container) => {
            PublicError::new(Code::ContainerNotFound, message).with("container", container.0)
        }
        TransportError::TooOld { safe_point } => {
            PublicError::new(Code::TimestampTooOld, message).with("safe_point", safe_point.0)
        }
        TransportError::Erased => PublicError::new(Code::TxnAborted, message),
        TransportError::Overloaded(what) => PublicError::new(Code::Overloaded, what),
        TransportError::ReadOnly(why) => PublicError::new(Code::ReadOnly, why),
        TransportError::Unreachable(reason) => PublicError::new(Code::ShardUnavailable, reason),
        TransportError::Lost(reason) => PublicError::new(Code::ShardUnavailable, reason).with("lost", true),
        TransportError::Failed(reason) => PublicError::new(Code::Internal, reason),
        TransportError::Query { code, message, offset, cause } => {
            let mut error = PublicError::new(Code::QueryDynamic, message).with("xquery_code", code);
            if let Some((name, _)) = FRAGMENT_CAUSES.iter().find(|(_, known)| Some(known) == cause.as_ref()) {
                error = error.with("cause", name);
            }
            offset.into_iter().fold(error, |error, offset| error.with("offset", offset))
        }
    }
}

pub(crate) fn failure_to_wire(status: &Status) -> ShardFailure {
    let details = status.details().to_vec().into();
    ShardFailure { code: status.code().into(), message: status.message().to_owned(), details }
}

pub(super) fn failure_from_wire(ShardFailure { code, message, details }: ShardFailure) -> Status {
    Status::with_details(code.into(), message, details)
}

pub(super) fn error_from_wire(status: &Status) -> TransportError {
    let error = PublicError::from(status);
    // A status without our details comes from the connection. A connection that breaks during a request reports one of
    // several codes, and none of them tells whether the request has arrived.
    if status.get_details_error_info().is_none() {
        let kind = if never_sent(status) || planted::on(Bug::LostIsUnreachable) {
            TransportError::Unreachable
        } else {
            TransportError::Lost
        };
        return kind(error.message);
    }
    match error.code {
        Code::NotLeader => {
            TransportError::NotLeader { leader: error.get("leader").and_then(|name| NodeName::parse(name).ok()) }
        }
        Code::NoQuorum => TransportError::NoQuorum {
            since_ms: error.get("since_ms").and_then(|since| since.parse().ok()).unwrap_or_default(),
        },
        Code::WrongEpoch if error.get("opening").is_some() => TransportError::Opening,
        Code::WrongEpoch => match error.get("sealed").and_then(|epoch| epoch.parse().ok()) {
            Some(epoch) => TransportError::Sealed { epoch: Epoch(epoch) },
            None => TransportError::NoReplica,
        },
        Code::ClockUnavailable => TransportError::Clock(error.message),
        Code::ContainerNotFound => TransportError::ContainerDropped(ContainerId(
            error.get("container").and_then(|id| id.parse().ok()).unwrap_or_default(),
        )),
        Code::TimestampTooOld => TransportError::TooOld {
            safe_point: Timestamp(error.get("safe_point").and_then(|at| at.parse().ok()).unwrap_or_default()),
        },
        Code::TxnAborted => TransportError::Erased,
        Code::Overloaded => TransportError::Overloaded(error.message),
        Code::ReadOnly => TransportError::ReadOnly(error.message),
        Code::QueryDynamic => TransportError::Query {
            code: error.get("xquery_code").unwrap_or_default().to_owned(),
            offset: error.get("offset").and_then(|offset| offset.parse().ok()),
            cause: FRAGMENT_CAUSES
                .into_iter()
                .find(|(name, _)| error.get("cause") == Some(name))
                .map(|(_, cause)| cause),
            message: error.message,
        },
        Code::Internal => TransportError::Failed(error.message),
        Code::ShardUnavailable if error.get("lost").is_some() => TransportError::Lost(error.message),
        // `WRONG_CLUSTER`, and codes that only a newer release sends.
        _ => TransportError::Unreachable(error.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::Peers;
    use bytes::Bytes;
    use phoenixmldb_proto::internal::ShardWriteRequest;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    const COMMAND: &[u8] = b"a command";

    /// Sends a write to this address and returns the error.
    async fn write_to(address: &str) -> TransportError {
        let request = ShardWriteRequest { context: None, shard: 0, command: Bytes::from_static(COMMAND) };
        Peers::default().at(address).unwrap().write(request).await.expect_err("nobody answers")
    }

    #[test]
    fn the_error_of_a_fragment_keeps_its_cause() {
        for cause in [None, Some(Cause::AbsentContextItem), Some(Cause::NotANumber), Some(Cause::UnserializableMap)] {
            let sent = TransportError::Query {
                code: "X".to_owned(),
                message: String::new(),
                offset: None,
                cause: cause.clone(),
            };
            let received = error_from_wire(&error_to_wire(sent).into());
            assert!(matches!(&received, TransportError::Query { cause: found, .. } if *found == cause), "{received:?}");
        }
    }

    #[tokio::test]
    async fn a_write_that_was_sent_is_never_reported_as_not_done() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        // The other node reads the request, then the connection breaks.
        let dies = tokio::spawn(async move {
            let (mut connection, _) = listener.accept().await.unwrap();
            let (mut taken, mut part) = (Vec::new(), [0; 1_024]);
            while !taken.windows(COMMAND.len()).any(|bytes| bytes == COMMAND) {
                let read = connection.read(&mut part).await.unwrap();
                taken.extend_from_slice(&part[..read]);
            }
        });
        let lost = write_to(&address).await;
        assert!(matches!(lost, TransportError::Lost(_)), "{lost:?}");
        dies.await.unwrap();
        let refused = write_to(&address).await;
        assert!(matches!(refused, TransportError::Unreachable(_)), "{refused:?}");
        for status in [Status::unknown("h2 protocol error"), Status::internal("goaway"), Status::cancelled("closed")] {
            assert!(matches!(error_from_wire(&status), TransportError::Lost(_)), "{status:?}");
        }
    }

    #[test]
    fn an_error_arrives_unchanged() {
        let leader = Some(NodeName::parse("node2").unwrap());
        for error in [
            TransportError::NotLeader { leader },
            TransportError::NoQuorum { since_ms: 7 },
            TransportError::NoReplica,
            TransportError::Clock("gone".to_owned()),
            TransportError::Sealed { epoch: Epoch(4) },
            TransportError::Opening,
            TransportError::ContainerDropped(ContainerId(3)),
            TransportError::TooOld { safe_point: Timestamp(9) },
            TransportError::Erased,
            TransportError::Overloaded("full".to_owned()),
            TransportError::ReadOnly("full".to_owned()),
            TransportError::Unreachable("starting".to_owned()),
            TransportError::Lost("deposed".to_owned()),
            TransportError::Failed("damaged".to_owned()),
        ] {
            let arrived = error_from_wire(&error_to_wire(error.clone()).into());
            assert_eq!(format!("{arrived:?}"), format!("{error:?}"));
        }
    }
}
