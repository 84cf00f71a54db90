//! Compares the keys of `order by` (XQuery 3.1 §3.12.8).
//!
//! Numbers of several types are converted to one type first. If all keys of a column have one type, they are replaced
//! by numbers with the same order. For texts that means that each different text is hashed once and compared with few
//! others, whereas sorting the tuples would compare the same texts again and again.

use super::errors::at_plan;
use super::merge_sort::merge_sort;
use crate::compile::plan::SortKey;
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::{compare, json_number};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::{Atomic, AtomicType};
use std::cmp::Ordering;

/// The error for a key of `order by` or `group by` with several values. It has no count, because shards send only two.
pub(super) fn several_key_values(clause: &str) -> Box<Error> {
    let advice = "select one with [1], as in ($item/name)[1] or, for a JSON array, $item/tags/_[1]; or combine them with \
                  min(), max() or string-join()";
    fail("XPTY0004", format!("the {clause} key has more than one value; {advice}"))
}

/// The same for a sort key that was evaluated elsewhere.
pub(crate) fn several_sort_values(key: &SortKey) -> Box<Error> {
    at_plan(several_key_values("order by"), &key.key)
}

/// The indexes of tuples in sorted order; the sort is stable. There is one column for each key, in which untyped values
/// count as strings. Errors: XPTY0004, and those of `charge`.
pub(crate) fn sorted_order(
    mut columns: Vec<Vec<Option<Atomic>>>,
    keys: &[SortKey],
    implicit_zone: i16,
    charge: &dyn Fn(usize) -> Result<()>,
) -> Result<Vec<usize>> {
    let tuples = columns.first().map_or(0, Vec::len);
    for column in &mut columns {
        for value in column.iter_mut().flatten() {
            if let Atomic::Untyped(text) = value {
                *value = Atomic::string(text.clone());
            }
        }
        promote(column);
        parse_json_numbers(column);
    }
    let ranks: Option<Vec<Vec<u64>>> = columns.iter().zip(keys).map(|(column, key)| ranks(column, key)).collect();
    if let Some(ranks) = ranks {
        charge(tuples.saturating_mul(tuples.max(1).ilog2() as usize))?;
        let mut order: Vec<usize> = (0..tuples).collect();
        order.sort_by(|a, b| {
            ranks.iter().map(|ranks| ranks[*a].cmp(&ranks[*b])).find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
        });
        return Ok(order);
    }
    let comparison = |key: &SortKey| compare::Comparison { implicit_zone, collation: key.collation.clone() };
    let how: Vec<compare::Comparison> = keys.iter().map(comparison).collect();
    merge_sort(tuples, |a, b| {
        charge(1)?;
        for ((key, column), how) in keys.iter().zip(&columns).zip(&how) {
            let order =
                order(&column[a], &column[b], key.empty_greatest, how).map_err(|error| at_plan(error, &key.key))?;
            if order.is_ne() {
                return Ok(if key.descending { order.reverse() } else { order });
            }
        }
        Ok(Ordering::Equal)
    })
}

/// The order of two sort keys. The empty sequence is least or greatest, with NaN next to it.
pub(crate) fn order(
    a: &Option<Atomic>,
    b: &Option<Atomic>,
    empty_greatest: bool,
    how: &compare::Comparison,
) -> Result<Ordering> {
    let is_nan = |value: &Atomic| match value {
        Atomic::Double(value) => value.is_nan(),
        Atomic::Float(value) => value.is_nan(),
        _ => false,
    };
    // 0 for the empty sequence, 1 for NaN, 2 for all others.
    let rank = |value: &Option<Atomic>| value.as_ref().map_or(0, |value| if is_nan(value) { 1 } else { 2 });
    let order = match (a, b) {
        (Some(a), Some(b)) if !is_nan(a) && !is_nan(b) => return compare::sort_compare(a, b, how),
        _ => rank(a).cmp(&rank(b)),
    };
    Ok(if empty_greatest { order.reverse() } else { order })
}

/// Converts numbers of several types to the widest of them, as `order by` prescribes. Keys that become equal this way
/// are ordered by the next key.
fn promote(column: &mut [Option<Atomic>]) {
    let has = |wanted: fn(&Atomic) -> bool| column.iter().flatten().any(wanted);
    let is_exact = |value: &Atomic| matches!(value, Atomic::Integer(..) | Atomic::Decimal(_));
    let is_float = |value: &Atomic| matches!(value, Atomic::Float(_));
    let is_double = |value: &Atomic| matches!(value, Atomic::Double(_));
    let promoted: fn(&Atomic) -> Option<Atomic> = match (has(is_exact), has(is_float), has(is_double)) {
        (true, _, true) | (_, true, true) => |value| value.to_double().map(Atomic::Double),
        (true, true, false) => |value| compare::to_float(value).map(Atomic::Float),
        _ => return,
    };
    for value in column.iter_mut().flatten() {
        // Values that are not numbers raise an error when they are compared.
        if let Some(promoted) = promoted(value) {
            *value = promoted;
        }
    }
}

