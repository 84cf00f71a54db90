//! Turns requests and answers of replicas into messages, their errors into statuses, and both back.
//!
//! An error arrives as the same [`TransportError`] that the other node returned. A broken connection is different:
//! unless the request was certainly never sent, the other node may have carried it out, and the coordinator has to know
//! that. `fragment_wire.rs` does the same for fragments.

use crate::error::failed;
use phoenixmldb_coordinator::{Isolation, OpenTransaction};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::{
    self, OpenTransactionInfo, RunningQueryInfo, ShardFailure, ShardReadInfo, StoredInfo, UnfinishedInfo,
};
use phoenixmldb_protocol::query_info::{QueryId, QueryInfo};
use phoenixmldb_protocol::transport::{Read, Served, Stored, TransportError, Unfinished};
use phoenixmldb_shard::Outcome;
use phoenixmldb_store::outline::WantedNames;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Code, ContainerId, DocumentName, Epoch, NodeName, ShardId, Timestamp, TxnHandle, TxnId};
use phoenixmldb_xdm::error::Cause;
use std::time::Duration;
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

pub(crate) fn stored_to_wire(stored: &Stored) -> StoredInfo {
    StoredInfo {
        name: stored.name.to_string(),
        version: stored.version.0,
        created: stored.created.0,
        bytes: stored.bytes,
        nodes: stored.nodes,
        content_hash: stored.content_hash,
        placed_by: stored.placed_by,
        media_type: stored.media_type.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
}

pub(super) fn stored_from_wire(info: StoredInfo) -> Result<Stored, TransportError> {
    let name = DocumentName::parse(&info.name).map_err(|error| failed(&error))?;
    Ok(Stored {
        name,
        version: Timestamp(info.version),
        created: Timestamp(info.created),
        bytes: info.bytes,
        nodes: info.nodes,
        content_hash: info.content_hash,
        placed_by: info.placed_by,
        media_type: phoenixmldb_types::MediaType::parse_optional(&info.media_type).map_err(|error| failed(&error))?,
    })
}

pub(crate) fn served_to_wire(served: Served) -> ShardReadInfo {
    ShardReadInfo {
        read_timestamp: served.read_ts.0,
        stale: served.stale,
        applied_index: served.applied_index,
        last_leader_contact_ms: served.last_leader_contact_ms,
        node: served.node,
    }
}

pub(super) fn served_from_wire(info: Option<ShardReadInfo>) -> Served {
    let info = info.unwrap_or_default();
    Served {
        read_ts: Timestamp(info.read_timestamp),
        stale: info.stale,
        applied_index: info.applied_index,
        last_leader_contact_ms: info.last_leader_contact_ms,
        node: info.node,
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn running_query_to_wire(query: QueryInfo) -> RunningQueryInfo {
    RunningQueryInfo {
        number: query.id.number,
        age_ms: ms(query.age),
        limit_ms: ms(query.limit),
        items: query.items,
        bytes: query.bytes,
        peer_address: query.peer_address,
        transaction: query.transaction.map_or(0, |transaction| transaction.0.0),
        text: query.text,
    }
}

/// `node` is the one that has answered.
pub(super) fn running_query_from_wire(query: RunningQueryInfo, node: &NodeName) -> QueryInfo {
    QueryInfo {
        id: QueryId { number: query.number, node: node.clone() },
        age: Duration::from_millis(query.age_ms),
        limit: Duration::from_millis(query.limit_ms),
        items: query.items,
        bytes: query.bytes,
        peer_address: query.peer_address,
        transaction: (query.transaction != 0).then_some(TxnHandle(Timestamp(query.transaction))),
        text: query.text,
    }
}

pub(crate) fn open_to_wire(open: &OpenTransaction) -> OpenTransactionInfo {
    OpenTransactionInfo {
        start_timestamp: open.handle.0.0,
        node: open.node.to_string(),
        serializable: open.isolation == Isolation::Serializable,
        read_only: open.read_only,
        timeout_ms: ms(open.timeout),
        age_ms: ms(open.age),
        writes: open.writes,
        committing: open.committing,
        owner: open.owner.clone(),
    }
}

pub(super) fn open_from_wire(open: OpenTransactionInfo) -> Result<OpenTransaction, TransportError> {
    let node = NodeName::parse(&open.node).map_err(|error| failed(&error))?;
    Ok(OpenTransaction {
        handle: TxnHandle(Timestamp(open.start_timestamp)),
        node,
        isolation: if open.serializable { Isolation::Serializable } else { Isolation::Snapshot },
        read_only: open.read_only,
        timeout: Duration::from_millis(open.timeout_ms),
        age: Duration::from_millis(open.age_ms),
        writes: open.writes,
        committing: open.committing,
        owner: open.owner,
    })
}

pub(crate) fn unfinished_to_wire(left: &Unfinished) -> UnfinishedInfo {
    let outcome = left.status.map(|status| Outcome::Transaction(status).to_bytes()).unwrap_or_default();
    UnfinishedInfo {
        start_timestamp: left.txn.start_ts.0,
        anchor: left.txn.anchor.0,
        shard: left.shard.0,
        outcome: outcome.into(),
        locks: left.locks,
        deadline: left.deadline.map_or(0, |deadline| deadline.0),
    }
}

pub(super) fn unfinished_from_wire(left: UnfinishedInfo) -> Result<Unfinished, TransportError> {
    let outcome = Some(&left.outcome).filter(|bytes| !bytes.is_empty()).map(|bytes| Outcome::from_bytes(bytes));
    let status = match outcome {
        None => None,
        Some(Ok(Outcome::Transaction(status))) => Some(status),
        Some(other) => return Err(TransportError::Failed(format!("unexpected transaction record: {other:?}"))),
    };
    Ok(Unfinished {
        txn: TxnId { anchor: ShardId(left.anchor), start_ts: Timestamp(left.start_timestamp) },
        shard: ShardId(left.shard),
        status,
        locks: left.locks,
        deadline: (left.deadline != 0).then_some(Timestamp(left.deadline)),
    })
}

/// The fields with which requests say how to read.
pub(crate) struct WireRead {
    /// 0 if the read is not at a timestamp.
    pub(crate) read_timestamp: u64,
    pub(crate) stale: bool,
    pub(crate) is_snapshot: bool,
}

pub(crate) fn read_to_wire(read: Read) -> WireRead {
    WireRead {
        read_timestamp: read.timestamp().unwrap_or_default().0,
        stale: read.is_stale(),
        is_snapshot: matches!(read, Read::Snapshot(_)),
    }
}

pub(crate) fn read_from_wire(read_timestamp: u64, stale: bool, is_snapshot: bool) -> Read {
    match (read_timestamp, stale) {
        (0, true) => Read::Stale,
        (at, true) => Read::StaleAt(Timestamp(at)),
        (0, false) => Read::Newest,
        (at, false) if is_snapshot => Read::Snapshot(Timestamp(at)),
        (at, false) => Read::At(Timestamp(at)),
    }
}

pub(crate) fn wanted_to_wire(WantedNames { names, contents, inside }: WantedNames) -> internal::WantedNames {
    internal::WantedNames { names, contents, inside }
}

pub(crate) fn wanted_from_wire(
    internal::WantedNames { names, contents, inside }: internal::WantedNames,
) -> WantedNames {
    WantedNames { names, contents, inside }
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
