//! The values that a document has in value directories.
//!
//! A directory has only the values that its definition names: not the text children or the other namespaces that a local index
//! adds. A missing value, a JSON null and a nilled element claim nothing, and a JSON array claims its items.
//!
//! A query's conditions are about whole documents, so every combination of values has a claim by which a lookup finds the
//! document. In a unique index, only those are *exclusive* that [belong together](super::pairing) and are nearest to the root.

use crate::indexing::identity::{ANY_INDEX, Identity, Unfit, combinations, key_of};
use crate::indexing::migrations::outdated_identity;
use crate::indexing::pairing::{Place, Places, pair};
use crate::limits::{INDEXED_VALUES_MAX, PAIRED_NODES_MAX, SHOWN_VALUE_CHARS_MAX};
use phoenixmldb_store::posting::{Claim, ClaimSource, ClaimedValue};
use phoenixmldb_types::limits::INDEX_PATHS_MAX;
use phoenixmldb_types::{DeclaredIndex, IndexDefinition, IndexPath, IndexScope, IndexType, ValueDirectory};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json_values::JsonValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The depth of the attributes and child elements of the root element.
const BELOW_ROOT: usize = 2;

/// An ordinary index for each path of a directory. They are never stored.
pub(super) fn part_indexes(directory: &ValueDirectory) -> impl Iterator<Item = DeclaredIndex> + use<> {
    let format = directory.format;
    let index = move |part| DeclaredIndex { format, ..DeclaredIndex::new(part, ANY_INDEX, 0) };
    directory.definition.directory_parts().into_iter().map(index)
}

/// Whether a document can have few exclusive combinations, but too many others. It then has a *wildcard* in the default bucket
/// in place of those, and the combinations of the nodes below its root element.
pub(super) fn may_have_wildcards(definition: &IndexDefinition) -> bool {
    let parts = || definition.leading().iter().chain([definition]);
    let branches = parts().filter_map(|part| match part.paths() {
        [IndexPath::Nodes { is_rooted: true, parents, node }] => Some(&parents.get(1).unwrap_or(&node.name).local),
        _ => None,
    });
    // Paths that part at the root element pair every value with every other.
    definition.scope() == IndexScope::Unique
        && definition.is_compound()
        && BTreeSet::from_iter(branches).len() < parts().count()
}

/// How a node matches one part of a definition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Match {
    /// A bit for each of its paths that the node is at. Without any, the value only serves lookups.
    pub(super) paths: u16,
    /// 1 for the root element. The items of a JSON array have the depth of the array.
    pub(super) depth: usize,
}

impl Match {
    fn paths(self) -> impl Iterator<Item = usize> {
        (0..INDEX_PATHS_MAX).filter(move |path| (self.paths >> path) & 1 == 1)
    }
}

/// The value of an element or attribute.
#[derive(Clone, Copy, Default)]
pub(super) struct NodeValue<'a> {
    pub(super) text: &'a str,
    pub(super) json: Option<JsonValue>,
    /// The digest of a JSON object, or of an element that consists of elements.
    pub(super) structure: Option<[u8; 32]>,
    pub(super) is_nilled: bool,
}

/// How a violation shows a value. The joined text of a structure would mislead.
#[derive(Clone, Copy)]
enum Shown<'a> {
    Text(&'a str),
    Structure(&'static str),
}

impl Shown<'_> {
    fn in_message(self) -> String {
        match self {
            Self::Structure(description) => description.to_owned(),
            Self::Text(text) => {
                let end = text.char_indices().nth(SHOWN_VALUE_CHARS_MAX).map_or(text.len(), |(end, _)| end);
                format!("{:?}{}", &text[..end], if end < text.len() { "…" } else { "" })
            }
        }
    }
}

#[derive(Default)]
struct Occurrences {
    /// The value as a violation shows it. Empty unless the index is unique.
    shown: String,
    nodes: Vec<(Match, Place)>,
}

/// The values of one document at one part of a definition.
pub(super) struct PartValues {
    value_type: IndexType,
    is_unique: bool,
    is_compound: bool,
    is_outdated: bool,
    constrains_every_depth: bool,
    values: BTreeMap<Identity, Occurrences>,
    /// For each path, the least depth of its nodes, with or without a value.
    least_depths: [usize; INDEX_PATHS_MAX],
    node_count: usize,
    fault: Option<ClaimedValue>,
}

