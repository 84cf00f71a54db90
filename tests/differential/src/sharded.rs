//! Shards in memory, which run the fragments of a planned query on the documents of the model.
//!
//! They have no indexes and leave nothing out, so a difference from plain evaluation is a fault of the planner.

use crate::fetched::{self, Fetched};
use crate::schema::CONTAINERS;
use crate::trees::Trees;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::atomic::compare::{Comparison, grouping_key};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Function, Item, Node, Sequence, Str, Tree};
use phoenixmldb_xquery::distribute::{FragmentPlan, Reduction, Runner, joined_variable};
use phoenixmldb_xquery::shards::{
    Column, DocumentAddress, DocumentStream, PartialResults, RankedTuple, Row, Shape, ShardRequest, Shards, TopNode,
};
use phoenixmldb_xquery::{DynamicContext, NoResolver, PlannedQuery, Resolver};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

const SHARDS: usize = 3;

/// What a planned query has asked of the shards.
#[derive(Clone, Default, Debug)]
pub struct Cost {
    /// Documents that were sent to the coordinator.
    pub documents: usize,
    /// The most documents that it has held at one time.
    pub held: usize,
    /// The most nodes in one of them.
    pub nodes: u32,
    pub requests: usize,
    /// Requests that no index could have answered.
    pub scans: usize,
    /// Requests for aggregates, groups or pages that no projection could have answered.
    pub unprojected: usize,
    /// The steps that the coordinator has evaluated.
    pub steps: u64,
    /// The fragments, for the message of a failed test.
    pub fragments: Vec<String>,
}

pub(crate) struct Sharded {
    trees: Arc<Trees>,
    held_bytes_max: u64,
    fetched: Mutex<Fetched>,
    cost: Mutex<Cost>,
    delivered: Mutex<Option<(ShardRequest, usize)>>,
    page: Mutex<Option<Sequence>>,
    partitions: Mutex<Vec<Vec<Row>>>,
}

/// The result of a fragment for one document.
struct Found {
    name: String,
    items: Result<Sequence>,
}

fn members(tuple: &Item) -> Vec<Sequence> {
    let Item::Function(Function::Array(tuple)) = tuple else {
        panic!("a fragment has yielded an item that is no tuple")
    };
    tuple.iter().cloned().collect()
}

fn atomized(members: &[Sequence]) -> Result<Row> {
    members.iter().map(Sequence::atomize).collect()
}

impl Sharded {
    pub(crate) fn new(trees: Arc<Trees>, planned: &PlannedQuery, held_bytes_max: u64) -> Self {
        Self {
            trees,
            held_bytes_max,
            fetched: Mutex::new(Fetched::new(planned)),
            cost: Mutex::default(),
            delivered: Mutex::default(),
            page: Mutex::default(),
            partitions: Mutex::default(),
        }
    }

    /// Sends a document to the coordinator.
    fn fetch(&self, collection: Option<&str>, name: &str) -> Node {
        let known = CONTAINERS.iter().position(|container| Some(container.name) == collection);
        let container = known.expect("its documents have been found");
        let stored = &self.trees.0[&(CONTAINERS[container].name, name.to_owned())];
        self.spend(|cost| cost.documents += 1);
        let address = DocumentAddress { container: container as u64, name: name.into() };
        self.fetched.lock().expect("no panic is caught").root(address, stored)
    }

    /// Gives each group its own partition, which preserves their order.
    fn partitioned(&self, rows: Vec<Row>, keys: usize) -> PartialResults {
        let mut partitions = self.partitions.lock().expect("no panic is caught");
        let first = partitions.len();
        let mut places = HashMap::new();
        for row in rows {
            let key = |values: &Vec<_>| values.first().map(|value| grouping_key(value, &Comparison::default()));
            let place = *places.entry(row[..keys].iter().map(key).collect::<Vec<_>>()).or_insert_with(|| {
                partitions.push(Vec::new());
                partitions.len() - 1
            });
            partitions[place].push(row);
        }
        PartialResults::Partitioned(first..partitions.len())
    }

    pub(crate) fn cost(&self) -> Cost {
        let fetched = self.fetched.lock().expect("no panic is caught");
        Cost {
            held: fetched.held_max,
            nodes: fetched.nodes_max,
            ..self.cost.lock().expect("no panic is caught").clone()
        }
    }

    fn spend(&self, add: impl FnOnce(&mut Cost)) {
        add(&mut self.cost.lock().expect("no panic is caught"));
    }

