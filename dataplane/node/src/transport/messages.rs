//! Turns the requests and responses of shard calls into messages, and back. One list of fields gives both directions.

use crate::error::failed;
use bytes::Bytes;
use phoenixmldb_proto::internal as wire;
use phoenixmldb_protocol::calls::{
    ComputeDigest, CountDocuments, CountUnindexed, GetResolved, GetRevision, KillQuery, ListQueries, ListTransactions,
    MeasureContainer, PinSnapshot, SumQueries,
};
use phoenixmldb_protocol::query_info::QueryInfo;
use phoenixmldb_protocol::query_totals::{QueryCosts, QueryTotals, ShapeTotals};
use phoenixmldb_protocol::transport::{
    BatchRead, BatchReadRequest, BlocksRequest, FragmentSummary, Isolation, OpenTransaction, PathCost, Position, Read,
    Served, ShardChanges, ShardChangesRequest, ShardPage, ShardVersions, ShardVersionsRequest, Stored, TransportError,
    Unfinished, Validation, Version, VersionScope,
};
use phoenixmldb_shard::Outcome;
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::outline::WantedNames;
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_types::{
    Author, ContainerId, Departed, Digest, DocumentName, IndexKey, Label, Labels, MediaType, NodeName, ShardId,
    Timestamp, TxnHandle, TxnId, Visibility,
};
use std::time::Duration;

type Decoded<T> = Result<T, TransportError>;

/// A value that travels as `W`: a message, a field, or a tuple of fields.
pub(crate) trait Wire<W>: Sized {
    fn into_wire(self) -> W;

    fn from_wire(wire: W) -> Decoded<Self>;
}

/// `Type = Wire: encode, decode;`
macro_rules! values {
    ($($ours:ty = $wire:ty: |$value:pat_param| $encode:expr, |$sent:pat_param| $decode:expr;)*) => {$(
        impl Wire<$wire> for $ours {
            fn into_wire(self) -> $wire {
                let $value = self;
                $encode
            }

            fn from_wire($sent: $wire) -> Decoded<Self> {
                Ok($decode)
            }
        }
    )*};
}

/// The fields of a message that carry one field of a struct. By default, it is the field with the same name.
macro_rules! carriers {
    ($message:ident $same:ident) => { $message.$same };
    ($message:ident $ours:tt $one:ident) => { $message.$one };
    ($message:ident $ours:tt $($several:ident)+) => { ($($message.$several),+) };
}

/// `Struct = Message { field, field: its_name_in_the_message, field: first & second }`. The list must name every field of the
/// struct. A request for a replica starts with `shard +`.
macro_rules! structs {
    () => {};
    (shard + $ours:ident = $message:ident { $($field:tt $(: $($carrier:ident)&+)?),* } $($rest:tt)*) => {
        impl Wire<wire::$message> for (ShardId, $ours) {
            fn into_wire(self) -> wire::$message {
                #[allow(unused_mut, reason = "some requests have no fields")]
                let mut message = wire::$message { shard: self.0.0, ..Default::default() };
                $(carriers!(message $field $($($carrier)+)?) = self.1.$field.into_wire();)*
                message
            }

            fn from_wire(message: wire::$message) -> Decoded<Self> {
                let request = $ours { $($field: Wire::from_wire(carriers!(message $field $($($carrier)+)?))?),* };
                Ok((ShardId(message.shard), request))
            }
        }
        structs!($($rest)*);
    };
    ($ours:ident = $message:ident { $($field:tt $(: $($carrier:ident)&+)?),* } $($rest:tt)*) => {
        #[allow(unused_mut, unused_variables, reason = "some requests have no fields")]
        impl Wire<wire::$message> for $ours {
            fn into_wire(self) -> wire::$message {
                let mut message = wire::$message::default();
                $(carriers!(message $field $($($carrier)+)?) = self.$field.into_wire();)*
                message
            }

            fn from_wire(message: wire::$message) -> Decoded<Self> {
                Ok($ours { $($field: Wire::from_wire(carriers!(message $field $($($carrier)+)?))?),* })
            }
        }
        structs!($($rest)*);
    };
}

