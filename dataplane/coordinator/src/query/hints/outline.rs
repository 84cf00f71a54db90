//! The paths of some documents as a tree, reduced to what hints need.

use phoenixmldb_structure::{Description, PathDescription, ValueRange};
use phoenixmldb_xquery::syntax::ast::Axis;
use std::collections::BTreeSet;
use std::fmt;

/// The documents that a call of `collection` or `doc` reads.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Source {
    pub(super) container: String,
    /// The name of the document, or a folder with its final slash. Empty for the whole container.
    pub(super) prefix: String,
}

impl Source {
    pub(super) fn is_document(&self) -> bool {
        !self.prefix.is_empty() && !self.prefix.ends_with('/')
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.container, if self.prefix.is_empty() { "" } else { "/" }, self.prefix)
    }
}

/// How many nodes of a path have each kind of value.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Counts {
    /// Without `null`, which suits every use.
    pub(super) all: u64,
    pub(super) arrays: u64,
    pub(super) objects: u64,
    pub(super) numbers: u64,
    pub(super) empty: u64,
}

#[derive(Default, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Path {
    pub(super) local: String,
    pub(super) uri: String,
    pub(super) parent: usize,
    /// Its attributes are among them.
    pub(super) children: Vec<usize>,
    pub(super) counts: Counts,
    pub(super) is_attribute: bool,
    pub(super) is_json: bool,
    pub(super) repeats: bool,
    /// Its numbers have another order as text.
    pub(super) sorts_differently: bool,
    /// It may have children that are not listed.
    is_open: bool,
}

/// The index of the path of the document nodes.
pub(super) const DOCUMENT: usize = 0;

#[derive(Debug)]
pub(crate) struct Outline {
    pub(super) documents: u64,
    pub(super) paths: Vec<Path>,
}

fn counts(path: &PathDescription) -> Counts {
    let of = |wanted: &str| path.types.iter().find(|(name, _)| *name == wanted).map_or(0, |(_, count)| *count);
    Counts {
        all: path.count.saturating_sub(of("null")),
        arrays: of("array"),
        objects: of("object"),
        numbers: of("integer") + of("number"),
        empty: of("empty"),
    }
}

/// Numbers of one width, such as years and padded IDs, have the same order as their text.
fn sorts_differently(ValueRange { of, min, max, .. }: &ValueRange) -> bool {
    let width = |number: &str| number.find('.').unwrap_or(number.len());
    *of == "number" && min != max && (width(min) != width(max) || min.starts_with('-'))
}

impl Outline {
    pub(super) fn new(description: Description) -> Self {
        let mut paths = vec![Path::default()];
        let mut open = vec![DOCUMENT];
        for described in description.paths {
            open.truncate(described.depth as usize);
            let parent = open.last().copied().unwrap_or(DOCUMENT);
            let index = paths.len();
            let counts = counts(&described);
            paths[parent].children.push(index);
            paths[parent].is_open |= described.names.is_some();
            paths.push(Path {
                parent,
                children: Vec::new(),
                counts,
                is_attribute: described.is_attribute,
                is_json: paths[parent].is_json || counts.arrays + counts.objects > 0,
                repeats: described.max_per_parent > 1,
                sorts_differently: described.range.as_ref().is_some_and(sorts_differently),
                is_open: described.is_truncated,
                local: described.name,
                uri: described.namespace,
            });
            open.push(index);
        }
        Self { documents: description.documents, paths }
    }

    pub(super) fn bytes(&self) -> usize {
        self.paths.iter().map(|path| size_of::<(Path, usize)>() + path.local.len() + path.uri.len()).sum()
    }

    /// Child elements and attributes. `None`: some are not listed.
    pub(super) fn children(&self, of: &[usize]) -> Option<Vec<usize>> {
        let is_listed = of.iter().all(|path| !self.paths[*path].is_open);
        is_listed.then(|| of.iter().flat_map(|path| &self.paths[*path].children).copied().collect())
    }

    /// The same at any depth, the nearest first.
    pub(super) fn descendants(&self, of: &[usize]) -> Option<Vec<usize>> {
        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        let mut level = self.children(of)?;
        while !level.is_empty() {
            level.retain(|path| seen.insert(*path));
            found.extend(&level);
            level = self.children(&level)?;
        }
        Some(found)
    }

    /// The paths that an axis can reach, and attributes beside its elements. `None`: they are not known.
    pub(super) fn axis(&self, axis: Axis, from: &[usize]) -> Option<Vec<usize>> {
        let parents = || {
            let inner = from.iter().filter(|path| **path != DOCUMENT);
            Vec::from_iter(BTreeSet::from_iter(inner.map(|path| self.paths[*path].parent)))
        };
        match axis {
            Axis::Child | Axis::Attribute => self.children(from),
            Axis::Descendant => self.descendants(from),
            Axis::DescendantOrSelf => {
                let elements = self.descendants(from)?.into_iter().filter(|path| !self.paths[*path].is_attribute);
                Some(Vec::from_iter(BTreeSet::from_iter(elements.chain(from.iter().copied()))))
            }
            Axis::Parent => Some(parents()),
            Axis::FollowingSibling | Axis::PrecedingSibling => self.children(&parents()),
            Axis::SelfAxis
            | Axis::Ancestor
            | Axis::AncestorOrSelf
            | Axis::Following
            | Axis::Preceding
            | Axis::Namespace => None,
        }
    }

    /// The steps that lead to a path from the nearest of `starts`, in any namespace.
    pub(super) fn steps(&self, starts: &[usize], mut to: usize) -> String {
        let mut steps = Vec::new();
        while to != DOCUMENT && !starts.contains(&to) {
            let Path { local, uri, is_attribute, parent, .. } = &self.paths[to];
            let axis = if *is_attribute { "@" } else { "" };
            steps.push(format!("{axis}{}{local}", if uri.is_empty() { "" } else { "*:" }));
            to = *parent;
        }
        steps.reverse();
        steps.join("/")
    }
}

/// What is known about the value of an expression that yields stored nodes.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Nodes<'a> {
    pub(super) source: &'a Source,
    pub(super) outline: &'a Outline,
    /// Every node is on one of these paths. There is at least one.
    pub(super) paths: Vec<usize>,
    /// A condition may have excluded some nodes of the paths.
    pub(super) is_filtered: bool,
    pub(super) is_several: bool,
    /// They have been replaced by their values.
    pub(super) is_atomized: bool,
}

impl<'a> Nodes<'a> {
    pub(super) fn iter(&self) -> impl Iterator<Item = &'a Path> {
        let outline = self.outline;
        self.paths.iter().map(move |path| &outline.paths[*path])
    }

    pub(super) fn sum(&self, count: impl Fn(Counts) -> u64) -> u64 {
        self.iter().map(|path| count(path.counts)).sum()
    }

    /// What messages call them.
    pub(super) fn name(&self) -> String {
        let path = &self.outline.paths[self.paths[0]];
        let parent = &self.outline.paths[path.parent].local;
        match path.local.as_str() {
            "_" => format!("{parent}/_"),
            local => format!("{}{local}", if path.is_attribute { "@" } else { "" }),
        }
    }
}
