//! A segment whose parts are loaded when they are first needed.

use crate::filter::ValueFilter;
use crate::limits::WORK_PER_NODE_MAX;
use crate::packing::{damaged, unpack};
use crate::parents::{Parents, Route};
use crate::paths::{Path, Paths, ROOT};
use crate::values::Values;
use fixedbitset::FixedBitSet;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::Reader;
pub use phoenixmldb_store::segments::column_parts::PartKey;
use std::any::Any;
use std::cell::OnceCell;
use std::sync::Arc;

/// The largest parts come first, so that a small one rarely shares a block of the database with a large successor.
#[derive(Clone, Copy)]
pub(crate) enum PartKind {
    Values = 0,
    Positions = 1,
    Parents = 2,
    Paths = 3,
    Filter = 4,
    Names = 5,
}

impl PartKind {
    pub(crate) const fn key(self, path: u32) -> PartKey {
        [self as u8, (path >> 8) as u8, path as u8]
    }
}

/// Immutable, so a cache can share it between queries.
#[derive(Clone)]
pub struct DecodedPart {
    value: Arc<dyn Any + Send + Sync>,
    pub heap_bytes: usize,
}

pub type Decode<'a> = &'a dyn Fn(&[u8]) -> Result<DecodedPart, KvError>;

/// Where the parts of one segment are stored.
pub trait PartSource {
    /// The result of `decode` for the part, from now or from an earlier call.
    fn part(&self, key: PartKey, decode: Decode<'_>) -> Result<DecodedPart, KvError>;
}

/// `None` inside: the part could not be read.
type Lazy<T> = OnceCell<Option<Arc<T>>>;

#[derive(Default)]
struct Column {
    parents: Lazy<Parents>,
    positions: Lazy<Vec<u32>>,
    values: Lazy<Values>,
    filter: Lazy<ValueFilter>,
    names: Lazy<Values>,
}

/// The rows of a path that pass a name test.
#[derive(Clone, Copy)]
pub(crate) enum NamedRows<'s> {
    None,
    All,
    /// Those of a wildcard whose name is this entry.
    WithEntry(&'s Values, u32),
}

impl NamedRows<'_> {
    #[inline]
    pub(crate) fn contains(self, row: u32) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::WithEntry(names, entry) => names.entry(row) == Some(entry),
        }
    }
}

pub struct Segment<'a> {
    source: &'a dyn PartSource,
    pub(crate) paths: Arc<Paths>,
    columns: Vec<Column>,
    damage: OnceCell<KvError>,
}

fn load<T: Any + Send + Sync>(
    source: &dyn PartSource,
    key: PartKey,
    decode: impl Fn(&mut Reader<'_>) -> Result<T, KvError>,
    heap_bytes: impl Fn(&T) -> usize,
) -> Result<Arc<T>, KvError> {
    let part = source.part(key, &|bytes| {
        let value = decode(&mut Reader::new("column", bytes))?;
        Ok(DecodedPart { heap_bytes: size_of::<T>() + heap_bytes(&value), value: Arc::new(value) })
    })?;
    part.value.downcast().map_err(|_| damaged())
}

impl<'a> Segment<'a> {
    /// Error: the paths cannot be read, or are those of another number of documents.
    pub fn open(source: &'a dyn PartSource, documents: u32) -> Result<Self, KvError> {
        let paths = load(source, PartKind::Paths.key(ROOT), Paths::decode, Paths::heap_bytes)?;
        if paths.all[0].rows != documents {
            return Err(damaged());
        }
        let columns = paths.all.iter().map(|_| Column::default()).collect();
        Ok(Self { source, paths, columns, damage: OnceCell::new() })
    }

    pub(crate) fn documents(&self) -> usize {
        self.path(ROOT).rows as usize
    }

    /// The work on one document that costs about as much as reading it.
    pub(crate) fn document_work_max(&self) -> usize {
        self.paths.all.iter().map(|path| path.rows as usize).sum::<usize>() * WORK_PER_NODE_MAX
            / self.documents().max(1)
    }

    /// The documents about which the columns say nothing.
    pub fn irregular(&self) -> &FixedBitSet {
        &self.paths.irregular
    }

    /// Why a part could not be read. Readers have treated its contents as unknown.
    pub fn damage(&self) -> Option<&KvError> {
        self.damage.get()
    }

    fn intact<T>(&self, loaded: Result<T, KvError>) -> Option<T> {
        loaded.map_err(|error| self.damage.set(error)).ok()
    }

    pub(crate) fn path(&self, path: u32) -> &Path {
        &self.paths.all[path as usize]
    }

    #[inline]
    pub(crate) fn values(&self, path: u32) -> Option<&Values> {
        let read = || {
            let known = Some(self.path(path)).filter(|known| known.has_values)?;
            self.intact(load(
                self.source,
                PartKind::Values.key(path),
                |reader| Values::decode(reader, known.rows),
                Values::heap_bytes,
            ))
        };
        self.columns[path as usize].values.get_or_init(read).as_deref()
    }

    /// The local names of the rows of a wildcard. Every row has one.
    pub(crate) fn names(&self, path: u32) -> Option<&Values> {
        let decode = |reader: &mut Reader<'_>| {
            Some(Values::decode(reader, self.path(path).rows)?).filter(|names| !names.has_unknown).ok_or_else(damaged)
        };
        let read = || self.intact(load(self.source, PartKind::Names.key(path), decode, Values::heap_bytes));
        self.columns[path as usize].names.get_or_init(read).as_deref()
    }

    /// The rows of a path that have a local name.
    pub(crate) fn rows_named(&self, path: u32, local: &str) -> Option<NamedRows<'_>> {
        if !self.path(path).is_wildcard() {
            return Some(if self.path(path).name.local == local { NamedRows::All } else { NamedRows::None });
        }
        let names = self.names(path)?;
        Some(names.dictionary.find(local).map_or(NamedRows::None, |entry| NamedRows::WithEntry(names, entry)))
    }

    pub(crate) fn filter(&self, path: u32) -> Option<&ValueFilter> {
        let read =
            || self.intact(load(self.source, PartKind::Filter.key(path), ValueFilter::decode, ValueFilter::heap_bytes));
        self.path(path).has_filter.then(|| self.columns[path as usize].filter.get_or_init(read))?.as_deref()
    }

    /// For each row, how many elements and attributes precede it in its document.
    pub(crate) fn positions(&self, path: u32) -> Option<&Vec<u32>> {
        let decode = |reader: &mut Reader<'_>| unpack(reader, self.path(path).rows);
        let read =
            || self.intact(load(self.source, PartKind::Positions.key(path), decode, |all| size_of_val(&all[..])));
        self.columns[path as usize].positions.get_or_init(read).as_deref()
    }

    fn parents(&self, path: u32) -> Option<&Parents> {
        let known = self.path(path);
        let decode = |reader: &mut Reader<'_>| Parents::decode(reader, known.rows, self.path(known.parent).rows);
        let read = || self.intact(load(self.source, PartKind::Parents.key(path), decode, Parents::heap_bytes));
        self.columns[path as usize].parents.get_or_init(read).as_deref()
    }

    /// `lower` is at or below `upper`.
    pub(crate) fn route(&self, upper: u32, lower: u32) -> Option<Route<'_>> {
        let levels = self.paths.upwards(lower).take_while(|path| *path != upper);
        levels
            .filter(|path| !self.path(*path).is_one_to_one)
            .map(|path| self.parents(path))
            .collect::<Option<_>>()
            .map(Route)
    }
}
