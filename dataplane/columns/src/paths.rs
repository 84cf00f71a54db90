//! The tree of the paths in a segment.

use crate::limits::ROWS_MAX;
use crate::packing::{damaged, pack_ascending, read_u32, unpack_ascending};
use fixedbitset::FixedBitSet;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_xdm::QName;

/// The path of the document nodes.
pub(crate) const ROOT: u32 = 0;

const IS_ATTRIBUTE: u8 = 1;
const IS_ONE_TO_ONE: u8 = 2;
const HAS_VALUES: u8 = 4;
/// The prefix and the namespace follow. Otherwise an element has those of its parent, and an attribute has none.
const IS_QUALIFIED: u8 = 8;
const HAS_FILTER: u8 = 16;
/// In place of the flags of the first path. The documents with declared IDs follow.
const EXTENSION: u8 = 128;

/// The local name of a wildcard path, which no node can have.
pub(crate) const WILDCARD: &str = "*";

/// Names that differ only in their prefix make different paths.
#[derive(Clone, Debug, Default)]
pub(crate) struct Path {
    /// Lower than the number of this path.
    pub(crate) parent: u32,
    pub(crate) name: QName,
    pub(crate) is_attribute: bool,
    pub(crate) rows: u32,
    /// Each row belongs to the parent's row with the same number, so no parents are stored.
    pub(crate) is_one_to_one: bool,
    pub(crate) has_values: bool,
    pub(crate) has_filter: bool,
    pub(crate) children: Vec<u32>,
}

impl Path {
    /// Its rows have local names of their own.
    #[inline]
    pub(crate) fn is_wildcard(&self) -> bool {
        self.name.local == WILDCARD
    }

    pub(crate) fn may_be_named(&self, name: &QName) -> bool {
        self.name == *name || self.is_wildcard() && self.name.uri == name.uri
    }
}

fn write_documents(writer: Writer, documents: &FixedBitSet) -> Writer {
    let numbers: Vec<u32> = documents.ones().map(|document| document as u32).collect();
    pack_ascending(writer.varint(numbers.len() as u64), &numbers)
}

fn read_rows(reader: &mut Reader<'_>) -> Result<u32, KvError> {
    Some(read_u32(reader)?).filter(|rows| *rows <= ROWS_MAX).ok_or_else(damaged)
}

fn read_documents(reader: &mut Reader<'_>, documents: u32) -> Result<FixedBitSet, KvError> {
    let count = read_rows(reader)?;
    let mut set = FixedBitSet::with_capacity(documents as usize);
    set.extend(unpack_ascending(reader, count, documents as usize)?.into_iter().map(|document| document as usize));
    Ok(set)
}

#[derive(Debug, Default)]
pub(crate) struct Paths {
    /// The documents with an ID attribute other than `xml:id`.
    pub(crate) declaring_ids: FixedBitSet,
    pub(crate) all: Vec<Path>,
    pub(crate) json: FixedBitSet,
    /// The documents that have no rows on any other path.
    pub(crate) irregular: FixedBitSet,
}

impl Paths {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::new().varint(self.all[0].rows.into());
        writer = write_documents(write_documents(writer, &self.json), &self.irregular);
        // Irregular documents have no columns to which IDs could apply.
        if self.all.len() > 1 {
            writer = write_documents(writer.u8(EXTENSION), &self.declaring_ids);
        }
        for path in &self.all[1..] {
            let usual = &self.all[if path.is_attribute { 0 } else { path.parent as usize }].name;
            let is_qualified = path.name.prefix != usual.prefix || path.name.uri != usual.uri;
            let flags = u8::from(path.is_attribute) * IS_ATTRIBUTE
                + u8::from(path.is_one_to_one) * IS_ONE_TO_ONE
                + u8::from(path.has_values) * HAS_VALUES
                + u8::from(path.has_filter) * HAS_FILTER
                + u8::from(is_qualified) * IS_QUALIFIED;
            writer = writer.u8(flags).varint(path.parent.into()).varint(path.rows.into());
            if is_qualified {
                writer = writer.bytes(path.name.prefix.as_bytes()).bytes(path.name.uri.as_bytes());
            }
            writer = writer.bytes(path.name.local.as_bytes());
        }
        writer.finish()
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let documents = read_rows(reader)?;
        let mut paths = Self { all: vec![Path { rows: documents, ..Path::default() }], ..Self::default() };
        paths.json = read_documents(reader, documents)?;
        paths.irregular = read_documents(reader, documents)?;
        while !reader.is_empty() {
            let flags = reader.u8()?;
            if flags == EXTENSION {
                paths.declaring_ids = read_documents(reader, documents)?;
                continue;
            }
            let parent = read_u32(reader)?;
            let rows = read_rows(reader)?;
            let number = paths.all.len() as u32;
            let is_attribute = flags & IS_ATTRIBUTE != 0;
            let is_one_to_one = flags & IS_ONE_TO_ONE != 0;
            let above = paths
                .all
                .get_mut(parent as usize)
                .filter(|above| !is_one_to_one || above.rows == rows)
                .ok_or_else(damaged)?;
            above.children.push(number);
            let name = match flags & IS_QUALIFIED {
                0 if is_attribute => QName::local(reader.text()?),
                0 => QName::new(above.name.prefix.clone(), above.name.uri.clone(), reader.text()?),
                _ => QName::new(reader.text()?, reader.text()?, reader.text()?),
            };
            paths.all.push(Path {
                parent,
                name,
                is_attribute,
                rows,
                is_one_to_one,
                has_values: flags & HAS_VALUES != 0,
                has_filter: flags & HAS_FILTER != 0,
                children: Vec::new(),
            });
        }
        Ok(paths)
    }

    /// A path and its ancestors, from the path up to the root.
    pub(crate) fn upwards(&self, path: u32) -> impl Iterator<Item = u32> {
        std::iter::successors(Some(path), |path| (*path != ROOT).then(|| self.all[*path as usize].parent))
    }

    /// A path as a query would spell it.
    pub(crate) fn shown(&self, path: u32) -> String {
        let step = |number: u32| {
            let path = &self.all[number as usize];
            format!("/{}{}", if path.is_attribute { "@" } else { "" }, path.name.lexical())
        };
        let steps: Vec<String> = self.upwards(path).filter(|path| *path != ROOT).map(step).collect();
        if steps.is_empty() { "/".to_owned() } else { steps.into_iter().rev().collect() }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        // A name and a list of children are an allocation each.
        self.all.iter().map(|path| 2 * size_of::<Path>() + path.name.local.len()).sum::<usize>() + self.json.len() / 4
    }
}