impl PartValues {
    pub(super) fn new(directory: &ValueDirectory, part: &IndexDefinition) -> Self {
        Self {
            value_type: part.value_type(),
            is_unique: directory.is_unique(),
            is_compound: directory.definition.is_compound(),
            is_outdated: !directory.is_current(),
            constrains_every_depth: part.constrains_every_depth(),
            values: BTreeMap::new(),
            least_depths: [usize::MAX; INDEX_PATHS_MAX],
            node_count: 0,
            fault: None,
        }
    }

    /// Returns the values of the document, and is then ready for the next one.
    pub(super) fn take(&mut self) -> Self {
        let least_depths = [usize::MAX; INDEX_PATHS_MAX];
        let empty = Self { values: BTreeMap::new(), least_depths, node_count: 0, fault: None, ..*self };
        std::mem::replace(self, empty)
    }

    /// Whether it needs the digests of XML elements.
    pub(super) fn compares_structures(&self) -> bool {
        self.is_unique && !self.is_outdated && self.value_type == IndexType::String
    }

    /// `is_item`: the node matches only as an item of an array.
    pub(super) fn add(&mut self, node: NodeValue<'_>, at: Match, is_item: bool, locate: &mut dyn FnMut() -> Place) {
        let NodeValue { text, json, .. } = node;
        at.paths().for_each(|path| self.least_depths[path] = self.least_depths[path].min(at.depth));
        let shown = match (json, node.structure) {
            (Some(JsonValue::Object), _) => Shown::Structure("an equal object"),
            (None, Some(_)) if self.compares_structures() => Shown::Structure("an element with equal children"),
            _ => Shown::Text(text),
        };
        let for_lookups = Match { paths: 0, ..at };
        let if_fit = |identity: Result<Option<Identity>, Unfit>| identity.or(Ok(None));
        match (json, node.structure) {
            (Some(JsonValue::Null), _) => {}
            _ if self.is_outdated => {
                self.insert(outdated_identity(self.value_type, text, json, is_item), shown, at, locate)
            }
            (Some(JsonValue::Array), _) => {}
            (Some(JsonValue::Object), digest) => {
                let digest = digest.filter(|_| self.value_type == IndexType::String).ok_or(Unfit);
                self.insert(digest.map(|digest| Some(Identity::of_structure(digest))), shown, at, locate);
            }
            _ if node.is_nilled && text.is_empty() => {}
            _ if node.is_nilled && text.trim_ascii().is_empty() => {
                self.insert(if_fit(Identity::of(self.value_type, text)), shown, for_lookups, locate);
            }
            (_, Some(digest)) if self.compares_structures() => {
                self.insert(Ok(Some(Identity::of_structure(digest))), shown, at, locate);
                self.insert(Identity::of(self.value_type, text), Shown::Text(text), for_lookups, locate);
            }
            (Some(JsonValue::Number), _) if json_number::is_respelled(text) => {
                self.insert(Identity::of(self.value_type, &json_number::canonical(&text.into())), shown, at, locate);
            }
            _ => self.insert(Identity::of(self.value_type, text), shown, at, locate),
        }
    }

    fn insert(
        &mut self,
        identity: Result<Option<Identity>, Unfit>,
        value: Shown<'_>,
        at: Match,
        locate: &mut dyn FnMut() -> Place,
    ) {
        let identity = match identity {
            Ok(Some(identity)) if self.fault.is_none() => identity,
            Ok(_) => return,
            Err(Unfit) => return self.fail(ClaimedValue::Unfit),
        };
        let Occurrences { shown, nodes } = self.values.entry(identity).or_default();
        if self.is_unique && nodes.is_empty() {
            *shown = value.in_message();
        }
        // Only pairing needs every node.
        if self.is_unique && (self.is_compound || nodes.iter().all(|(known, _)| *known != at)) {
            nodes.push((at, locate()));
            self.node_count += 1;
        }
        if self.values.len() > INDEXED_VALUES_MAX || self.node_count > PAIRED_NODES_MAX {
            self.fail(ClaimedValue::TooMany);
        }
    }

    pub(super) fn fail(&mut self, fault: ClaimedValue) {
        self.values.clear();
        self.fault = Some(fault);
    }

