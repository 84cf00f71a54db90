//! What shards can be asked, and what they answer.

use crate::items::{ResultItem, Style};
use crate::limits::PROJECTED_DOCUMENT_BYTES_MIN;
pub use crate::transport_error::TransportError;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use phoenixmldb_shard::Refusal;
use phoenixmldb_shard::txn::{ReadSet, TxnStatus};
use phoenixmldb_store::EncodedDocument;
pub use phoenixmldb_store::commit_order::Position;
use phoenixmldb_store::outline::WantedNames;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{
    Author, ContainerId, DocumentName, Label, NodeName, ShardId, Timestamp, TxnHandle, TxnId, Visibility,
};
use phoenixmldb_xdm::atomic::{Atomic, Moment};
use phoenixmldb_xdm::{QName, Tree};
use phoenixmldb_xquery::distribute::SortKeys;
use std::sync::Arc;
use std::time::Duration;

/// How strong a client wants a read to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReadConsistency {
    /// Linearizable. It fails without a quorum: only the client knows whether another node has one.
    #[default]
    Strong,
    /// From any replica that answers.
    Stale,
}

/// At which timestamp a replica reads, and which replicas may serve the read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Read {
    /// The newest versions, linearizable; served by the leader.
    Newest,
    /// At a timestamp of the oracle; served by the leader.
    At(Timestamp),
    /// As `At`, for the snapshot of a transaction or query. It fails instead of leaving out a document that has been purged.
    Snapshot(Timestamp),
    /// At the timestamp that the replica has resolved; served by any replica.
    Stale,
    /// At a given timestamp; served by any replica that has resolved it.
    StaleAt(Timestamp),
}

impl Read {
    /// Any replica may serve the read.
    #[must_use]
    pub const fn is_stale(self) -> bool {
        matches!(self, Self::Stale | Self::StaleAt(_))
    }

    /// `None`: the replica chooses the timestamp.
    #[must_use]
    pub const fn timestamp(self) -> Option<Timestamp> {
        match self {
            Self::At(at) | Self::Snapshot(at) | Self::StaleAt(at) => Some(at),
            Self::Newest | Self::Stale => None,
        }
    }
}

/// A document to read on one shard.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest<'a> {
    /// The document's container, or the directory of that container.
    pub container: ContainerId,
    pub visible: &'a Visibility,
    pub name: &'a DocumentName,
    pub read: Read,
    pub content: ContentWanted,
}

/// Several documents to read on one shard.
#[derive(Clone, Debug)]
pub struct BatchReadRequest {
    /// The container of the documents, or the directory of that container.
    pub container: ContainerId,
    pub visible: Visibility,
    pub names: Vec<DocumentName>,
    /// Names a timestamp, so that all shards read the same snapshot.
    pub read: Read,
    /// Limits the content of all documents together.
    pub bytes_max: u64,
}

/// The documents of a batch that exist. One that exceeds the limit, or needs repair, has no content.
pub type BatchRead = Vec<(Stored, Option<EncodedDocument>)>;

/// How much of a document a read returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ContentWanted {
    /// Only the facts about it, such as its version.
    Nothing,
    /// A small document whole. Of a larger one the first block, and references to the others.
    Beginning,
    /// All that fits into one message.
    Whole,
}

impl ContentWanted {
    #[must_use]
    pub const fn whole_if(with_content: bool) -> Self {
        if with_content { Self::Whole } else { Self::Nothing }
    }

    /// The size beyond which a document refers to its blocks; `None`: no content is wanted.
    #[must_use]
    pub const fn bytes_max(self) -> Option<usize> {
        match self {
            Self::Nothing => None,
            Self::Beginning => Some(PROJECTED_DOCUMENT_BYTES_MIN),
            Self::Whole => Some(DOCUMENT_BYTES_MAX),
        }
    }
}

/// A change of a document that a chained commit has proposed, and that is not decided yet.
#[derive(Clone, Debug)]
pub struct Proposed {
    /// That of the transaction which has proposed it.
    pub start_ts: Timestamp,
    /// All blocks and the metadata; `None` for a deletion.
    pub content: Option<EncodedDocument>,
}

