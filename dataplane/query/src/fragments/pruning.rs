//! Restricts a read to the shards of a shard key: the one that the client has given, or those that a fragment asks for.

use crate::request::QueryRequest;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::name_test;
use phoenixmldb_types::MapContainer;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xdm::json_escapes::escaped;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::fragment::KeyPath;

/// The key that the client has given to restrict the query.
pub(crate) fn requested_key(request: &QueryRequest) -> Result<Option<String>, CoordinatorError> {
    match request.shard_key.as_deref() {
        Some("") => {
            let rule = "must not be empty; specify a shard key, or omit the option";
            Err(CoordinatorError::Field { field: "shard_key", rule: rule.to_owned() })
        }
        key => Ok(key.map(str::to_owned)),
    }
}

/// The shard key path of a container in the engine's type.
pub(crate) fn key_path(container: &MapContainer) -> Option<KeyPath> {
    let path = container.shard_key_path.as_ref()?;
    let steps = path.elements().iter().chain(path.attribute()).map(name_test).collect();
    Some(KeyPath { steps, is_attribute: path.attribute().is_some() })
}

/// The only shard keys that a document can have if it meets all conditions. A comparison with a number restricts
/// nothing, because several texts equal one number.
pub(crate) fn required_keys(path: &KeyPath, conditions: &[Condition]) -> Option<Vec<String>> {
    let is_on_key = |condition: &&Condition| {
        condition.is_untyped_node()
            && !(condition.is_text_node || condition.json.by_canonical_number)
            && condition.route.as_deref().is_some_and(|route| path.covers(route, condition.is_attribute))
    };
    let key = |range: &ValueRange| match range {
        ValueRange::Texts(Some(first), Some(last)) if first == last => match escaped(first) {
            None => Some(first.clone()),
            // Documents are placed by the stored form of a JSON string. If the key consists of several strings, it is
            // not known which of them have their backslashes escaped.
            stored => stored.filter(|_| !first.contains('\\')),
        },
        _ => None,
    };
    conditions
        .iter()
        .filter(is_on_key)
        .filter_map(|condition| condition.values.iter().map(key).collect())
        .min_by_key(Vec::len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::ShardKeyPath;
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xquery::distribute::{FragmentPlan, documents_variable};

    fn keys(path: &str, fragment: &str) -> Option<String> {
        let steps = ShardKeyPath::parse(path).unwrap().elements().iter().map(name_test).collect();
        let plan = FragmentPlan::analyze(&fragment.replace("$D", &format!("${}", documents_variable()))).unwrap();
        let keys = required_keys(&KeyPath { steps, is_attribute: false }, &plan.conditions(&[], Moment::DEFAULT));
        keys.map(|keys| keys.join(" "))
    }

    #[test]
    fn only_an_equality_with_texts_on_the_key_itself_prunes_shards() {
        for (fragment, expected) in [
            ("$D/order[customer = 'C1']/total", Some("C1")),
            ("for $o in $D/order where $o/customer eq 'C' || 1 return $o", Some("C1")),
            ("count($D/order[customer = ('C1', 'C2')])", Some("C1 C2")),
            ("$D//order[customer = 'C1']", None),
            ("$D/order[customer = 1]", None),
            ("$D/order[@customer = 'C1']", None),
            ("$D/order[line/customer = 'C1']", None),
            ("$D/order[customer/text() = 'C1']", None),
            ("$D/order[customer = 'C1' or total]", None),
            ("$D/order[customer >= 'C1']", None),
            ("$D/*[customer = 'C1']", None),
            ("$D/order[*:customer = 'C1']", None),
            ("$D[order/customer = 'C1' or */customer = 'C2']", None),
        ] {
            assert_eq!(keys("/order/customer", fragment).as_deref(), expected, "{fragment}");
        }
    }

    #[test]
    fn a_key_with_wildcards_prunes_shards_for_every_path_that_it_includes() {
        for (fragment, expected) in [
            ("$D/Q{urn:i}Invoice[Q{urn:a}Party/Q{urn:b}ID = 'C1']", Some("C1")),
            ("$D/*[Q{urn:a}Party/*:ID = 'C1']", Some("C1")),
            ("for $d in $D/(Invoice | CreditNote) where $d/Q{urn:a}Party/ID = 'C1' return $d", Some("C1")),
            ("$D/*:Invoice/Q{urn:a}Party[ID = 'C1']", Some("C1")),
            ("$D/*[*:Party/ID = 'C1']", None),
            ("$D/*[*/ID = 'C1']", None),
            ("$D//*[Q{urn:a}Party/ID = 'C1']", None),
            ("$D/*/*[Q{urn:a}Party/ID = 'C1']", None),
            ("$D/(* | */*)[Q{urn:a}Party/ID = 'C1']", None),
            ("$D[*/Q{urn:a}Party/ID = 'C1' or */*/Q{urn:a}Party/ID = 'C2']", None),
            ("$D/*[Q{urn:a}Party/@ID = 'C1']", None),
        ] {
            assert_eq!(keys("/*/Q{urn:a}Party/*:ID", fragment).as_deref(), expected, "{fragment}");
        }
    }
}
