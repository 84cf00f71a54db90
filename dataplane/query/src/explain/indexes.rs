//! Says by which indexes the shards choose documents for a query, and why not by others, for `explain`.
//!
//! ```text
//!  total: uses index total
//!  day as date: no index; create one with phoenixmldb-cluster index create orders '/order/day as date'
//!  @status: cannot use index @status, which is being built; uses values cached by earlier queries
//!  order by @placed: uses index @placed
//! ```

use crate::explain::choice::Choice;
use phoenixmldb_protocol::indexing::compound::CompoundLookup;
use phoenixmldb_protocol::indexing::order::{has_values, ordering_index, why_no_index, why_not};
use phoenixmldb_protocol::indexing::values::indexed_conditions;
use phoenixmldb_protocol::indexing::vectors::vector_indexes;
use phoenixmldb_types::migrations::OUTDATED;
use phoenixmldb_types::{DeclaredIndex, IndexDefinition, KeyName, MapContainer, shell, with_prefixes};
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xquery::distribute::FragmentPlan;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::nearest::Nearest;
use phoenixmldb_xquery::distribute::typed_values::ComparedAs;
use phoenixmldb_xquery::distribute::value_order::ValueOrder;
use std::collections::BTreeSet;
use std::slice::from_ref;

const BY_COLUMNS: &str = "uses columns";

/// One line for each condition of a fragment, and one for the order of its values.
pub(crate) fn describe_indexes(
    container: &MapContainer,
    plan: &FragmentPlan,
    conditions: &[Condition],
    choice: Choice<'_>,
) -> Vec<String> {
    if plan.without_indexes {
        return vec!["no index used: indexes are disabled by a pragma comment in the query".to_owned()];
    }
    let best = |indexes: &[DeclaredIndex]| CompoundLookup::best(indexes, conditions, plan.value_order.as_ref());
    let compound = best(&container.usable_indexes(true));
    // It differs while an index is outdated or being built.
    let future = best(&container.all_indexes());
    let uses = |lookup: &CompoundLookup, nodes: &Condition| {
        format!("{}: {}", definition(nodes), with_index(&lookup.index, choice))
    };
    let mut lines = BTreeSet::from_iter(conditions.iter().enumerate().map(|(position, condition)| match &compound {
        Some(lookup) if lookup.answered.contains(&position) => uses(lookup, condition),
        Some(_) | None => {
            describe(container, condition, future.as_ref().filter(|lookup| lookup.answered.contains(&position)), choice)
        }
    }));
    lines.extend(plan.value_order.iter().map(|order| match &compound {
        Some(lookup) if lookup.ordered_group.is_some() => format!("order by {}", uses(lookup, &order.nodes)),
        Some(_) | None => {
            describe_order(container, order, future.as_ref().filter(|it| it.ordered_group.is_some()), choice)
        }
    }));
    lines.extend(plan.nearest.iter().map(|nearest| describe_nearest(container, nearest)));
    if lines.is_empty() && plan.suggestions.is_none() && !container.all_indexes().is_empty() {
        return vec!["no index used: the query has no indexable predicate; see docs/develop/indexes.md".to_owned()];
    }
    lines.into_iter().collect()
}

fn describe_nearest(container: &MapContainer, nearest: &Nearest) -> String {
    let path = definition(&nearest.fields);
    let (usable, all) = (container.usable_indexes(true), container.all_indexes());
    let how = match (vector_indexes(&usable, nearest).next(), vector_indexes(&all, nearest).next()) {
        (Some(index), _) => format!("uses index {}", index.definition.name()),
        (None, Some(index)) => why_unfinished(container, index),
        (None, None) => without_index(container, &format!("{path} as vector(DIMENSIONS)")),
    };
    format!("order by {path} as vector: {how}")
}

fn describe_order(
    container: &MapContainer,
    order: &ValueOrder,
    future: Option<&CompoundLookup>,
    choice: Choice<'_>,
) -> String {
    let definition = definition(&order.nodes);
    let how = match (ordering_index(&container.usable_indexes(true), order), why_no_index(order)) {
        (Some(index), _) => with_index(index, choice),
        (None, Some(why)) => format!("cannot use an index: {why}"),
        (None, None) if let Some(future) = future => why_unfinished(container, &future.index),
        (None, None) if let Some(index) = ordering_index(&container.all_indexes(), order) => {
            why_unfinished(container, index)
        }
        (None, None) => {
            let indexes = container.all_indexes();
            let mut related = indexes.iter().filter(|index| has_values(index, order));
            let unfit = related.find_map(|index| Some((index.definition.name(), why_not(index, order)?)));
            // Only a path that names the parent finds the owners without a value.
            let owner = order.owner.as_ref().filter(|_| order.missing_is_first);
            let wanted = format!("{}{definition}", owner.map(|owner| format!("{owner}/")).unwrap_or_default());
            match unfit {
                Some((name, why)) => format!("cannot use index {name}: {why}"),
                None if !choice.gains_from_order() => BY_COLUMNS.to_owned(),
                None => without_index(container, &wanted),
            }
        }
    };
    format!("order by {definition}: {how}")
}