/// `Type = Message { field, .. }`, for a value or a pair that makes up a whole message.
macro_rules! wrapped {
    ($($ours:ty = $message:ident { $($field:ident),+ })*) => {$(
        impl Wire<wire::$message> for $ours {
            fn into_wire(self) -> wire::$message {
                let mut message = wire::$message::default();
                carriers!(message _ $($field)+) = self.into_wire();
                message
            }

            fn from_wire(message: wire::$message) -> Decoded<Self> {
                Wire::from_wire(carriers!(message _ $($field)+))
            }
        }
    )*};
}

structs! {
    shard + BatchReadRequest = ShardGetManyRequest { container, visible, names, read: read_timestamp & stale & is_snapshot, bytes_max }
    shard + BlocksRequest = ShardBlocksRequest { container, name, version, places, is_repair, wanted }
    shard + ShardChangesRequest = ShardChangesRequest { container, visible, prefix, after, until, count: limit }
    shard + ShardVersionsRequest = ShardVersionsRequest {
        container, visible, scope: name & all_after, at: read_timestamp, is_stale: stale, count: limit
    }
    shard + CountDocuments = ShardCountRequest { container, visible, is_deleted }
    shard + ComputeDigest = ShardDigestRequest { container, at: read_timestamp }
    shard + MeasureContainer = ShardCountRequest { 0: container }
    shard + CountUnindexed = ShardIndexCountsRequest { container, indexes }
    shard + GetRevision = ShardRevisionRequest { 0: containers }
    shard + GetResolved = ShardResolvedRequest {}
    shard + TxnId = ShardTransactionRequest { anchor, start_ts: start_timestamp }
    ListTransactions = TransactionsRequest {}
    ListQueries = QueriesRequest {}
    SumQueries = QueriesRequest {}
    KillQuery = KillQueryRequest { 0: number }
    PinSnapshot = PinRequest { 0: timestamp }

    ShardPage = ShardListResponse { documents, more, served: read }
    ShardChanges = ShardChangesResponse { versions, complete, resolved }
    ShardVersions = ShardVersionsResponse { versions, floor }
    Digest = ShardDigestResponse { 0: digest }
    ContainerStatistics = ShardStatisticsResponse { documents, text_bytes, nodes, storage_bytes, index_bytes, modified }

    Stored = StoredInfo { name, version, created, bytes, nodes, content_hash, placed_by, media_type, label, author }
    Served = ShardReadInfo { read_ts: read_timestamp, stale, applied_index, last_leader_contact_ms, node }
    Position = CommitPosition { at: timestamp, name }
    WantedNames = WantedNames { names, contents, inside }
    QueryInfo = RunningQueryInfo { number, age: age_ms, limit: limit_ms, items, bytes, peer_address, transaction, text }
    OpenTransaction = OpenTransactionInfo {
        handle: start_timestamp, node, isolation: serializable, read_only, timeout: timeout_ms, age: age_ms, writes, committing, owner
    }
    Unfinished = UnfinishedInfo { txn: anchor & start_timestamp, shard, status: outcome, locks, deadline }
    FragmentSummary = FragmentSummary {
        documents, items, elapsed_us, node, bytes, found_by, read_reason, expected_documents, costs
    }
    PathCost = PathCost { path, documents }
    QueryTotals = QueryTotalsResponse { shapes, conflicts: contended_documents, evicted_shapes }
    QueryCosts = ShapeTotalsInfo {
        calls, total_time_us, max_time_us, documents_read, shards_visited, peak_memory_bytes, conflicts, errors, overloaded,
        commits, committed_shards
    }
}

wrapped! {
    BatchRead = ShardGetManyResponse { documents }
    (Stored, Option<EncodedDocument>) = ShardGetResponse { info, encoded }
    Vec<Vec<u8>> = ShardBlocksResponse { blocks }
    (u64, u64) = ShardCountResponse { documents, bytes }
    Vec<(u64, u64)> = ShardIndexCountsResponse { counts }
    (u64, u64) = IndexCounts { unfit, unspecific }
    u64 = ShardRevisionResponse { revision }
    Served = ShardResolvedResponse { read }
    (TxnStatus, Vec<ShardId>) = ShardTransactionResponse { outcome, participants }
    (Vec<OpenTransaction>, Vec<Unfinished>) = TransactionsResponse { open, unfinished }
    Vec<QueryInfo> = QueriesResponse { queries }
    bool = KillQueryResponse { killed }
}

