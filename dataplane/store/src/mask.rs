//! Decides which versions a reader may see, by their labels. Every read for a caller passes here.
//!
//! A reader that has chosen its timestamp needs both the label of a version and the current label of its document. With only the
//! current one, publishing a document would reveal its drafts. With only its own, a withdrawn document would stay readable.

use crate::kv::{KvError, Snapshot};
use crate::label_tallies;
use crate::mvcc::{self, Record, VersionInfo};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, Departed, Label, Labels, ShardId, Timestamp, Visibility};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A [`Visibility`] on one shard.
#[derive(Clone, Debug)]
pub struct Mask {
    labels: Labels,
    hidden: Option<Arc<[Label]>>,
    checks_current: bool,
    /// The keys of the documents in [`Departed::Cleared`].
    cleared: BTreeSet<Vec<u8>>,
    only_departed: bool,
}

impl Mask {
    /// The view must have every commit that the reader can see.
    pub fn new(
        view: &dyn Snapshot,
        (shard, container): (ShardId, ContainerId),
        visibility: &Visibility,
    ) -> Result<Self, KvError> {
        let labels = visibility.labels.clone();
        let stored = if labels == Labels::All { Vec::new() } else { label_tallies::labels(view, shard, container)? };
        let hidden = Vec::from_iter([Label::NONE].into_iter().chain(stored).filter(|label| !labels.covers(label)));
        let checks_current = visibility.is_past
            && (visibility.is_restricted || !hidden.is_empty())
            && !planted::on(Bug::PastIgnoresCurrentLabel);
        let names = if let Departed::Cleared(names) = &visibility.departed { &**names } else { &[] };
        let cleared = names.iter().map(|name| crate::keyspace::document(shard, container, name)).collect();
        let only_departed = visibility.departed == Departed::Only;
        Ok(Self { labels, hidden: (!hidden.is_empty()).then(|| hidden.into()), checks_current, cleared, only_departed })
    }

    #[must_use]
    pub const fn labels(&self) -> &Labels {
        &self.labels
    }

    /// The labels that the shard has stored and the reader lacks. Readers that lack the same ones see the same documents.
    #[must_use]
    pub const fn hidden(&self) -> Option<&Arc<[Label]>> {
        self.hidden.as_ref()
    }

    /// Whether what the reader sees at its timestamp can change with later commits.
    #[must_use]
    pub const fn checks_current(&self) -> bool {
        self.checks_current
    }

    /// `document` is the result of [`crate::keyspace::document`].
    pub fn admits(&self, view: &dyn Snapshot, document: &[u8], info: &VersionInfo) -> Result<bool, KvError> {
        let is_covered = self.labels.covers(&info.label) || planted::on(Bug::RecordIgnoresLabel);
        if !is_covered || !self.checks_current {
            return Ok(is_covered);
        }
        Ok(match mvcc::record_at(view, document, Timestamp::MAX)? {
            Some(Record::Delete { .. }) if self.cleared.contains(document) => true,
            // A new shard key may have moved the document, and its label is then unknown here.
            Some(Record::Delete { .. }) if info.placed_by.is_some() => self.only_departed,
            current => !self.only_departed && current.is_none_or(|current| self.labels.covers(current.label())),
        })
    }

    /// As [`Self::admits`], for an entry of a history.
    pub fn admits_record(&self, view: &dyn Snapshot, document: &[u8], record: &Record) -> Result<bool, KvError> {
        match record {
            Record::Put(info) => self.admits(view, document, info),
            Record::Delete { label, .. } => {
                self.admits(view, document, &VersionInfo { label: label.clone(), ..VersionInfo::default() })
            }
        }
    }

    /// The version, if the reader may see it.
    pub fn filter(
        &self,
        view: &dyn Snapshot,
        document: &[u8],
        info: Option<VersionInfo>,
    ) -> Result<Option<VersionInfo>, KvError> {
        let Some(info) = info else { return Ok(None) };
        Ok(self.admits(view, document, &info)?.then_some(info))
    }
}