/// Blocks of one version of a document. A version never changes, so any replica that has it may answer.
#[derive(Clone, Debug)]
pub struct BlocksRequest {
    pub container: ContainerId,
    pub name: DocumentName,
    pub version: Timestamp,
    /// In the record of the version.
    pub places: Vec<u32>,
    /// The caller's own block is damaged. A replica does not ask others for it in turn.
    pub is_repair: bool,
    /// The places follow each other, and a block that has nothing of this may be replaced by its stand-in.
    pub wanted: Option<WantedNames>,
}

/// A page of document names to read on one shard.
#[derive(Clone, Copy, Debug)]
pub struct PageRequest<'a> {
    pub container: ContainerId,
    pub visible: &'a Visibility,
    /// What the names begin with.
    pub prefix: &'a str,
    /// If not empty, the shard may omit all but the first document of each folder.
    pub delimiter: &'a str,
    /// The last name of the page before.
    pub after: Option<&'a str>,
    /// Longest page, in documents.
    pub count: u32,
    pub read: Read,
    /// For a lookup in a value directory: the sender's schema revision. The shard refuses if it knows a later one.
    pub schema_revision: Option<u64>,
}

/// What a shard returns for a fragment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Output {
    /// Serialized items, or the values of an aggregate.
    #[default]
    Items,
    /// Tuples with their document and the number of their items, in name order. Without sort keys there is one tuple
    /// for each document with items.
    Keys,
    /// Each document in which the fragment finds something or raises a query error, in name order.
    Documents {
        /// The reader may write the documents back, and needs the blocks of large ones to find those that are unchanged.
        for_update: bool,
    },
    /// Only a summary with the access path and the expected number of documents. Nothing is evaluated or cached.
    Estimate,
    /// The encoded summary of the paths of all documents, in pieces that are binary values. The fragment is not evaluated.
    /// The only variable, if any, is a `SubtreePath`, which requires `Feature::Subtrees`.
    Structure,
}

/// The part of a query that runs on the shards, the same for all of them.
#[derive(Clone, Debug)]
pub struct FragmentRequest {
    pub container: ContainerId,
    pub visible: Visibility,
    /// For the URIs of documents.
    pub container_name: String,
    /// If not empty, the fragment sees only the names with this prefix.
    pub folder: String,
    /// Sorted names that it does not see, because its transaction has changed the documents.
    pub hidden: Arc<[DocumentName]>,
    pub read: Read,
    /// The text of the fragment.
    pub query: String,
    /// The fragment looks at a few documents at a time and gives partial results, instead of looking at each document
    /// alone.
    pub aggregate: bool,
    /// Number of sort keys. Each result is then an array of these keys and, as its last member, the items. 0: each
    /// result is an item.
    pub sort_keys: usize,
    /// One part may have tuples of several documents, each with the name of its own.
    pub names_in_tuples: bool,
    /// The fragment's limit applies to all shards together, so one may omit the tuples that those of others displace.
    pub limit_spans_shards: bool,
    pub output: Output,
    /// The containers whose documents it gets in the variables `joined1`, `joined2` and so on.
    pub joined: Vec<String>,
    /// What the caller may see of each of them.
    pub joined_visible: Vec<Visibility>,
    /// Each shard joins only with its own documents of those containers.
    pub is_join_local: bool,
    pub variables: Vec<(QName, Vec<Atomic>)>,
    pub style: Style,
    /// The value of `fn:current-dateTime()`.
    pub current: Moment,
}

/// What a serializable transaction has read on a shard, and would have to read again at `commit_ts`.
#[derive(Clone, Copy, Debug)]
pub struct RefreshRequest<'a> {
    pub txn: TxnId,
    pub reads: &'a ReadSet,
    /// Fragments that depend only on the documents that satisfy their conditions.
    pub selections: &'a [Arc<FragmentRequest>],
    /// The selections are known to hold until then: the start, or the timestamp of an earlier validation.
    pub since: Timestamp,
    pub commit_ts: Timestamp,
    /// The anchor holds the commit, which delays its readers, so the validation must not wait for locks.
    pub is_held: bool,
}

/// The result of validating reads on a shard, and on the others that its leader leads.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Validation {
    /// The reads are valid on the shard, and on these others.
    Passed(Vec<ShardId>),
    Refused(Refusal),
}