fn valid<T>(parsed: Result<T, impl std::fmt::Display>) -> Decoded<T> {
    parsed.map_err(|error| failed(&error))
}

fn unexpected(outcome: &Outcome) -> TransportError {
    TransportError::Failed(format!("the response has an unexpected outcome: {outcome:?}"))
}

values! {
    bool = bool: |value| value, |sent| sent;
    u32 = u32: |value| value, |sent| sent;
    u64 = u64: |value| value, |sent| sent;
    String = String: |value| value, |sent| sent;
    Vec<u8> = Bytes: |value| value.into(), |sent| sent.into();
    () = wire::PinResponse: |()| wire::PinResponse {}, |_| ();
    ShardId = u32: |shard| shard.0, |sent| ShardId(sent);
    IndexKey = u32: |index| index.0, |sent| IndexKey(sent);
    ContainerId = u64: |container| container.0, |sent| ContainerId(sent);
    Timestamp = u64: |at| at.0, |sent| Timestamp(sent);
    Option<Timestamp> = u64: |at| at.unwrap_or_default().0, |sent| (sent != 0).then_some(Timestamp(sent));
    TxnHandle = u64: |handle| handle.0.0, |sent| TxnHandle(Timestamp(sent));
    Option<TxnHandle> = u64:
        |handle| handle.map_or(0, Wire::into_wire),
        |sent| (sent != 0).then_some(TxnHandle(Timestamp(sent)));
    TxnId = (u32, u64):
        |txn| (txn.anchor.0, txn.start_ts.0),
        |(anchor, start)| TxnId { anchor: ShardId(anchor), start_ts: Timestamp(start) };
    Duration = u64: |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX), |ms| Duration::from_millis(ms);
    DocumentName = String: |name| name.into(), |text| valid(DocumentName::parse(&text))?;
    NodeName = String: |name| name.to_string(), |text| valid(NodeName::parse(&text))?;
    Option<MediaType> = String:
        |media_type| media_type.map(|known| known.to_string()).unwrap_or_default(),
        |text| valid(MediaType::parse_optional(&text))?;
    Label = String: |label| label.into(), |text| valid(Label::parse(&text))?;
    Option<Author> = String:
        |author| author.as_ref().map_or("", Author::as_stored).to_owned(),
        |text| Author::from_stored(&text);
    Visibility = wire::Visibility:
        |Visibility { labels, is_past, is_restricted, departed }| {
            let cleared = if let Departed::Cleared(names) = &departed { names.to_vec().into_wire() } else { Vec::new() };
            let only_departed = departed == Departed::Only;
            let all_labels = labels == Labels::All;
            let labels = if let Labels::Only(labels) = labels { labels.to_vec() } else { vec![Label::NONE] };
            wire::Visibility { labels: labels.into_wire(), all_labels, is_past, is_restricted, cleared, only_departed }
        },
        |wire::Visibility { labels, all_labels, is_past, is_restricted, cleared, only_departed }| {
            let labels = if all_labels { Labels::All } else { Labels::from_iter(Vec::<Label>::from_wire(labels)?) };
            let departed = match Vec::<DocumentName>::from_wire(cleared)? {
                _ if only_departed => Departed::Only,
                names if names.is_empty() => Departed::Hidden,
                names => Departed::Cleared(names.into()),
            };
            Visibility { labels, is_past, is_restricted, departed }
        };
    Visibility = Option<wire::Visibility>:
        |visible| (visible != Visibility::default()).then(|| visible.into_wire()),
        |sent| sent.map(Visibility::from_wire).transpose()?.unwrap_or_default();
    Isolation = bool:
        |isolation| isolation == Isolation::Serializable,
        |is_serializable| if is_serializable { Isolation::Serializable } else { Isolation::Snapshot };
    Stored = Option<wire::StoredInfo>: |stored| Some(stored.into_wire()), |sent| Wire::from_wire(sent.unwrap_or_default())?;
    Served = Option<wire::ShardReadInfo>: |served| Some(served.into_wire()), |sent| Wire::from_wire(sent.unwrap_or_default())?;
    Position = Option<wire::CommitPosition>:
        |position| Some(position.into_wire()),
        |sent| Wire::from_wire(valid(sent.ok_or("the message has no position"))?)?;
    EncodedDocument = Bytes: |content| content.to_bytes().into(), |sent| valid(EncodedDocument::from_bytes(&sent))?;
    Option<EncodedDocument> = Bytes:
        |content| content.map(Wire::into_wire).unwrap_or_default(),
        |sent| (!sent.is_empty()).then(|| Wire::from_wire(sent)).transpose()?;
    Outcome = Bytes: |outcome| outcome.to_bytes().into(), |sent| valid(Outcome::from_bytes(&sent))?;
    TxnStatus = Bytes: |status| Outcome::Transaction(status).into_wire(), |sent| match Outcome::from_wire(sent)? {
        Outcome::Transaction(status) => status,
        other => return Err(unexpected(&other)),
    };
    Option<TxnStatus> = Bytes:
        |status| status.map(Wire::into_wire).unwrap_or_default(),
        |sent| (!sent.is_empty()).then(|| Wire::from_wire(sent)).transpose()?;
    // The timestamp is 0 if the replica chooses it.
    Read = (u64, bool, bool):
        |read| (read.timestamp().into_wire(), read.is_stale(), matches!(read, Read::Snapshot(_))),
        |sent| match sent {
            (0, true, _) => Read::Stale,
            (at, true, _) => Read::StaleAt(Timestamp(at)),
            (0, false, _) => Read::Newest,
            (at, false, true) => Read::Snapshot(Timestamp(at)),
            (at, false, false) => Read::At(Timestamp(at)),
        };
    VersionScope = (String, Option<u64>):
        |scope| match scope {
            VersionScope::Document(name) => (name.into(), None),
            VersionScope::All { after: None } => (String::new(), Some(0)),
            VersionScope::All { after: Some((name, version)) } => (name.into(), Some(version.0)),
        },
        |(name, all_after)| match all_after {
            None => VersionScope::Document(Wire::from_wire(name)?),
            Some(_) if name.is_empty() => VersionScope::All { after: None },
            Some(version) => VersionScope::All { after: Some(Wire::from_wire((name, version))?) },
        };
    Version = wire::ShardVersion:
        |version| match version {
            Version::Put(stored) => wire::ShardVersion { info: stored.into_wire(), ..Default::default() },
            Version::Delete { name, at, is_expiry, label, author } => {
                let (label, author) = (label, author).into_wire();
                let info = wire::StoredInfo { name: name.into(), version: at.0, label, author, ..Default::default() };
                wire::ShardVersion { info: Some(info), is_deletion: true, is_expiry }
            }
        },
        |sent| match Stored::from_wire(sent.info)? {
            Stored { name, version, label, author, .. } if sent.is_deletion => {
                Version::Delete { name, at: version, is_expiry: sent.is_expiry, label, author }
            }
            stored => Version::Put(stored),
        };
    Validation = wire::ShardRefreshResponse:
        |validation| {
            let (outcome, validated) = match validation {
                Validation::Passed(shards) => (Outcome::Done, shards).into_wire(),
                Validation::Refused(refusal) => (Outcome::Refused(refusal).into_wire(), Vec::new()),
            };
            wire::ShardRefreshResponse { outcome, validated }
        },
        |sent| match Outcome::from_wire(sent.outcome)? {
            Outcome::Done => Validation::Passed(Wire::from_wire(sent.validated)?),
            Outcome::Refused(refusal) => Validation::Refused(refusal),
            other => return Err(unexpected(&other)),
        };
    (u64, ShapeTotals) = wire::ShapeTotalsInfo:
        |(id, ShapeTotals { endpoint, shape, costs, advice, idle_ms })| {
            wire::ShapeTotalsInfo { id, endpoint, shape, advice, idle_ms, ..costs.into_wire() }
        },
        |sent| {
            let wire::ShapeTotalsInfo { id, endpoint, shape, advice, idle_ms, .. } = sent.clone();
            (id, ShapeTotals { endpoint, shape, costs: Wire::from_wire(sent)?, advice, idle_ms })
        };
    ((String, String), u64) = wire::ContentionInfo:
        |((container, name), conflicts)| wire::ContentionInfo { container, name, conflicts },
        |sent| ((sent.container, sent.name), sent.conflicts);
}

