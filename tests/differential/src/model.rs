//! The reference: all documents in memory, and evaluation by the engine without planner or optimizer.

use crate::case::{Answer, Case};
use crate::schema::{EVENTS, Write};
use crate::sharded::{Cost, Sharded};
use crate::trees::{Address, Trees};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::json::{is_json, parse_json};
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::serialize::{Parameters, sequence};
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{
    Atomic, AtomicType, Item, Limit, Node, NodeKind, ParseOptions, QName, QueryBudget, Sequence, parse_xml,
};
use phoenixmldb_xquery::{DynamicContext, Options, PlannedQuery, Query, Resolver};
use std::collections::BTreeMap;
use std::sync::Arc;

fn context_of(case: &Case, resolver: Arc<dyn Resolver>) -> Result<DynamicContext> {
    let mut context = DynamicContext::new(Moment::DEFAULT, resolver);
    for variable in &case.variables {
        let target = AtomicType::from_local_name(variable.type_name).expect("variables have built-in types");
        let typed = |text: &String| Atomic::string(text.as_str()).cast_as(target, &|_| None).map(Item::Atomic);
        let values: Vec<Item> = variable.values.iter().map(typed).collect::<Result<_>>()?;
        context.variables.insert(QName::local(variable.name.as_str()), Sequence::from(values));
    }
    Ok(context)
}

fn serialized(items: Result<Sequence>) -> Answer {
    let text = |item: Item| match &item {
        // This declares the namespaces that the element inherits.
        Item::Node(node) if node.kind() == NodeKind::Element => {
            sequence(&Sequence::One(item.clone()), &Parameters::default())
        }
        Item::Node(node) => Ok(to_xml(node)),
        _ => item.string_value().map(|text| text.to_string()),
    };
    items.and_then(|items| items.iter().map(text).collect()).map_err(|error| error.to_string())
}

#[derive(Default)]
pub struct Model {
    texts: BTreeMap<Address, String>,
    trees: Option<Arc<Trees>>,
}

impl Model {
    pub fn apply(&mut self, write: &Write) {
        let address = (write.container, write.name.clone());
        match &write.text {
            Some(text) => self.texts.insert(address, text.clone()),
            None => self.texts.remove(&address),
        };
        self.trees = None;
    }

    /// The names and texts of a container's documents, in the order of their names.
    pub fn documents(&self, container: &str) -> impl Iterator<Item = (&str, &str)> {
        let own = self.texts.iter().filter(move |((of, _), _)| *of == container);
        own.map(|((_, name), text)| (name.as_str(), text.as_str()))
    }

    fn trees(&mut self) -> Arc<Trees> {
        let parse = |(address, text): (&Address, &String)| {
            let bytes = text.as_bytes();
            let tree =
                if is_json(bytes) { parse_json(bytes, None) } else { parse_xml(bytes, &ParseOptions::default()) };
            (address.clone(), Node::root_of(&tree.expect("documents are well-formed")))
        };
        self.trees.get_or_insert_with(|| Arc::new(Trees(self.texts.iter().map(parse).collect()))).clone()
    }

    /// Panics if the query does not compile, which is a fault of the generator.
    fn run(&mut self, case: &Case, budget: QueryBudget) -> Result<(Sequence, PendingUpdates)> {
        let trees = self.trees();
        // The large container needs the engine's hash join, which is still independent of the planner.
        let options = Options { optimize: case.text.contains(EVENTS), ..Options::default() };
        let query = Query::compile(&case.text, &options, &*trees).unwrap_or_else(|error| panic!("{case}\n{error}"));
        query.update(&DynamicContext { budget: Arc::new(budget), ..context_of(case, trees)? })
    }

    pub fn answer(&mut self, case: &Case) -> Answer {
        serialized(self.run(case, QueryBudget::default()).map(|(items, _)| items))
    }

    /// `None` if the evaluation exceeds a limit.
    pub fn answer_within(&mut self, case: &Case, steps_max: u64) -> Option<Answer> {
        let items = self.run(case, QueryBudget::new(steps_max, None)).map(|(items, _)| items);
        (!items.as_ref().is_err_and(|error| Limit::of(error).is_some())).then(|| serialized(items))
    }

    /// The answer of the planned query over shards in memory.
    pub fn planned_answer(&mut self, case: &Case) -> (Answer, Cost) {
        self.planned_answer_within(case, u64::MAX)
    }

    /// The same on a node where an operator should hold only so many bytes of documents.
    pub fn planned_answer_within(&mut self, case: &Case, held_bytes_max: u64) -> (Answer, Cost) {
        let trees = self.trees();
        let planned = match PlannedQuery::compile(&case.text, &Options::default(), &*trees) {
            Ok(planned) => planned,
            Err(error) => return (Err(error.to_string()), Cost::default()),
        };
        let shards = Arc::new(Sharded::new(trees, &planned, held_bytes_max));
        let budget = Arc::new(QueryBudget::default());
        let run = || {
            let mut context = context_of(case, shards.clone())?;
            context.budget = budget.clone();
            let (items, _) = planned.query().update(&context)?;
            Ok(shards.delivered(&planned)?.unwrap_or(items))
        };
        (serialized(run()), Cost { steps: budget.spent(), ..shards.cost() })
    }

    /// Applies an updating query. Returns false, and changes nothing, if it fails.
    pub fn update(&mut self, case: &Case) -> bool {
        let Ok(applied) = self.run(case, QueryBudget::default()).and_then(|(_, updates)| updates.apply(true)) else {
            return false;
        };
        let trees = self.trees();
        for (old, new) in applied.trees {
            let stored = trees.0.iter().find(|(_, root)| Arc::ptr_eq(&root.tree, &old));
            let ((container, name), _) = stored.expect("only stored documents are updated");
            self.apply(&Write { container, name: name.clone(), text: Some(to_xml(&Node::root_of(&new))) });
        }
        true
    }
}
