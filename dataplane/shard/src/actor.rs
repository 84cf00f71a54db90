//! Checks the labels of the actor on whose behalf a change is made, and records its deletions.

use crate::change::Change;
use crate::outcome::Refusal;
use phoenixmldb_store::mvcc::Record;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Actor, ContainerId, DocumentName, Label, Timestamp};

/// Why the actor may not make a change. `before` is the label of the document, if that exists.
pub(crate) fn check(
    (container, name): (ContainerId, &DocumentName),
    change: &Change,
    actor: &Actor,
    before: Option<&Label>,
) -> Option<Refusal> {
    let after = if let Change::Put(content) = change { Some(content.label_after(before)) } else { None };
    let label = before.cloned().into_iter().chain(after).find(|label| !actor.labels.covers(label))?;
    let refusal = Refusal::Label { container, name: name.clone(), label, exists: before.is_some() };
    (!planted::on(Bug::WriteIgnoresLabel)).then_some(refusal)
}

/// The record of a deletion. `label` is that of the deleted version.
pub(crate) fn tombstone(
    change: &Change,
    actor: &Actor,
    label: Label,
    writer: Timestamp,
    commit_ts: Timestamp,
) -> Record {
    Record::Delete { writer, commit_ts, is_expiry: *change == Change::Expire, label, author: actor.author.clone() }
}
