//! Shows the hints of the server: about a query, and about indexes whose paths no document has.

use crate::output::{Out, one_line};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{IndexInfo, QueryHint, QueryOptions};
use phoenixmldb_types::{IndexDefinition, IndexPath, IndexScope, KeyName};

pub(crate) fn tell_hints(out: &Out, hints: &[QueryHint]) {
    for hint in hints {
        tell(out, &format!("{}:{}: {}", hint.line, hint.column, hint.message), &hint.help);
    }
}

fn tell(out: &Out, warning: &str, help: &str) {
    out.note(&format!("warning: {}\n  help: {}", one_line(warning), one_line(help)));
}

/// The steps that select what an index contains.
fn steps(path: &IndexPath) -> Option<String> {
    let IndexPath::Nodes { is_rooted, parents, node } = path else { return None };
    let test = |name: &KeyName| match name.uri.as_str() {
        _ if name.is_any_root() => "*".to_owned(),
        "" => format!("*:{}", name.local),
        _ => name.to_string().replace('&', "&amp;"),
    };
    let last = format!("{}{}", if node.is_attribute { "@" } else { "" }, test(&node.name));
    let all = Vec::from_iter(parents.iter().map(test).chain([last]));
    Some(format!("{}{}", if *is_rooted { "/" } else { "//" }, all.join("/")))
}

/// Warns about the paths of indexes that match nothing. An empty container gets no warning, and neither does a caller who may
/// not query it.
pub(crate) async fn tell_empty_indexes(out: &Out, client: &Client, container: &str, indexes: &[IndexInfo]) {
    if out.is_quiet() {
        return;
    }
    let mut subjects = Vec::new();
    let mut query = "if (false()) then (()".to_owned();
    for index in indexes.iter().filter(|index| !index.automatic) {
        let Ok(definition) = IndexDefinition::parse(IndexScope::split_off(&index.definition).0) else { continue };
        for path in definition.paths() {
            let Some(steps) = steps(path) else { continue };
            query.extend(["\n, collection()", &steps]);
            let part = if definition.paths().len() > 1 { format!(" for {path}") } else { String::new() };
            subjects.push(format!("index {} has no entries{part}", index.name));
        }
    }
    if subjects.is_empty() {
        return;
    }
    // Hints cover the branches that do not run, so the query itself reads nothing.
    query.push_str(") else ()");
    let options = QueryOptions { default_container: container.to_owned(), hints: true, ..QueryOptions::default() };
    let Ok(result) = client.query_with(&query, Vec::new(), options).await else { return };
    for hint in &result.summary.hints {
        // The first path is on the second line.
        let Some(subject) = (hint.line as usize).checked_sub(2).and_then(|place| subjects.get(place)) else { continue };
        let help = if hint.code == "NO_MATCH" { hint.help.replace("*:", "") } else { "omit the namespace".to_owned() };
        tell(out, &format!("{subject}, because {}", hint.message), &help);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_of_an_index_matches_in_any_namespace_unless_it_has_one() {
        let steps_of = |text| steps(&IndexPath::parse(text).unwrap());
        assert_eq!(steps_of("item/@sku").unwrap(), "//*:item/@*:sku");
        assert_eq!(steps_of("/Q{urn:a?b&c}order").unwrap(), "/Q{urn:a?b&amp;c}order");
        assert_eq!(steps_of("/*/id").unwrap(), "/*/*:id");
        assert_eq!(steps_of("metadata(status)"), None);
    }
}