    /// Panics if the fragment does not compile, which is a fault of the printer.
    fn runner(&self, request: &ShardRequest) -> Result<Option<Runner>> {
        self.spend(|cost| cost.requests += 1);
        let Some(fragment) = &request.fragment else {
            self.spend(|cost| cost.scans += 1);
            return Ok(None);
        };
        let text = fragment.text(Some(1));
        let plan = FragmentPlan::analyze(&text).unwrap_or_else(|error| panic!("{text}\n{error}"));
        self.spend(|cost| {
            cost.scans += usize::from(plan.conditions(&request.variables, Moment::DEFAULT).is_empty());
            let is_reduced = plan.combine.is_some() || !matches!(plan.reduction, Reduction::None);
            cost.unprojected += usize::from(is_reduced && plan.projected.is_none());
            cost.fragments.push(text.into_owned());
        });
        let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        for (name, values) in &request.variables {
            context.variables.insert(name.clone(), values.iter().cloned().map(Item::Atomic).collect());
        }
        for (index, container) in fragment.joined().iter().enumerate() {
            context.variables.insert(joined_variable(index), self.trees.collection(Some(container))?);
        }
        Ok(Some(plan.query.runner(&context)))
    }

    fn each_document(&self, request: &ShardRequest) -> Result<Vec<Found>> {
        let mut runner = self.runner(request)?;
        let run = |(name, root): (&str, &Node)| {
            let document = Sequence::One(Item::Node(root.clone()));
            let items = runner.as_mut().map_or(Ok(document.clone()), |runner| runner.run(document));
            Found { name: name.to_owned(), items }
        };
        Ok(self.trees.documents(request.collection.as_deref())?.map(run).collect())
    }

    /// No container has a shard key here, so a container cannot be joined with itself in place.
    /// With little memory, nothing is broadcast either.
    fn accepts(&self, request: &ShardRequest) -> bool {
        let mut joined = request.fragment.iter().flat_map(|fragment| fragment.joined());
        joined.all(|container| self.held_bytes_max == u64::MAX && Some(container) != request.collection.as_ref())
    }

    /// The result that the query has left to the shards, if it has.
    pub(crate) fn delivered(&self, planned: &PlannedQuery) -> Result<Option<Sequence>> {
        let Some((request, sort_keys)) = self.delivered.lock().expect("no panic is caught").take() else {
            return Ok(self.page.lock().expect("no panic is caught").take());
        };
        let results = self.each_document(&request)?.into_iter().map(|found| found.items).collect::<Result<Vec<_>>>()?;
        let items = results.iter().flat_map(Sequence::iter);
        let Some(sorting) = planned.sorting(request.operator) else { return Ok(Some(items.collect())) };
        let tuples: Vec<Vec<Sequence>> = items.map(|tuple| members(&tuple)).collect();
        let keys = tuples.iter().map(|tuple| atomized(&tuple[..sort_keys])).collect::<Result<_>>()?;
        let order = sorting.order(keys, Moment::DEFAULT)?;
        Ok(Some(order.into_iter().flat_map(|index| tuples[index][sort_keys].iter()).collect()))
    }
}

struct Selected<'a> {
    shards: &'a Sharded,
    collection: Option<String>,
    names: std::vec::IntoIter<String>,
    examined: usize,
}

impl DocumentStream for Selected<'_> {
    fn next(&mut self) -> Result<Option<Node>> {
        Ok(self.names.next().map(|name| self.shards.fetch(self.collection.as_deref(), &name)))
    }

    fn examined(&self) -> u64 {
        self.examined as u64
    }
}