/// What a shard did for a query.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FragmentSummary {
    pub documents: u64,
    /// For an estimate: the documents that are known to match, which may be fewer than do.
    pub items: u64,
    pub elapsed_us: u64,
    /// The node that ran the fragment.
    pub node: String,
    /// Size of the documents that were looked at, as they were put.
    pub bytes: u64,
    /// How the shard found them, in words.
    pub found_by: String,
    /// Why columns did not spare it reading them, in words. Empty if they did, or were not tried.
    pub read_reason: String,
    /// How many documents an index or known values have named before any was read.
    pub expected_documents: Option<u64>,
    /// For an estimate: the access paths that the shard has compared.
    pub costs: Vec<PathCost>,
}

/// What an access path would cost a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PathCost {
    /// In the words of [`FragmentSummary::found_by`].
    pub path: String,
    /// It takes about as long as reading so many.
    pub documents: u64,
}

/// The beginning of a tuple: a group of items that is sorted among the other tuples by its keys.
#[derive(Clone, Debug, Default)]
pub struct Tuple {
    /// Index of the tuple's first item in the part where the tuple begins. All items up to the next tuple belong to it,
    /// also those in later parts.
    pub first: usize,
    pub keys: SortKeys,
    /// Name of the document that the tuple comes from, if not the one of its part. Always set for [`Output::Keys`].
    pub document: String,
    /// The number of its items; only for [`Output::Keys`].
    pub items: u64,
}

/// A document that a fragment has selected for [`Output::Documents`].
#[derive(Clone, Debug)]
pub struct SelectedDocument {
    pub stored: Stored,
    pub content: DocumentContent,
}

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "a box would cost each document an allocation")]
pub enum DocumentContent {
    /// From a replica in this process. Other queries share the tree, so take a [`Tree::handle`].
    Tree(Arc<Tree>),
    /// May refer to blocks, as in a scan.
    Encoded(EncodedDocument),
}

/// A part of a fragment's result.
#[derive(Clone, Debug, Default)]
pub struct FragmentPart {
    /// Name of the document that the items come from.
    pub document: String,
    pub items: Vec<ResultItem>,
    /// Tuples that begin in this part, in order; only with sort keys.
    pub tuples: Vec<Tuple>,
    /// The selected documents in name order, for [`Output::Documents`]. For [`Output::Keys`], those of some of the tuples.
    pub documents: Vec<SelectedDocument>,
    /// Partial results of an aggregate.
    pub values: Vec<Atomic>,
    /// Only in the last part.
    pub summary: Option<FragmentSummary>,
}

/// A fragment's result as it arrives. Dropping the stream stops the work on the shard.
pub type FragmentStream = BoxStream<'static, Result<FragmentPart, TransportError>>;

/// Resolves when a replica has accepted or rejected a fragment.
pub type FragmentStart = BoxFuture<'static, Result<FragmentStream, TransportError>>;

/// Documents as they arrive, in name order, and `None` after the last one. A stream that ends without `None` was cut
/// off, because a connection can end without an error.
pub type DocumentStream = BoxStream<'static, Result<Option<(Stored, EncodedDocument)>, TransportError>>;

/// How a read was served.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Served {
    pub read_ts: Timestamp,
    /// The read was served by a replica that asked no quorum.
    pub stale: bool,
    /// The replica's applied log position.
    pub applied_index: u64,
    /// Time since the replica last heard of a leader, in milliseconds.
    pub last_leader_contact_ms: u64,
    pub node: String,
}

/// The facts about a stored document, without its content.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    pub name: DocumentName,
    pub version: Timestamp,
    /// The commit timestamp of the first version.
    pub created: Timestamp,
    /// Size of the text that was put, in bytes.
    pub bytes: u64,
    /// Number of nodes in the document's tree.
    pub nodes: u64,
    pub content_hash: u64,
    /// The hash of the document's shard key; `None` if the document's name decides its shard.
    pub placed_by: Option<u64>,
    /// Present exactly for a binary document.
    pub media_type: Option<phoenixmldb_types::MediaType>,
    /// In the response to a write that keeps the label, it is not known.
    pub label: Label,
    pub author: Option<Author>,
}

impl Stored {
    /// The facts about content that has no version and no times yet.
    #[must_use]
    pub fn uncommitted(name: DocumentName, content: &EncodedDocument) -> Self {
        Self {
            name,
            version: Timestamp::ZERO,
            created: Timestamp::ZERO,
            bytes: content.text_bytes,
            nodes: content.nodes,
            content_hash: content.content_hash,
            placed_by: content.placement.map(|placement| placement.hash),
            media_type: content.media_type.clone(),
            label: content.label_after(None),
            author: None,
        }
    }
}

