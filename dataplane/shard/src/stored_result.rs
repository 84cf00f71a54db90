//! The label of a result that is stored for retries: the containers that it may quote. A purge of one of them drops it.

use crate::encoding::read_list;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::ContainerId;

/// A result is a protobuf message, which never begins with this byte.
const LABELED: u8 = 0;

/// An empty result needs no label.
#[must_use]
pub fn labeled(containers: &[ContainerId], result: Vec<u8>) -> Vec<u8> {
    if result.is_empty() {
        return result;
    }
    let writer = Writer::new().u8(LABELED).varint(containers.len() as u64);
    containers.iter().fold(writer, |writer, container| writer.varint(container.0)).raw(&result).finish()
}

fn split(stored: &[u8]) -> Option<(Vec<ContainerId>, &[u8])> {
    let mut reader = Reader::new("stored result", stored.strip_prefix(&[LABELED])?);
    let containers = read_list(&mut reader, |reader| reader.varint().map(ContainerId)).ok()?;
    Some((containers, reader.rest()))
}

/// The result without its label.
#[must_use]
pub fn content(stored: &[u8]) -> &[u8] {
    split(stored).map_or(stored, |(_, content)| content)
}

/// A result without a label may quote any container.
pub(crate) fn may_quote(stored: &[u8], is_purged: impl Fn(ContainerId) -> bool) -> bool {
    !stored.is_empty() && split(stored).is_none_or(|(containers, _)| containers.into_iter().any(is_purged))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_purge_of_its_own_containers_concerns_a_labeled_result() {
        let stored = labeled(&[ContainerId(3), ContainerId(300)], b"\ntext".to_vec());
        assert_eq!((content(&stored), content(b"\ntext")), (&b"\ntext"[..], &b"\ntext"[..]));
        assert!(may_quote(&stored, |id| id == ContainerId(300)));
        assert!(!may_quote(&stored, |id| id == ContainerId(4)));
        assert!(may_quote(b"\ntext", |_| false) && !may_quote(b"", |_| true));
    }
}