impl<T: Wire<W>, W> Wire<Option<W>> for Option<T> {
    fn into_wire(self) -> Option<W> {
        self.map(T::into_wire)
    }

    fn from_wire(wire: Option<W>) -> Decoded<Self> {
        wire.map(T::from_wire).transpose()
    }
}

impl<T: Wire<W>, W> Wire<Vec<W>> for Vec<T> {
    fn into_wire(self) -> Vec<W> {
        self.into_iter().map(T::into_wire).collect()
    }

    fn from_wire(wire: Vec<W>) -> Decoded<Self> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

impl<K: Ord, V, W> Wire<Vec<W>> for std::collections::BTreeMap<K, V>
where
    (K, V): Wire<W>,
{
    fn into_wire(self) -> Vec<W> {
        self.into_iter().map(Wire::into_wire).collect()
    }

    fn from_wire(wire: Vec<W>) -> Decoded<Self> {
        wire.into_iter().map(<(K, V)>::from_wire).collect()
    }
}

impl<A: Wire<X>, B: Wire<Y>, X, Y> Wire<(X, Y)> for (A, B) {
    fn into_wire(self) -> (X, Y) {
        (self.0.into_wire(), self.1.into_wire())
    }

    fn from_wire((first, second): (X, Y)) -> Decoded<Self> {
        Ok((A::from_wire(first)?, B::from_wire(second)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Debug;

    /// Nodes of the previous release read these messages, so a round trip alone would prove too little.
    fn travels_as<T: Wire<W> + Clone + Debug, W: Clone + PartialEq + Debug>(value: T, message: W) {
        assert_eq!(value.clone().into_wire(), message);
        assert_eq!(format!("{:?}", T::from_wire(message).unwrap()), format!("{value:?}"));
    }

    #[test]
    fn fields_travel_in_the_message_fields_that_the_list_names() {
        let name = DocumentName::parse("a.xml").unwrap();
        let (container, at) = (ContainerId(2), Timestamp(3));
        let batch = BatchReadRequest {
            container,
            names: vec![name.clone()],
            read: Read::Snapshot(at),
            bytes_max: 4,
            visible: Default::default(),
        };
        let message = wire::ShardGetManyRequest {
            context: None,
            shard: 1,
            container: 2,
            names: vec!["a.xml".to_owned()],
            read_timestamp: 3,
            stale: false,
            is_snapshot: true,
            bytes_max: 4,
            visible: None,
        };
        travels_as((ShardId(1), batch), message);
        travels_as(Read::StaleAt(at), (3, true, false));
        travels_as(VersionScope::All { after: None }, (String::new(), Some(0)));
        travels_as(VersionScope::All { after: Some((name.clone(), at)) }, ("a.xml".to_owned(), Some(3)));
        let info = Some(wire::StoredInfo {
            name: "a.xml".to_owned(),
            version: 3,
            label: "a".to_owned(),
            author: "corp:7\nAnna".to_owned(),
            ..Default::default()
        });
        travels_as(
            Version::Delete {
                name,
                at,
                is_expiry: true,
                label: phoenixmldb_types::Label::parse("a").unwrap(),
                author: phoenixmldb_types::Author::new("corp:7", "Anna"),
            },
            wire::ShardVersion { info, is_deletion: true, is_expiry: true },
        );
        let txn = TxnId { anchor: ShardId(5), start_ts: at };
        travels_as(
            Unfinished { txn, shard: ShardId(6), status: None, locks: 7, deadline: None },
            wire::UnfinishedInfo { anchor: 5, start_timestamp: 3, shard: 6, locks: 7, ..Default::default() },
        );
    }

    #[test]
    fn a_malformed_message_is_an_error() {
        assert!(Stored::from_wire(None::<wire::StoredInfo>).is_err());
        assert!(ShardChanges::from_wire(wire::ShardChangesResponse::default()).is_err());
        assert!(TxnStatus::from_wire(Outcome::Done.into_wire()).is_err());
    }
}