/// Parses each JSON number once instead of in every comparison. Beside texts they have to stay, because numbers of
/// other types cannot be sorted with texts.
fn parse_json_numbers(column: &mut [Option<Atomic>]) {
    let is_text = |value: &Atomic| value.as_text().is_some() || matches!(value, Atomic::JsonBoolean(_));
    if column.iter().flatten().any(|value| is_text(value) && value.as_json_number().is_none()) {
        return;
    }
    for value in column.iter_mut().flatten() {
        if let Atomic::JsonNumber(text) = value {
            *value = json_number::comparable(text);
        }
    }
}

/// Numbers with the same order as the keys of a column; `None` when the keys have to be compared.
fn ranks(column: &[Option<Atomic>], key: &SortKey) -> Option<Vec<u64>> {
    // Ranks leave room for one value below and one above all others, for the empty sequence and NaN.
    let values = match column.iter().flatten().next() {
        Some(Atomic::String(..)) if key.collation.is_none() => of_texts(column)?,
        Some(Atomic::Integer(..)) => of_values(column, |value| match value {
            Atomic::Integer(value, _) => {
                Some(value.to_i64()?.cast_unsigned() ^ (1 << 63)).filter(|rank| (1..u64::MAX).contains(rank))
            }
            _ => None,
        })?,
        Some(Atomic::Double(_)) => of_values(column, |value| match value {
            Atomic::Double(value) if !value.is_nan() => {
                let bits = if *value == 0.0 { 0 } else { value.to_bits() };
                Some(if bits >> 63 == 0 { bits | 1 << 63 } else { !bits })
            }
            _ => None,
        })?,
        _ => return None,
    };
    let empty = if key.empty_greatest { u64::MAX } else { 0 };
    let rank = |value: Option<u64>| value.unwrap_or(empty);
    Some(values.into_iter().map(|value| if key.descending { !rank(value) } else { rank(value) }).collect())
}

fn of_values(column: &[Option<Atomic>], rank: impl Fn(&Atomic) -> Option<u64>) -> Option<Vec<Option<u64>>> {
    column.iter().map(|value| value.as_ref().map_or(Some(None), |value| rank(value).map(Some))).collect()
}

fn of_texts(column: &[Option<Atomic>]) -> Option<Vec<Option<u64>>> {
    let mut numbers: HashMap<&str, usize> = HashMap::new();
    let mut number_of = Vec::with_capacity(column.len());
    for value in column {
        number_of.push(match value {
            None => None,
            Some(Atomic::String(text, _)) => {
                let next = numbers.len();
                Some(*numbers.entry(text.as_str()).or_insert(next))
            }
            Some(_) => return None,
        });
    }
    let mut texts: Vec<(&str, usize)> = numbers.into_iter().collect();
    texts.sort_unstable();
    let mut ranks = vec![0; texts.len()];
    for (rank, (_, number)) in texts.into_iter().enumerate() {
        ranks[number] = rank as u64 + 1;
    }
    Some(number_of.into_iter().map(|number| number.map(|number| ranks[number])).collect())
}

/// The kind of a sort key. Keys of one kind can be compared with each other without a conversion.
#[must_use]
pub fn kind_of(value: &Atomic) -> AtomicType {
    match value {
        Atomic::Untyped(_) | Atomic::String(..) | Atomic::AnyUri(_) => AtomicType::String,
        other => other.type_of().primitive(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compile::plan::{Op, Plan};
    use phoenixmldb_xdm::Sequence;

    #[test]
    fn ranks_are_ordered_as_the_keys_are() {
        let texts = ["b", "", "a", "b", "\u{10000}", "\u{FFFF}"].map(|text| Some(Atomic::string(text)));
        let doubles = [0.0, -0.0, -1.5, 2.0, f64::INFINITY, f64::NEG_INFINITY, 1e-300].map(|n| Some(Atomic::Double(n)));
        let integers = [0, -5, 7, i64::MAX - 1, i64::MIN + 2].map(|n| Some(Atomic::integer(n)));
        let how = compare::Comparison::default();
        for mut column in [texts.to_vec(), doubles.to_vec(), integers.to_vec()] {
            column.push(None);
            for (descending, empty_greatest) in [(false, false), (false, true), (true, false), (true, true)] {
                let plan = Plan::from(Op::Const(Sequence::Empty));
                let key = SortKey {
                    key: plan,
                    descending,
                    empty_greatest,
                    collation: None,
                    collation_uri: None,
                    is_list: false,
                };
                let ranks = ranks(&column, &key).unwrap();
                for (a, left) in column.iter().enumerate() {
                    for (b, right) in column.iter().enumerate() {
                        let expected = order(left, right, empty_greatest, &how).unwrap();
                        let expected = if descending { expected.reverse() } else { expected };
                        assert_eq!(ranks[a].cmp(&ranks[b]), expected, "{left:?} {right:?} {descending}");
                    }
                }
            }
        }
        let mixed = [Some(Atomic::string("a")), Some(Atomic::integer(1))];
        let key = SortKey {
            key: Plan::from(Op::Position),
            descending: false,
            empty_greatest: false,
            collation: None,
            collation_uri: None,
            is_list: false,
        };
        assert!(ranks(&mixed, &key).is_none());
    }
}
