//! Restricts a read to the shards of a shard key: the one that the client has given, or those that a fragment asks for.

use crate::query::request::QueryRequest;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{KeyName, MapContainer};
use phoenixmldb_xdm::json_escapes::escaped;
use phoenixmldb_xdm::{QName, ValueRange};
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
    let name = |name: &KeyName| QName::new("", name.uri.as_str(), name.local.as_str());
    Some(KeyPath { elements: path.elements().iter().map(name).collect(), attribute: path.attribute().map(name) })
}

/// The only shard keys that a document can have if it meets all conditions. A comparison with a number restricts
/// nothing, because several texts equal one number.
pub(crate) fn required_keys(path: &KeyPath, conditions: &[Condition]) -> Option<Vec<String>> {
    let is_on_key = |condition: &&Condition| {
        let names = condition.parents.iter().rev().chain([&condition.name]);
        condition.is_rooted
            && condition.is_untyped_node()
            && !(condition.is_text_node || condition.any_namespace || condition.json.by_canonical_number)
            && condition.is_attribute == path.attribute.is_some()
            && names.eq(path.elements.iter().chain(&path.attribute))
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
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xquery::distribute::{FragmentPlan, documents_variable};

    #[test]
    fn only_an_equality_with_texts_on_the_key_itself_prunes_shards() {
        let path = KeyPath { elements: vec![QName::local("order"), QName::local("customer")], attribute: None };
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
        ] {
            let plan = FragmentPlan::analyze(&fragment.replace("$D", &format!("${}", documents_variable()))).unwrap();
            let keys = required_keys(&path, &plan.conditions(&[], Moment::DEFAULT));
            assert_eq!(keys.map(|keys| keys.join(" ")).as_deref(), expected, "{fragment}");
        }
    }
}