impl Shards for Sharded {
    fn select(&self, request: &ShardRequest) -> Result<Box<dyn DocumentStream + '_>> {
        let scans = self.cost().scans;
        let found = self.each_document(request)?.into_iter();
        let all = found.len();
        let selected = found.filter(|found| !found.items.as_ref().is_ok_and(Sequence::is_empty));
        let names = Vec::from_iter(selected.map(|found| found.name)).into_iter();
        let examined = if self.cost().scans > scans { all } else { names.len() };
        Ok(Box::new(Selected { shards: self, collection: request.collection.clone(), names, examined }))
    }

    fn partial_results(&self, request: &ShardRequest, shape: &Shape, _: u64) -> Result<Option<PartialResults>> {
        if !self.accepts(request) {
            return Ok(None);
        }
        let mut runner = self.runner(request)?.expect("partial results come from a fragment");
        let roots: Vec<Item> = self.trees.collection(request.collection.as_deref())?.iter().collect();
        let mut rows = Vec::new();
        // The batches are consecutive, which keeps the rows in document order.
        for batch in roots.chunks(roots.len().div_ceil(SHARDS).max(1)) {
            let results = runner.run(batch.iter().cloned().collect())?;
            let columns = match shape {
                Shape::Aggregate | Shape::Exists => {
                    rows.extend((!results.is_empty()).then(|| atomized(&[results])).transpose()?);
                    continue;
                }
                Shape::Distinct | Shape::Values => 1,
                Shape::Rows(members) => *members,
                Shape::Columns(columns) => columns.len(),
            };
            for tuple in results.iter() {
                rows.push(atomized(&members(&tuple)[..columns])?);
            }
        }
        let keys = match shape {
            Shape::Columns(columns) if !columns.contains(&Column::CollatedKey) => {
                columns.iter().take_while(|column| **column == Column::Key).count()
            }
            _ => 0,
        };
        // About half of all groupings are treated as too large for memory.
        let is_spilled = keys > 0 && rows.len() % 2 == 1;
        Ok(Some(if is_spilled { self.partitioned(rows, keys) } else { PartialResults::Rows(rows) }))
    }

    fn partition(&self, partition: usize) -> Result<Vec<Row>> {
        Ok(self.partitions.lock().expect("no panic is caught")[partition].clone())
    }

    fn first_tuples(&self, request: &ShardRequest, sort_keys: usize, _: u64) -> Result<Option<Vec<RankedTuple>>> {
        if !self.accepts(request) {
            return Ok(None);
        }
        let mut tuples = Vec::new();
        for Found { name, items } in self.each_document(request)? {
            let items = items?;
            let ranked =
                |keys: Row, items: usize| RankedTuple { keys, items: items as u64, document: name.clone(), shard: 0 };
            if sort_keys == 0 {
                tuples.push(ranked(Row::new(), items.len()));
                continue;
            }
            for tuple in items.iter().map(|tuple| members(&tuple)) {
                tuples.push(ranked(atomized(&tuple[..sort_keys])?, tuple[sort_keys].len()));
            }
        }
        Ok(Some(tuples))
    }

    fn documents_of(&self, request: &ShardRequest, tuples: &[&RankedTuple]) -> Result<Vec<Node>> {
        let documents = self.trees.documents(request.collection.as_deref())?;
        let named = documents.filter(|(name, _)| tuples.iter().any(|tuple| tuple.document == *name));
        Ok(named.map(|(name, _)| self.fetch(request.collection.as_deref(), name)).collect())
    }

    fn deliver(&self, request: &ShardRequest, sort_keys: usize) -> Result<bool> {
        let delivered = self.accepts(request).then(|| (request.clone(), sort_keys));
        *self.delivered.lock().expect("no panic is caught") = delivered;
        Ok(self.accepts(request))
    }

    fn deliver_page(&self, request: &ShardRequest, tuples: &[&RankedTuple], node: TopNode) -> Result<bool> {
        let roots: HashMap<_, _> = self.trees.documents(request.collection.as_deref())?.collect();
        let nodes = tuples.iter().filter_map(|tuple| node.of(roots[tuple.document.as_str()]));
        *self.page.lock().expect("no panic is caught") = Some(nodes.map(Item::Node).collect());
        Ok(true)
    }

    fn searches_index(&self, request: &ShardRequest) -> bool {
        let plan = request.fragment.as_ref().and_then(|fragment| FragmentPlan::analyze(&fragment.text(None)).ok());
        plan.is_some_and(|plan| plan.searched_terms(&request.variables, Moment::DEFAULT).is_some())
    }

    fn size_bytes(&self, collection: &str) -> Option<u64> {
        self.trees.documents(Some(collection)).ok().map(|documents| documents.count() as u64)
    }

    fn held_bytes_max(&self) -> u64 {
        self.held_bytes_max
    }

    fn address_of(&self, tree: &Tree) -> Option<DocumentAddress> {
        fetched::address_of(tree)
    }

    fn reload(&self, addresses: &[&DocumentAddress]) -> Result<Vec<Node>> {
        self.spend(|cost| cost.requests += 1);
        let fetch =
            |address: &&DocumentAddress| self.fetch(Some(CONTAINERS[address.container as usize].name), &address.name);
        Ok(addresses.iter().map(fetch).collect())
    }
}

impl Resolver for Sharded {
    fn is_collection_name(&self, text: &str) -> bool {
        self.trees.is_collection_name(text)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        let documents = self.trees.documents(uri)?.map(|(name, _)| Item::Node(self.fetch(uri, name))).collect();
        self.spend(|cost| {
            cost.requests += 1;
            cost.scans += 1;
        });
        Ok(documents)
    }

    fn shards(&self) -> Option<&dyn Shards> {
        Some(self)
    }

    fn module(&self, namespace: &str, hints: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        self.trees.module(namespace, hints)
    }
}
