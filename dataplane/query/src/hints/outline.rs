//! The paths of some documents as a tree, reduced to what hints need.
//!
//! Where the tree is truncated, steps continue in the graph of the element names, which has all elements but only their parents' names.

use phoenixmldb_structure::{Description, PathDescription, Structure, ValueRange};
use phoenixmldb_xquery::syntax::ast::Axis;
use std::collections::{BTreeMap, BTreeSet};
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
    pub(super) times: u64,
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
    /// So have its JSON strings, which look like numbers.
    pub(super) has_numeric_strings: bool,
    pub(super) has_mixed_offsets: bool,
    /// It stands for all nodes of a name, so `parent` is only one of their parents.
    pub(super) is_by_name: bool,
    /// The entry for its name, if the outline has these.
    namesake: Option<usize>,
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
        times: of("dateTime"),
        empty: of("empty"),
    }
}

/// Numbers of one width, such as years and padded IDs, have the same order as their text.
fn sorts_differently(ValueRange { of, min, max, .. }: &ValueRange) -> bool {
    let width = |number: &str| number.find('.').unwrap_or(number.len());
    *of == "number" && min != max && (width(min) != width(max) || min.starts_with('-'))
}

/// Whether the least, the greatest and the most frequent strings of a path are all decimal numbers, and out of order as text.
fn has_numeric_strings(path: &PathDescription) -> bool {
    let Some(range) = path.range.as_ref().filter(|range| range.of == "string") else { return false };
    let known = BTreeSet::from_iter(path.values.top.iter().map(|(value, _)| value).chain([&range.min, &range.max]));
    let is_decimal = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'-' | b'.'));
    let numbers = known.into_iter().map(|text| text.parse::<f64>().ok().filter(|_| is_decimal(text)));
    numbers.collect::<Option<Vec<_>>>().is_some_and(|numbers| !numbers.is_sorted())
}

impl Outline {
    pub(super) fn new(structure: Structure) -> Self {
        let description = structure.describe(&BTreeMap::new());
        let mut outline = Self { documents: description.documents, paths: vec![Path::default()] };
        outline.add_tree(&description, false);
        if description.paths.iter().any(|path| path.is_truncated) {
            drop(description);
            outline.add_names(&structure.describe_names(&BTreeMap::new(), 0));
        }
        outline
    }

    /// Appends the entries of a description. By name, only attributes become children here.
    fn add_tree(&mut self, description: &Description, is_by_name: bool) {
        let paths = &mut self.paths;
        let mut open = vec![DOCUMENT];
        for described in &description.paths {
            open.truncate(described.depth as usize);
            let parent = open.last().copied().unwrap_or(DOCUMENT);
            let index = paths.len();
            let counts = counts(described);
            if !is_by_name || described.is_attribute {
                paths[parent].children.push(index);
                paths[parent].is_open |= described.name == "*";
            }
            paths.push(Path {
                parent,
                children: Vec::new(),
                counts,
                is_attribute: described.is_attribute,
                is_json: paths[parent].is_json || counts.arrays + counts.objects > 0,
                repeats: described.max_per_parent > 1,
                sorts_differently: described.range.as_ref().is_some_and(sorts_differently),
                has_numeric_strings: has_numeric_strings(described),
                has_mixed_offsets: described.has_mixed_offsets,
                is_by_name,
                namesake: is_by_name.then_some(index),
                is_open: described.is_truncated,
                local: described.name.clone(),
                uri: described.namespace.clone(),
            });
            open.push(index);
        }
    }

