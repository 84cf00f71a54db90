//! The table of names that a block begins with.
//!
//! The documents of a container mostly have the same table, and decoding it costs more than the events of a small
//! document. Each thread therefore remembers its latest tables and names by their bytes.

use crate::codec::{Reader, Writer};
use crate::kv::KvError;
use crate::limits::{
    REMEMBERED_NAME_BYTES_MAX, REMEMBERED_NAMES_MAX, REMEMBERED_TABLE_BYTES_MAX, REMEMBERED_TABLES_MAX,
    SEARCHED_NAMES_MAX,
};
use phoenixmldb_xdm::names::{NameId, QName};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

/// Namespace of the table's last entry if some names are those of attributes that hold IDs of elements. The local part of
/// that entry lists their numbers. No name of a document begins with a digit.
const IDREFS_NAMESPACE: &str = "urn:phoenixmldb:idrefs";

/// Ends the prefix of such a name while the block is being encoded. No name of a document contains it.
const REFERS: char = '\0';

/// The names of a block. Beside each: whether it is that of an attribute which holds IDs of elements.
pub(crate) type Names = Arc<[(QName, bool)]>;

#[derive(Default)]
struct Remembered {
    /// The most recently decoded one first.
    tables: Vec<(Box<[u8]>, Names)>,
    names: HashMap<Box<[u8]>, QName>,
}

thread_local! {
    static REMEMBERED: RefCell<Remembered> = RefCell::default();
}

/// The bytes that a reader has consumed since it had `before` left.
fn consumed<'a>(before: &'a [u8], reader: &Reader<'_>) -> &'a [u8] {
    &before[..before.len() - reader.clone().rest().len()]
}

impl Remembered {
    fn table(&mut self, reader: &mut Reader<'_>) -> Result<Names, KvError> {
        let payload = reader.clone().rest();
        // A table delimits itself, so a payload that begins with its bytes has exactly that table.
        if let Some((bytes, names)) = self.tables.iter().find(|(bytes, _)| payload.starts_with(bytes)) {
            *reader = Reader::new("block", &payload[bytes.len()..]);
            return Ok(names.clone());
        }
        let count = reader.length()?;
        let mut names = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            names.push((self.name(reader)?, false));
        }
        mark_references(&mut names);
        let names = Names::from(names);
        let bytes = consumed(payload, reader);
        if bytes.len() <= REMEMBERED_TABLE_BYTES_MAX {
            self.tables.truncate(REMEMBERED_TABLES_MAX - 1);
            self.tables.insert(0, (bytes.into(), names.clone()));
        }
        Ok(names)
    }

    fn name(&mut self, reader: &mut Reader<'_>) -> Result<QName, KvError> {
        let mut entry = reader.clone();
        (0..3).try_for_each(|_| reader.bytes().map(drop))?;
        let bytes = consumed(entry.clone().rest(), reader);
        if let Some(name) = self.names.get(bytes) {
            return Ok(name.clone());
        }
        let name = QName::new(entry.text()?, entry.text()?, entry.text()?);
        if self.names.len() == REMEMBERED_NAMES_MAX {
            self.names.clear();
        }
        if bytes.len() <= REMEMBERED_NAME_BYTES_MAX {
            self.names.insert(bytes.into(), name.clone());
        }
        Ok(name)
    }
}

fn mark_references(names: &mut Vec<(QName, bool)>) {
    let is_list = |(name, _): &mut (QName, bool)| {
        name.uri == IDREFS_NAMESPACE && name.local.starts_with(|c: char| c.is_ascii_digit())
    };
    if let Some((list, _)) = names.pop_if(is_list) {
        for number in list.local.split(' ').filter_map(|number| number.parse::<usize>().ok()) {
            if let Some((_, refers)) = names.get_mut(number) {
                *refers = true;
            }
        }
    }
}

/// Reads the table at the beginning of a payload.
pub(crate) fn read_names(reader: &mut Reader<'_>) -> Result<Names, KvError> {
    REMEMBERED.with_borrow_mut(|remembered| remembered.table(reader))
}

/// The entry in the table for an attribute that holds IDs of elements.
pub(crate) fn referring(name: &QName) -> QName {
    QName { prefix: format!("{}{REFERS}", name.prefix).into(), ..name.clone() }
}

/// The table of the block that is being encoded. Names that differ only in their prefix get different numbers.
#[derive(Default)]
pub(crate) struct NameTableWriter {
    names: Vec<QName>,
    /// The numbers of the names that are not among the first, which are found faster by comparing.
    later: HashMap<(QName, phoenixmldb_xdm::Str), NameId>,
}

impl NameTableWriter {
    pub(crate) fn intern(&mut self, name: &QName) -> NameId {
        let mut first = self.names.iter().take(SEARCHED_NAMES_MAX);
        if let Some(number) = first.position(|known| known == name && known.prefix == name.prefix) {
            return NameId(number as u32);
        }
        // A block ends long before it has 2^32 names.
        let next = NameId(self.names.len() as u32);
        let number = match self.names.len() < SEARCHED_NAMES_MAX {
            true => next,
            false => *self.later.entry((name.clone(), name.prefix.clone())).or_insert(next),
        };
        if number == next {
            self.names.push(name.clone());
        }
        number
    }

    pub(crate) fn get(&self, number: NameId) -> Option<&QName> {
        self.names.get(number.0 as usize)
    }

    pub(crate) fn write(&self, mut writer: Writer) -> Writer {
        let refers = |(_, name): &(usize, &QName)| name.prefix.ends_with(REFERS);
        let referring: Vec<String> =
            self.names.iter().enumerate().filter(refers).map(|(number, _)| number.to_string()).collect();
        let list = (!referring.is_empty()).then(|| QName::new("", IDREFS_NAMESPACE, referring.join(" ")));
        writer = writer.varint((self.names.len() + usize::from(list.is_some())) as u64);
        for name in self.names.iter().chain(&list) {
            let prefix = name.prefix.trim_end_matches(REFERS);
            writer = writer.bytes(prefix.as_bytes()).bytes(name.uri.as_bytes()).bytes(name.local.as_bytes());
        }
        writer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn tables_are_read_back_whatever_was_read_before(
            tables in prop::collection::vec(prop::collection::vec(("[pq]?", "[uv]?", "[a-h]"), 0..80), 1..20),
        ) {
            for spellings in tables.iter().chain(&tables) {
                let names: Vec<QName> = spellings.iter().map(|(p, u, l)| QName::new(&**p, &**u, &**l)).collect();
                let mut table = NameTableWriter::default();
                let numbers: Vec<NameId> = names.iter().map(|name| table.intern(name)).collect();
                let bytes = table.write(Writer::new()).u8(7).finish();
                let mut reader = Reader::new("test", &bytes);
                let read = read_names(&mut reader).unwrap();
                prop_assert_eq!(reader.rest(), [7]);
                prop_assert_eq!(read.len(), spellings.iter().collect::<std::collections::BTreeSet<_>>().len());
                for (name, number) in names.iter().zip(numbers) {
                    let found = &read[number.0 as usize].0;
                    prop_assert!(found == name && found.prefix == name.prefix);
                }
            }
        }
    }
}