/// The definition, with a name of its own if another index has its default name.
fn with_free_name(container: &MapContainer, definition: &str) -> String {
    let indexes = container.declared_indexes();
    let is_taken = |name: &str| indexes.iter().any(|index| index.definition.name() == name);
    let Some(parsed) = IndexDefinition::parse(definition).ok().filter(|parsed| is_taken(parsed.name())) else {
        return definition.to_owned();
    };
    let stem = parsed.name().replace(|c: char| !c.is_ascii_alphanumeric(), "");
    let name = (2..).map(|number| format!("{stem}{number}")).find(|name| !is_taken(name)).unwrap_or_default();
    format!("{name}: {definition}")
}

fn with_index(index: &DeclaredIndex, choice: Choice<'_>) -> String {
    let name = index.definition.name();
    if choice.prefers_columns() {
        format!("{BY_COLUMNS}, which cost less here than index {name}")
    } else {
        format!("uses index {name}")
    }
}

fn without_index(container: &MapContainer, definition: &str) -> String {
    let definition = with_prefixes(&with_free_name(container, definition), &container.rules.namespaces);
    format!(
        "no index; create one with phoenixmldb-cluster index create {}",
        shell::operands([container.name.as_str(), &definition])
    )
}

fn why_unfinished(container: &MapContainer, index: &DeclaredIndex) -> String {
    let name = index.definition.name();
    if container.is_build_canceled(index) {
        let rebuild = format!("phoenixmldb-cluster index rebuild {}", container.name);
        format!("cannot use index {name}, whose build was canceled; {rebuild}")
    } else if index.since <= container.index_changes.built {
        format!("cannot use index {name}, which is {OUTDATED}")
    } else {
        format!("cannot use index {name}, which is being built")
    }
}

fn describe(
    container: &MapContainer,
    condition: &Condition,
    future: Option<&CompoundLookup>,
    choice: Choice<'_>,
) -> String {
    let answers = |index: &&DeclaredIndex| !indexed_conditions(from_ref(*index), from_ref(condition)).is_empty();
    let definition = definition(condition);
    let is_cached = choice.uses_cached_values() && (condition.is_untyped_node() || !condition.is_indexable());
    let learned = if is_cached { "; uses values cached by earlier queries" } else { "" };
    if !condition.is_indexable() {
        return format!("{definition}: cannot use an index{learned}");
    }
    if let Some(index) = container.usable_indexes(true).iter().find(answers) {
        return format!("{definition}: {}", with_index(index, choice));
    }
    let unfinished = container.all_indexes();
    let why = match unfinished.iter().find(answers).or(future.map(|lookup| &lookup.index)) {
        Some(index) => why_unfinished(container, index),
        None if !choice.gains_from_lookup() => BY_COLUMNS.to_owned(),
        None => without_index(container, &suggested_definition(condition, spelled)),
    };
    format!("{definition}: {why}{learned}")
}

pub(crate) fn spelled(name: &QName) -> String {
    KeyName { uri: name.uri.to_string(), local: name.local.to_string() }.to_string()
}

/// The definition of an index that has only the nodes of a condition, as far as the query names their ancestors. Their name alone
/// may also occur elsewhere, with another meaning. A text index is better shared by all searches.
pub(crate) fn suggested_definition(condition: &Condition, spell: impl Fn(&QName) -> String) -> String {
    let step = |(depth, test): (usize, &NameTest)| match test {
        NameTest::Name(name) => Some(format!("/{}", spell(name))),
        NameTest::Any | NameTest::Namespace(_) | NameTest::Local(_) => (depth == 0).then(|| "/*".to_owned()),
    };
    let above = condition.route.as_deref().and_then(<[_]>::split_last).map(|(_, above)| above);
    let rooted = above.and_then(|above| above.iter().enumerate().map(step).collect::<Option<String>>());
    let relative = || condition.parents.iter().rev().map(|parent| format!("{}/", spell(parent))).collect();
    let parents = rooted.map_or_else(relative, |steps| format!("{steps}/"));
    let whole = definition_below(&parents, condition, &spell);
    let is_usable = !condition.compared_as.is_searched() && IndexDefinition::parse(&whole).is_ok();
    if is_usable { whole } else { definition_below("", condition, &spell) }
}

/// The shortest definition of an index that answers the condition.
fn definition(condition: &Condition) -> String {
    definition_below("", condition, spelled)
}

fn definition_below(parents: &str, condition: &Condition, spell: impl Fn(&QName) -> String) -> String {
    let name = &condition.name;
    let path = match (condition.is_metadata, condition.is_attribute) {
        (true, _) => format!("metadata({})", name.local),
        (false, true) => format!("{parents}@{}", spell(name)),
        (false, false) => format!("{parents}{}", spell(name)),
    };
    match condition.compared_as {
        ComparedAs::Untyped => path,
        ComparedAs::LowerCase => format!("lower-case({path})"),
        ComparedAs::Date => format!("{path} as date"),
        ComparedAs::DateTime => format!("{path} as dateTime"),
        ComparedAs::Boolean => format!("{path} as boolean"),
        ComparedAs::Id => "id()".to_owned(),
        ComparedAs::TextNodeWord(_) => format!("{path}//text()"),
        ComparedAs::Token if !condition.is_indexable() => format!("tokens of {path}"),
        ComparedAs::Word | ComparedAs::Token => format!("{path} as text"),
        ComparedAs::Stem(language) => format!("{path} as text in {}", language.code()),
    }
}