    fn add_names(&mut self, names: &Description) {
        let first = self.paths.len();
        self.add_tree(names, true);
        let elements = || names.paths.iter().zip(first..).filter(|(name, _)| !name.is_attribute);
        let by_step = BTreeMap::from_iter(elements().map(|(name, index)| (name.path.trim_start_matches('/'), index)));
        for (name, index) in elements() {
            for (child, _) in &name.children {
                self.paths[index].children.extend(by_step.get(child.as_str()));
                self.paths[index].is_open |= child == "*";
            }
        }
        let by_name = BTreeMap::from_iter(elements().map(|(name, index)| ((&*name.name, &*name.namespace), index)));
        for index in DOCUMENT + 1..first {
            let path = &mut self.paths[index];
            path.namesake =
                by_name.get(&(path.local.as_str(), path.uri.as_str())).copied().filter(|_| !path.is_attribute);
            if let Some(namesake) = path.namesake.filter(|_| path.is_json) {
                self.paths[namesake].is_json = true;
            }
        }
        let Path { children, is_open, .. } = &self.paths[DOCUMENT];
        let children = children.iter().filter_map(|root| self.paths[*root].namesake).collect();
        let (is_open, namesake) = (*is_open, Some(self.paths.len()));
        self.paths.push(Path { children, is_open, is_by_name: true, namesake, ..Path::default() });
        self.paths[DOCUMENT].namesake = namesake;
    }

    pub(super) fn bytes(&self) -> usize {
        let bytes =
            |path: &Path| size_of::<Path>() + size_of_val(&path.children[..]) + path.local.len() + path.uri.len();
        self.paths.iter().map(bytes).sum()
    }

    /// Searches the tree if that has everything, and otherwise the names. A result never has both, which would count nodes twice.
    fn search(&self, from: &[usize], search: impl Fn(&[usize]) -> Option<Vec<usize>>) -> Option<Vec<usize>> {
        let in_tree = from.iter().all(|path| !self.paths[*path].is_by_name).then(|| search(from)).flatten();
        in_tree.or_else(|| {
            let elements = from.iter().map(|path| &self.paths[*path]).filter(|path| !path.is_attribute);
            search(&elements.map(|path| path.namesake).collect::<Option<Vec<_>>>()?)
        })
    }

    fn listed_children(&self, of: &[usize]) -> Option<Vec<usize>> {
        let mut seen = BTreeSet::new();
        let children = of.iter().flat_map(|path| &self.paths[*path].children).copied();
        of.iter().all(|path| !self.paths[*path].is_open).then(|| children.filter(|child| seen.insert(*child)).collect())
    }

    /// Child elements and attributes. `None`: some are not listed.
    pub(super) fn children(&self, of: &[usize]) -> Option<Vec<usize>> {
        self.search(of, |of| self.listed_children(of))
    }

    /// The same at any depth, the nearest first.
    pub(super) fn descendants(&self, of: &[usize]) -> Option<Vec<usize>> {
        self.search(of, |of| {
            let mut seen = BTreeSet::new();
            let mut found = Vec::new();
            let mut level = self.listed_children(of)?;
            while !level.is_empty() {
                level.retain(|path| seen.insert(*path));
                found.extend(&level);
                level = self.listed_children(&level)?;
            }
            Some(found)
        })
    }

    /// The paths that an axis can reach, and attributes beside its elements. `None`: they are not known.
    pub(super) fn axis(&self, axis: Axis, from: &[usize]) -> Option<Vec<usize>> {
        let parents = || {
            let inner = from.iter().filter(|path| **path != DOCUMENT);
            let parents =
                inner.map(|path| Some(&self.paths[*path]).filter(|path| !path.is_by_name).map(|path| path.parent));
            parents.collect::<Option<BTreeSet<_>>>().map(Vec::from_iter)
        };
        match axis {
            Axis::Child | Axis::Attribute => self.children(from),
            Axis::Descendant => self.descendants(from),
            Axis::DescendantOrSelf => {
                let elements = self.descendants(from)?.into_iter().filter(|path| !self.paths[*path].is_attribute);
                Some(Vec::from_iter(BTreeSet::from_iter(elements.chain(from.iter().copied()))))
            }
            Axis::Parent => parents(),
            Axis::FollowingSibling | Axis::PrecedingSibling => self.children(&parents()?),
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
        while to != DOCUMENT && (steps.is_empty() || !starts.contains(&to)) {
            let Path { local, uri, is_attribute, is_by_name, parent, .. } = &self.paths[to];
            let is_descendant = *is_by_name && !is_attribute;
            let axis = if is_descendant {
                "descendant::"
            } else if *is_attribute {
                "@"
            } else {
                ""
            };
            steps.push(format!("{axis}{}{local}", if uri.is_empty() { "" } else { "*:" }));
            to = if is_descendant { DOCUMENT } else { *parent };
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