/// A page of documents of one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardPage {
    pub documents: Vec<Stored>,
    /// The shard has more documents after this page.
    pub more: bool,
    pub served: Served,
}

/// What one commit did to one document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Version {
    Put(Stored),
    Delete { name: DocumentName, at: Timestamp, is_expiry: bool, label: Label, author: Option<Author> },
}

impl Version {
    /// A deletion without a label or an author.
    #[must_use]
    pub const fn deletion(name: DocumentName, at: Timestamp) -> Self {
        Self::Delete { name, at, is_expiry: false, label: Label::NONE, author: None }
    }

    #[must_use]
    pub const fn name(&self) -> &DocumentName {
        match self {
            Self::Put(Stored { name, .. }) | Self::Delete { name, .. } => name,
        }
    }

    #[must_use]
    pub const fn at(&self) -> Timestamp {
        match self {
            Self::Put(Stored { version: at, .. }) | Self::Delete { at, .. } => *at,
        }
    }

    #[must_use]
    pub const fn as_put(&self) -> Option<&Stored> {
        match self {
            Self::Put(stored) => Some(stored),
            Self::Delete { .. } => None,
        }
    }

    #[must_use]
    pub fn position(&self) -> Position {
        Position { at: self.at(), name: Some(self.name().clone()) }
    }
}

/// The next versions of a container on one shard, in commit order.
#[derive(Clone, Debug)]
pub struct ShardChangesRequest {
    pub container: ContainerId,
    pub visible: Visibility,
    pub prefix: String,
    pub after: Position,
    /// The replica also stops at its resolved timestamp.
    pub until: Timestamp,
    /// Most versions to return. With 0, the replica answers from memory.
    pub count: u32,
}

#[derive(Clone, Debug)]
pub struct ShardChanges {
    pub versions: Vec<Version>,
    /// No version up to here is missing. Never precedes the requested position.
    pub complete: Position,
    pub resolved: Timestamp,
}

/// Retained versions on one shard, up to a timestamp.
#[derive(Clone, Debug)]
pub struct ShardVersionsRequest {
    pub container: ContainerId,
    pub visible: Visibility,
    pub scope: VersionScope,
    pub at: Timestamp,
    /// Any replica may answer whose resolved timestamp has reached `at`.
    pub is_stale: bool,
    pub count: u32,
}

#[derive(Clone, Debug)]
pub enum VersionScope {
    /// The versions of one document, newest first.
    Document(DocumentName),
    /// Those of all documents, by name and then oldest first, after this version.
    All { after: Option<(DocumentName, Timestamp)> },
}

#[derive(Clone, Debug)]
pub struct ShardVersions {
    /// Omits those that had been replaced by the time of `floor`.
    pub versions: Vec<Version>,
    /// The oldest timestamp at which the shard can read the container.
    pub floor: Timestamp,
}

/// What a transaction is protected from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// All reads see one snapshot. Of two transactions that write the same document, the first to commit wins.
    #[default]
    Snapshot,
    /// As if transactions ran one after another, in the order of their commits.
    Serializable,
}

impl Isolation {
    /// The name that users see.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshot",
            Self::Serializable => "serializable",
        }
    }
}

/// A transaction that a node holds open.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    /// Made of the start timestamp.
    pub handle: TxnHandle,
    /// The node that coordinates the transaction.
    pub node: NodeName,
    pub isolation: Isolation,
    pub read_only: bool,
    /// How long the transaction may stay open.
    pub timeout: Duration,
    /// How long the transaction has been open.
    pub age: Duration,
    /// Documents written so far.
    pub writes: u64,
    /// The commit has begun.
    pub committing: bool,
    /// The user who has begun it; `None`: a caller without a login.
    pub owner: Option<String>,
}

/// What one shard still keeps of a transaction whose commit has begun: its record, or locks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unfinished {
    pub txn: TxnId,
    pub shard: ShardId,
    /// What the transaction's record says; only on the shard that has the record.
    pub status: Option<TxnStatus>,
    /// Documents that the transaction locks on this shard.
    pub locks: u64,
    /// From this time on others may abort the transaction; `None` once it is decided.
    pub deadline: Option<Timestamp>,
}

/// A replica on this node is missing the heartbeats of its group, so the node may be on the minority side of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LostContact {
    /// The last contact, in milliseconds since 1970.
    pub since_ms: u64,
    /// The silence has lasted for longer than an election takes.
    pub is_cut_off: bool,
}