    /// The values that have constrained nodes, each with the places of those.
    fn constrained(&self) -> Vec<Constrained<'_>> {
        let is_anywhere = self.constrains_every_depth || self.is_outdated;
        let is_constrained = |at: Match| at.paths().any(|path| is_anywhere || self.least_depths[path] == at.depth);
        let values = self.values.iter().map(|(identity, Occurrences { shown, nodes })| {
            let places = nodes.iter().filter(|(at, _)| is_constrained(*at)).map(|(_, place)| *place).collect();
            Constrained { identity, shown, places }
        });
        values.filter(|value| !value.places.is_empty()).collect()
    }

    fn identities(&self, is_wanted: impl Fn(&Occurrences) -> bool) -> Vec<&Identity> {
        self.values.iter().filter(|(_, value)| is_wanted(value)).map(|(identity, _)| identity).collect()
    }
}

struct Constrained<'a> {
    identity: &'a Identity,
    shown: &'a str,
    /// Never empty: the first one is the place that a violation names.
    places: Vec<Place>,
}

/// The claims of a document in a directory, or one for the reason why the document does not fit.
pub(super) fn claims(directory: &ValueDirectory, parts: &[PartValues], places: &Places) -> Vec<Claim> {
    let fault = parts.iter().find_map(|part| part.fault.clone());
    let found = if fault.is_some() { None } else { known_claims(directory, parts, places) };
    let failed = |value| vec![Claim { directory: directory.number, value, source: None }];
    found.unwrap_or_else(|| failed(fault.unwrap_or(ClaimedValue::TooMany)))
}

/// `None`: there are too many.
fn known_claims(directory: &ValueDirectory, parts: &[PartValues], places: &Places) -> Option<Vec<Claim>> {
    let claim = |key, source| Claim { directory: directory.number, value: ClaimedValue::Known(key), source };
    let constrained = Vec::from_iter(parts.iter().map(PartValues::constrained));
    let mut claims = Vec::new();
    let mut buckets = BTreeSet::new();
    for values in exclusive(directory, &constrained, places)? {
        let key = key_of(values.iter().map(|value| value.identity), true);
        let path = listed(values.iter().map(|value| places.path(value.places[0])).collect());
        let value = listed(values.iter().map(|value| value.shown.to_owned()).collect());
        buckets.insert(key.bucket);
        claims.push(claim(key, Some(Arc::new(ClaimSource { path, value }))));
    }
    let all = Vec::from_iter(parts.iter().map(|part| part.identities(|_| true)));
    if all.iter().all(|values| values.len() == 1) && !claims.is_empty() {
        return Some(claims);
    }
    let looked_up = combinations(&all, INDEXED_VALUES_MAX).or_else(|| {
        let is_below_root = |value: &Occurrences| value.nodes.iter().any(|(at, _)| at.depth == BELOW_ROOT);
        let below_root = Vec::from_iter(parts.iter().map(|part| part.identities(is_below_root)));
        let mut with_wildcard = combinations(&below_root, INDEXED_VALUES_MAX)?;
        with_wildcard.push(Vec::new());
        (directory.is_current() && may_have_wildcards(&directory.definition)).then_some(with_wildcard)
    })?;
    let keys = looked_up.into_iter().map(|values| key_of(values, false));
    claims.extend(keys.filter(|key| buckets.insert(key.bucket)).map(|key| claim(key, None)));
    Some(claims)
}

/// The combinations that no other document may have. `None`: there are too many.
fn exclusive<'a, 'v>(
    directory: &ValueDirectory,
    parts: &'a [Vec<Constrained<'v>>],
    places: &Places,
) -> Option<Vec<Vec<&'a Constrained<'v>>>> {
    if parts.len() == 1 || !directory.is_current() {
        return combinations(&Vec::from_iter(parts.iter().map(Vec::from_iter)), INDEXED_VALUES_MAX);
    }
    let nodes = parts.iter().enumerate().flat_map(|(path, values)| {
        let numbered = values.iter().enumerate();
        numbered.flat_map(move |(number, value)| value.places.iter().map(move |place| (path, number, *place)))
    });
    let paired = pair(places, parts.len(), nodes).filter(|paired| paired.len() <= INDEXED_VALUES_MAX)?;
    paired
        .iter()
        .map(|numbers| parts.iter().zip(numbers).map(|(values, at)| values.get(usize::from((*at)?))).collect())
        .collect()
}

fn listed(mut items: Vec<String>) -> String {
    if items.len() == 1 { items.remove(0) } else { format!("({})", items.join(", ")) }
}

#[cfg(test)]
#[path = "claims_test.rs"]
mod tests;
