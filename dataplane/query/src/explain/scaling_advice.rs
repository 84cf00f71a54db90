//! Names the option that would spare a query most of the shards that it asks.

use crate::coordinator::QueryCoordinator;
use crate::explain::indexes::{spelled, suggested_definition};
use crate::explain::spread_read::SpreadRead;
use crate::fragments::joins::joined_key;
use crate::limits::COMPACT_ADVICE_BYTES_MAX;
use phoenixmldb_protocol::indexing::directory_lookup::buckets;
use phoenixmldb_types::{IndexDefinition, IndexType, MapContainer, ValueDirectory, shell, with_prefixes};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::BTreeSet;

/// The path of a condition, as far as the query's `shape` shows it. A hidden namespace becomes any namespace.
fn shown_path(condition: &Condition, shape: Option<&str>) -> Option<String> {
    let is_shown = |text: &str| shape.is_none_or(|shape| shape.contains(text));
    let spell =
        |name: &QName| if is_shown(&format!("Q{{{}}}", name.uri)) { spelled(name) } else { name.local.to_string() };
    let path = suggested_definition(condition, spell);
    let named = condition.route.iter().flatten().filter_map(|test| match test {
        NameTest::Name(name) => Some(name),
        NameTest::Any | NameTest::Namespace(_) | NameTest::Local(_) => None,
    });
    named.chain(&condition.parents).chain([&condition.name]).all(|name| is_shown(&name.local)).then_some(path)
}

/// The definition of a global index that would serve a condition.
fn global_index(container: &MapContainer, condition: &Condition, shape: Option<&str>) -> Option<IndexDefinition> {
    let declared = container.declared_indexes().into_iter().map(|index| index.definition);
    let new = shown_path(condition, shape).map(|path| [path.clone(), format!("{path} as number")]);
    declared.chain(new.iter().flatten().filter_map(|text| IndexDefinition::parse(text).ok())).find(|definition| {
        let directory = ValueDirectory::new(definition.clone(), 0);
        let may_be_global = IndexDefinition::parse(&format!("{} global", definition.local())).is_ok();
        may_be_global
            && definition.value_type() != IndexType::Boolean
            && buckets(&directory, std::slice::from_ref(condition)).is_some_and(|found| found.len() <= 3)
    })
}

impl QueryCoordinator {
    /// `None` if the read has to ask all these shards, or an option that the container has does not help it. `is_frequent`: so many
    /// documents match that a global index would name most shards too.
    pub(crate) fn scaling_advice(&self, read: &SpreadRead, is_frequent: bool) -> Option<String> {
        self.advice(read, None, is_frequent)
    }

    /// Advice that is shown with the `shape` of a query, in place of its text, repeats no literal that the shape hides.
    pub(crate) fn advice_for_shape(&self, read: &SpreadRead, shape: Option<&str>) -> Option<String> {
        self.advice(read, shape, false)
    }

    fn advice(&self, read: &SpreadRead, shape: Option<&str>, is_frequent: bool) -> Option<String> {
        let map = self.router().map().ok()?;
        let container = map.containers.iter().find(|known| known.id == read.container)?;
        let name = &container.name;
        map.shards.overlapping(container.partitioner().range()).nth(2)?;
        let plan = read.request.fragment.as_ref().and_then(|fragment| self.fragment_plan(&fragment.text(Some(1))).ok());
        let conditions = plan.map(|plan| plan.conditions(&read.request.variables, read.current)).unwrap_or_default();
        let mut candidates = conditions.iter().filter_map(|condition| global_index(container, condition, shape));
        let shown = |stored: &str| with_prefixes(stored, &container.rules.namespaces);
        let word = |index: &IndexDefinition| shell::word(shown(&index.to_string()));
        if let Some(index) = candidates.next().filter(|_| !is_frequent) {
            // Nothing here tells which condition selects the fewest documents.
            let others = BTreeSet::from_iter(candidates.filter(|other| *other != index).map(|other| word(&other)));
            let or_else = if others.is_empty() {
                String::new()
            } else {
                format!(", or the same for {}", Vec::from_iter(others).join(" or "))
            };
            if container.directory_of(index.name()).is_some() {
                return None;
            }
            let is_declared = container.declared_indexes().iter().any(|known| known.definition.name() == index.name());
            let first = if is_declared {
                format!("index drop {name} {}, then ", shell::word(shown(index.name())))
            } else {
                String::new()
            };
            return Some(format!(
                "if few documents have each value, {first}index create {name} {} --global{or_else}",
                word(&index)
            ));
        }
        let is_apart = |other: &&MapContainer| {
            other.id != container.id
                && joined_key(&read.request, container, other) == Some(true)
                && !other.is_colocated_with(container)
        };
        if let Some(other) = map.containers.iter().find(is_apart) {
            return Some(format!("copy {} to a container that is created with --colocate-with {name}", other.name));
        }
        let is_small = self.extrapolated_bytes(container).is_some_and(|bytes| bytes <= COMPACT_ADVICE_BYTES_MAX);
        match &container.shard_key_path {
            Some(path) => {
                let path = shown(&path.to_string());
                (!conditions.is_empty()).then(|| format!("compare the shard key {path} of {name} with a string"))
            }
            None if is_small && !container.placement.is_compact => {
                Some(format!("if {name} stays small, copy it to a container that is created with --compact"))
            }
            None => None,
        }
    }
}
