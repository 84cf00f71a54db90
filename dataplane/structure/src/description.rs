//! The list of paths that users see.

use crate::frequent::Ranking;
use crate::limits::PATH_BYTES_MAX;
use crate::paths::{Path, Structure};
use crate::prefixes::Prefixes;
use crate::values::ValueRange;
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Description {
    pub documents: u64,
    /// The namespaces of the prefixes in the paths.
    pub namespaces: BTreeMap<String, String>,
    /// Each is followed by its attributes and then by its child elements, sorted by name.
    pub paths: Vec<PathDescription>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct PathDescription {
    pub path: String,
    /// The local name, or `*`.
    pub name: String,
    pub namespace: String,
    pub is_attribute: bool,
    /// 1 for a root element.
    pub depth: u32,
    pub count: u64,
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
            let mut children = Vec::from_iter(&family.paths);
            children.sort_by_key(|child| (&child.local, &child.uri));
            for child in children {
                let path = format!("{}/{}", above.path, self.prefixes.step(child, is_attribute));
                if path.len() > PATH_BYTES_MAX {
                    has_omitted = true;
                    continue;
                }
                let count = child.values.count();
                let repetition = if family.names.is_some() { family.any } else { child.repetition };
                let described = PathDescription {
                    path,
                    name: if family.names.is_some() { "*".to_owned() } else { child.local.clone() },
                    namespace: child.uri.clone(),
                    is_attribute,
                    depth: above.depth + 1,
                    count,
                    documents: repetition.documents.min(above.documents),
                    has_estimated_documents: above.has_estimated_documents || above.names.is_some(),
                    min_per_parent: if repetition.parents < above.count { 0 } else { repetition.least },
                    max_per_parent: repetition.most,
                    types: child.values.types(),
                    long_values: child.values.long,
                    values: child.values.ranking(),
                    range: child.values.range(),
                    names: family.names.as_ref().map(|names| names.ranking(count)),
                    is_truncated: false,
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
