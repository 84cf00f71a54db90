//! Computes an aggregate in a loop for all keys of the loop with one request.
//!
//! The loop only announces its keys. The first pass that reaches the aggregate makes the request, because the other
//! parameters are known only there. A result is reused only for the same key, collection and parameters, so keys that
//! were announced in error cost time and never change a result.

use super::Evaluator;
use super::access::{is_same_value, variables};
use super::builder::collapse;
use super::context::Env;
use crate::compile::operators::{Access, KeyedAggregate, Remote};
use crate::shards::{Column, PartialResults, Row, Shape, ShardRequest};
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::Identity;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Limit, Sequence};

/// The keys of a loop.
pub(super) struct KeyBatch {
    keys: Vec<Atomic>,
    places: HashMap<Identity, usize>,
    computed: Option<Computed>,
}

/// What the results depend on, apart from the key.
struct Arguments {
    collection: Option<String>,
    values: Vec<Sequence>,
}

impl Arguments {
    fn are_same(&self, other: &Self) -> bool {
        self.collection == other.collection
            && self.values.iter().zip(&other.values).all(|(one, other)| is_same_value(one, other))
    }
}

struct Computed {
    arguments: Arguments,
    /// The partial results of each key.
    results: Vec<Vec<Atomic>>,
}

enum Outcome {
    Found(Vec<Atomic>),
    /// The key belongs to a loop that has too few keys to announce them.
    OtherKey,
    /// The shards cannot compute the aggregates of this loop.
    Declined,
}

/// Sorts rows, each with the position of a key and partial results, by their keys.
fn by_key(rows: Vec<Row>, keys: usize) -> Option<Vec<Vec<Atomic>>> {
    let mut results = vec![Vec::new(); keys];
    for row in rows {
        let [position, values] = <[Vec<Atomic>; 2]>::try_from(row).ok()?;
        let Atomic::Integer(position, _) = position.first()? else { return None };
        let place = usize::try_from(position.to_i64()?).ok()?.checked_sub(1)?;
        results.get_mut(place)?.extend(values);
    }
    Some(results)
}

impl Evaluator {
    /// Records the keys that a loop will ask for, unless a loop around it has announced them.
    pub(super) fn announce_keys(&mut self, access: &Access, keys: Vec<Atomic>) {
        let batch = &mut self.state(access).key_batch;
        if !batch.as_ref().is_some_and(|batch| keys.iter().all(|key| batch.places.contains_key(&key.identity()))) {
            let places = keys.iter().map(Atomic::identity).zip(0..).collect();
            *batch = Some(KeyBatch { keys, places, computed: None });
        }
    }

    /// The partial results for the current pass of a loop that has announced its keys. If the shards cannot compute
    /// them, this fetches the documents of all keys instead.
    pub(super) fn keyed_results(
        &mut self,
        access: &Access,
        remote: &Remote,
        env: &mut Env,
    ) -> Result<Option<Vec<Atomic>>> {
        let Some(mut batch) = self.state(access).key_batch.take() else { return Ok(None) };
        let results = match self.results_in(&mut batch, access, remote, env)? {
            Outcome::Found(results) => Some(results),
            Outcome::OtherKey => None,
            Outcome::Declined => return self.fetch_probes(access, vec![batch.keys], env).map(|()| None),
        };
        self.state(access).key_batch = Some(batch);
        Ok(results)
    }

    fn results_in(&mut self, batch: &mut KeyBatch, access: &Access, remote: &Remote, env: &mut Env) -> Result<Outcome> {
        let collection = self.collection_of(access, env)?;
        let (Some(keyed), Some(mut values)) = (&remote.keyed, self.parameters(remote, env)?) else {
            return Ok(Outcome::Declined);
        };
        let key = std::mem::replace(&mut values[keyed.parameter], Sequence::Empty);
        let key = if key.len() <= 1 { key.atomize().ok() } else { None };
        let place = match key.as_deref() {
            // Nothing equals the empty sequence.
            Some([]) if !keyed.is_token => return Ok(Outcome::Found(Vec::new())),
            Some([key]) if keyed.is_token => {
                let announced = key.as_text().map(|text| Atomic::string(collapse(text)));
                announced.and_then(|key| batch.places.get(&key.identity()).copied())
            }
            Some([key]) => batch.places.get(&key.identity()).copied(),
            _ => return Ok(Outcome::Declined),
        };
        let Some(place) = place else {
            return Ok(if batch.computed.is_some() { Outcome::OtherKey } else { Outcome::Declined });
        };
        let arguments = Arguments { collection, values };
        if !batch.computed.as_ref().is_some_and(|computed| computed.arguments.are_same(&arguments)) {
            let probes = std::slice::from_ref(&batch.keys);
            let Some(variables) = variables(&keyed.fragment, &remote.parameters, &arguments.values, probes) else {
                return Ok(Outcome::Declined);
            };
            let request = ShardRequest {
                operator: access.id,
                collection: arguments.collection.clone(),
                fragment: Some(keyed.fragment.clone()),
                variables,
                key_joins: Vec::new(),
            };
            let results = self.keyed_rows(&request, keyed)?.and_then(|rows| by_key(rows, batch.keys.len()));
            batch.computed = results.map(|results| Computed { arguments, results });
        }
        Ok(match &batch.computed {
            Some(computed) => Outcome::Found(computed.results[place].clone()),
            None => Outcome::Declined,
        })
    }

    /// `None`: the shards have declined, or have raised an error that the query itself might not raise.
    fn keyed_rows(&mut self, request: &ShardRequest, keyed: &KeyedAggregate) -> Result<Option<Vec<Row>>> {
        let resolver = self.dynamic.resolver.clone();
        let Some(shards) = resolver.shards() else { return Ok(None) };
        let shape = Shape::Columns(vec![Column::Key, keyed.column]);
        let rows = match shards.partial_results(request, &shape, self.dynamic.budget.spent()) {
            Ok(Some(PartialResults::Rows(rows))) => rows,
            Ok(Some(PartialResults::Partitioned(partitions))) => {
                let mut rows = Vec::new();
                for partition in partitions {
                    let more = shards.partition(partition)?;
                    self.hold_rows(&more)?;
                    rows.extend(more);
                }
                return Ok(Some(rows));
            }
            Err(error) if Limit::of(&error).is_some() => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        self.hold_rows(&rows)?;
        Ok(Some(rows))
    }
}
