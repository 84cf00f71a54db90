//! The labels of the documents in a segment. Relabeling a document writes a version, which takes it out of its segment.

use super::keys::{IndexKeys, Part};
use super::manifest::Segment;
use super::texts::DocumentSet;
use super::writer::EncodedPart;
use crate::block;
use crate::codec::Writer;
use crate::kv::{Cf, KvError, Snapshot};
use crate::version::parse_label;
use phoenixmldb_types::{Label, Labels};
use std::collections::BTreeMap;

/// Takes the label of each document, in their order. `None` if all are unlabeled.
#[must_use]
pub fn encode(labels: &[Label]) -> Option<EncodedPart> {
    let mut documents = BTreeMap::<&Label, Vec<u64>>::new();
    for (number, label) in (0..).zip(labels).filter(|(_, label)| !label.is_none()) {
        documents.entry(label).or_default().push(number);
    }
    let add = |writer: Writer, (label, numbers): (&&Label, &Vec<u64>)| {
        let writer = writer.bytes(label.as_str().as_bytes()).varint(numbers.len() as u64);
        numbers.iter().copied().fold(writer, Writer::varint)
    };
    let all = documents.iter().fold(Writer::new(), add);
    (!documents.is_empty()).then(|| (Part::Labels.key(&[]), block::encode(all.as_bytes())))
}

/// The documents of a segment whose labels are not among these.
pub fn hidden(
    view: &dyn Snapshot,
    keys: &IndexKeys,
    segment: &Segment,
    covered: &Labels,
) -> Result<DocumentSet, KvError> {
    let mut is_hidden = vec![!covered.covers(&Label::NONE); segment.documents as usize];
    if let Some(stored) = view.get(Cf::Index, &keys.part(segment.id, &Part::Labels.key(&[])))? {
        let mut reader = block::decode(&stored)?;
        while !reader.is_empty() {
            let is_covered = covered.covers(&parse_label(reader.text()?)?);
            for _ in 0..reader.varint()? {
                let document = is_hidden.get_mut(reader.varint()? as usize);
                *document.ok_or_else(|| KvError::damaged("segment", "a label belongs to no document"))? = !is_covered;
            }
        }
    }
    let mut hidden = DocumentSet::default();
    (0..).zip(is_hidden).filter(|(_, is_hidden)| *is_hidden).for_each(|(number, _)| hidden.insert(number));
    Ok(hidden)
}
