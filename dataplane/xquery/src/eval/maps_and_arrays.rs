//! Map constructors and lookups in maps and arrays (XQuery 3.1 §3.11).

use super::Evaluator;
use super::context::Env;
use crate::compile::plan::{Key, Plan};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::function::Map;
use phoenixmldb_xdm::{Array, Atomic, Function, Item, Sequence};

impl Evaluator {
    pub(super) fn map(&mut self, entries: &[(Plan, Plan)], env: &mut Env) -> Result<Sequence> {
        let mut map = Map::new();
        for (key, value) in entries {
            let key = self.single_atomic(key, env, "the key of a map entry")?;
            let value = self.eval(value, env)?;
            if map.put(key.clone(), value) {
                return Err(fail("XQDY0137", format!("duplicate map key {}", key.to_str())));
            }
        }
        self.hold(map.held_bytes())?;
        Ok(Sequence::from(Item::Function(map.into())))
    }

    pub(super) fn lookup(&mut self, base: &Plan, key: &Key, env: &mut Env) -> Result<Sequence> {
        let base = self.eval(base, env)?;
        let keys = match key {
            Key::Wildcard => None,
            Key::Values(plan) => Some(self.eval(plan, env)?.atomize()?),
        };
        let mut parts = Vec::new();
        for item in &base {
            match (&item, &keys) {
                (Item::Function(Function::Map(map)), None) => parts.extend(map.iter().map(|(_, value)| value.clone())),
                (Item::Function(Function::Map(map)), Some(keys)) => {
                    parts.extend(keys.iter().filter_map(|key| map.get(key).cloned()));
                }
                (Item::Function(Function::Array(array)), None) => parts.extend(array.iter().cloned()),
                (Item::Function(Function::Array(array)), Some(keys)) => {
                    for key in keys {
                        parts.push(array_member(array, key)?);
                    }
                }
                (Item::Node(_), _) => {
                    let message = "the lookup operator requires a map or an array; select from a node with /, also in a JSON document";
                    return Err(fail("XPTY0004", message));
                }
                _ => return Err(fail("XPTY0004", "the lookup operator requires a map or an array")),
            }
        }
        self.concat(parts)
    }
}

/// The member of an array at a position. Errors: XPTY0004 when the key is not an integer, FOAY0001 outside of the
/// array.
pub(super) fn array_member(array: &Array, key: &Atomic) -> Result<Sequence> {
    let position = match key {
        Atomic::Integer(position, _) => position.to_i64(),
        Atomic::Untyped(text) | Atomic::JsonNumber(text) => text.trim().parse().ok(),
        other => {
            return Err(fail("XPTY0004", format!("an array lookup requires an integer key, not {}", other.type_of())));
        }
    };
    let member = position.and_then(|position| array.get(position));
    let outside = || {
        fail(
            "FOAY0001",
            format!("array index out of bounds: the size is {}, but the index is {}", array.len(), key.to_str()),
        )
    };
    member.cloned().ok_or_else(outside)
}
