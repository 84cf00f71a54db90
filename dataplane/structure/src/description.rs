//! The list of paths that users see.

use crate::frequent::Ranking;
use crate::limits::PATH_BYTES_MAX;
use crate::order::{Sibling, in_document_order};
use crate::paths::{Annex, Path};
use crate::prefixes::Prefixes;
use crate::summary::Structure;
use crate::values::{ValueRange, Values};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Description {
    pub documents: u64,
    /// The namespaces of the prefixes in the paths.
    pub namespaces: BTreeMap<String, String>,
    /// Each is followed by its attributes and then by its child elements, in document order.
    pub paths: Vec<PathDescription>,
}

#[derive(Clone, PartialEq, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct PathDescription {
    pub path: String,
    /// The local name, or `*`.
    pub name: String,
    pub namespace: String,
    pub is_attribute: bool,
    /// 1 for a root element.
    pub depth: u32,
    pub count: u64,
    /// Only by name: the nodes of some omitted paths are missing from all figures.
    pub has_estimated_count: bool,
    pub documents: u64,
    /// `documents` is an upper bound: a document may have been counted for several of the names in a wildcard above.
    pub has_estimated_documents: bool,
    pub min_per_parent: u64,
    pub max_per_parent: u64,
    pub types: Vec<(&'static str, u64)>,
    pub long_values: u64,
    pub values: Ranking,
    pub range: Option<ValueRange>,
    /// The local names that a wildcard stands for.
    pub names: Option<Ranking>,
    /// Paths below this one are omitted.
    pub is_truncated: bool,
    /// Its times have several offsets from UTC, so their order as text is not that of their instants.
    pub has_mixed_offsets: bool,
    /// Only by name: how many of the nodes have a parent of each name, the most frequent first.
    pub parents: Vec<(String, u64)>,
    /// Only by name: the number of child elements of each name, in document order.
    pub children: Vec<(String, u64)>,
}

impl PathDescription {
    /// What follows from the name and the values alone.
    pub(crate) fn of_values(local: &str, uri: &str, values: &Values, annex: &Annex) -> Self {
        Self {
            name: if local.is_empty() { "*" } else { local }.to_owned(),
            namespace: uri.to_owned(),
            count: values.count(),
            types: values.types(),
            long_values: values.long,
            values: values.ranking(),
            range: values.range(),
            has_mixed_offsets: annex.offsets.is_some_and(|(least, most)| least != most),
            ..Self::default()
        }
    }
}

impl Description {
    /// Removes the ancestors of the elements that are `steps` deep, and the attributes of these ancestors.
    pub fn remove_above(&mut self, steps: usize) {
        self.paths.retain(|path| path.depth as usize >= steps + usize::from(path.is_attribute));
    }
}

struct Lister<'a> {
    prefixes: Prefixes<'a>,
    paths: Vec<PathDescription>,
}

impl Lister<'_> {
    /// Lists the paths below one that `above` describes. Returns whether it has omitted a child.
    fn list(&mut self, parent: &Path, above: &PathDescription) -> bool {
        let mut has_omitted = false;
        for (family, is_attribute) in [(&parent.attributes, true), (&parent.elements, false)] {
            has_omitted |= family.paths.is_empty() && family.any.parents > 0;
            let children = in_document_order(family.paths.iter().map(|child| Sibling {
                item: child,
                local: &child.local,
                uri: &child.uri,
                parents: child.repetition.parents,
                predecessors: &child.annex.predecessors,
            }));
            for child in children {
                let step = self.prefixes.step(&child.local, &child.uri, &child.prefix, is_attribute);
                let path = format!("{}/{step}", above.path);
                if path.len() > PATH_BYTES_MAX {
                    has_omitted = true;
                    continue;
                }
                let repetition = family.repetition_of(child);
                let described = PathDescription {
                    path,
                    is_attribute,
                    depth: above.depth + 1,
                    documents: repetition.documents.min(above.documents),
                    has_estimated_documents: above.has_estimated_documents || above.names.is_some(),
                    min_per_parent: if repetition.parents < above.count { 0 } else { repetition.least },
                    max_per_parent: repetition.most,
                    names: family.names.as_ref().map(|names| names.ranking(child.values.count())),
                    ..PathDescription::of_values(&child.local, &child.uri, &child.values, &child.annex)
                };
                let place = self.paths.len();
                self.paths.push(PathDescription::default());
                let is_truncated = self.list(child, &described);
                self.paths[place] = PathDescription { is_truncated, ..described };
            }
        }
        has_omitted
    }
}

impl Structure {
    /// `namespaces` are the defaults of the container, by prefix.
    #[must_use]
    pub fn describe(&self, namespaces: &BTreeMap<String, String>) -> Description {
        let documents = self.root.values.count();
        let mut lister = Lister { prefixes: Prefixes::new(namespaces), paths: Vec::new() };
        lister.list(&self.root, &PathDescription { count: documents, documents, ..PathDescription::default() });
        Description { documents, namespaces: lister.prefixes.used, paths: lister.paths }
    }
}
