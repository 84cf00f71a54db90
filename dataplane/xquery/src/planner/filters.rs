//! Derives the access of a scan from its chain: the filter for the shards, the keys of a lookup, and semi-joins.
//!
//! Soundness: a filter is a part of the chain, and leaving out a link or whatever depends on it only admits more
//! documents. A comparison with a variable of another loop is replaced by a general comparison with all values that the
//! other side takes in that loop, which holds whenever the original does.

use super::chain::Link;
use super::shipment::Shipment;
use super::state::{Planner, Site};
use crate::compile::dependencies;
use crate::compile::expressions::{
    call, flwor, for_clause, id_arguments, integer, is_call_of, literal_argument, local, simple_map, take, tokens_of,
};
use crate::compile::operators::{Access, Collection, LookupKey, Remote};
use crate::compile::plan::{Clause, Op, Plan, Slot, Step, StepTest, mirrored};
use crate::context::StaticContext;
use crate::fragment::KeyPath;
use crate::limits::CHAIN_LINKS_MAX;
use crate::shards::KeyJoin;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::NameTest;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

/// A comparison between the documents of the scan and something that does not depend on them.
#[derive(Clone)]
struct Comparison {
    op: compare::Op,
    own: Plan,
    other: Plan,
    /// Set for `id(other, own)`, which is an equality with the IDs in the document of a node: the context of that call.
    id_context: Option<Arc<StaticContext>>,
}

impl Comparison {
    fn into_clause(self) -> Clause {
        Clause::Where(Plan::from(match &self.id_context {
            Some(context) => Op::Exists(Box::new(call("id", vec![self.other, self.own], context)), true),
            None => Op::GeneralCompare(self.op, Box::new(self.own), Box::new(self.other), None),
        }))
    }

    /// The values of the document and of the other side, of which two are equal whenever an equality holds.
    fn into_key(self) -> LookupKey {
        let Some(context) = &self.id_context else { return LookupKey { key: self.own, probe: self.other } };
        // An expression cannot ask which attributes a DTD declares as IDs, so all of them count.
        let any = |axis| Step::Axis { axis, test: StepTest::Name(NameTest::Any), predicates: Vec::new() };
        let document = Box::new(call("root", vec![self.own], context));
        let attributes = Plan::from(Op::Path(Some(document), vec![any(Axis::Descendant), any(Axis::Attribute)]));
        let trimmed = call("normalize-space", vec![Plan::from(Op::ContextItem)], context);
        LookupKey { key: simple_map(attributes, trimmed), probe: tokens_of(self.other, context) }
    }
}

/// The links of a chain, by what they depend on.
#[derive(Default)]
struct Links {
    /// Those that depend on the documents.
    own: Vec<Clause>,
    own_slots: HashSet<Slot>,
    /// Loops that do not depend on the documents, with their bindings and conditions.
    foreign: Vec<Clause>,
    foreign_slots: HashSet<Slot>,
}

const fn slot_of(clause: &Clause) -> Option<Slot> {
    match clause {
        Clause::For { slot, .. } | Clause::Let { slot, .. } => Some(*slot),
        _ => None,
    }
}

fn value_of(clause: &Clause) -> &Plan {
    match clause {
        Clause::For { input: value, .. } | Clause::Let { value, .. } | Clause::Where(value) => value,
        _ => unreachable!("a chain has no other clauses"),
    }
}

fn reads_any(plan: &Plan, slots: &HashSet<Slot>) -> bool {
    dependencies(plan).free.iter().any(|slot| slots.contains(slot))
}

const fn is_condition(clause: &Clause) -> bool {
    matches!(clause, Clause::Where(_))
}

/// The bindings among `clauses` that an expression needs, directly or not.
fn bindings_for(clauses: &[Clause], plan: &Plan) -> Vec<Clause> {
    let mut needed = dependencies(plan).free;
    let mut bindings = Vec::new();
    for clause in clauses.iter().rev().filter(|clause| slot_of(clause).is_some()) {
        if slot_of(clause).is_some_and(|slot| needed.contains(&slot)) {
            needed.extend(dependencies(value_of(clause)).free);
            bindings.push(clause.clone());
        }
    }
    bindings.reverse();
    bindings
}

impl Links {
    /// Splits a condition that compares the documents with something else by codepoints.
    fn comparison(&self, condition: &Plan) -> Option<Comparison> {
        let is_split =
            |own: &Plan, other: &Plan| !reads_any(own, &self.foreign_slots) && !reads_any(other, &self.own_slots);
        if let Op::Exists(elements, true) = &condition.op
            && let (Some([other, own]), Op::CallBuiltin(_, _, context)) = (id_arguments(elements), &elements.op)
        {
            let id_context = Some(context.clone());
            return is_split(own, other).then(|| Comparison {
                op: compare::Op::Eq,
                own: own.clone(),
                other: other.clone(),
                id_context,
            });
        }
        let (Op::GeneralCompare(op, left, right, None) | Op::ValueCompare(op, left, right, None)) = &condition.op
        else {
            return None;
        };
        let sides = [(*op, left, right), (mirrored(*op), right, left)];
        let (op, own, other) = sides.into_iter().find(|(_, own, other)| is_split(own, other))?;
        Some(Comparison { op, own: Plan::clone(own), other: Plan::clone(other), id_context: None })
    }

    /// The foreign clauses that are connected with an expression through variables.
    fn loops_of(&self, plan: &Plan) -> Vec<Clause> {
        let slots_of = |clause: &Clause| -> BTreeSet<Slot> {
            let read = dependencies(value_of(clause)).free.into_iter().filter(|slot| self.foreign_slots.contains(slot));
            read.chain(slot_of(clause)).collect()
        };
        let slots: Vec<BTreeSet<Slot>> = self.foreign.iter().map(slots_of).collect();
        let mut connected = dependencies(plan).free;
        while let Some(more) = slots.iter().find(|slots| !slots.is_disjoint(&connected) && !slots.is_subset(&connected))
        {
            connected.extend(more);
        }
        self.foreign
            .iter()
            .zip(&slots)
            .filter(|(_, slots)| !slots.is_disjoint(&connected))
            .map(|(clause, _)| clause.clone())
            .collect()
    }

    /// The path from the root of a document to the nodes of an expression, and the expression that gives the document.
    fn rooted_path<'l>(&'l self, mut plan: &'l Plan) -> Option<(&'l Plan, KeyPath)> {
        let mut names = Vec::new();
        loop {
            plan = match &plan.op {
                Op::Path(Some(base), steps) => {
                    for step in steps.iter().rev() {
                        let Step::Axis { axis, test: StepTest::Name(name), .. } = step else {
                            return None;
                        };
                        names.push((*axis, name.clone()));
                    }
                    base
                }
                Op::Local(slot) => {
                    match self.own.iter().chain(&self.foreign).find(|clause| slot_of(clause) == Some(*slot)) {
                        Some(binding) => value_of(binding),
                        None => break,
                    }
                }
                _ => break,
            };
        }
        names.reverse();
        let is_attribute = names.last().is_some_and(|(axis, _)| *axis == Axis::Attribute);
        let is_downwards = names.iter().rev().skip(is_attribute.into()).all(|(axis, _)| *axis == Axis::Child);
        is_downwards.then(|| (plan, KeyPath { steps: names.into_iter().map(|(_, name)| name).collect(), is_attribute }))
    }
}

impl Planner {
    /// The access for a collection. `uses` is a copy of what consumes its documents, which it reads from `documents`.
    pub(super) fn access(&mut self, mut collection: Plan, documents: Slot, uses: Option<Plan>) -> Access {
        self.accesses += 1;
        let id = self.accesses;
        let is_correlated = self.varies(&collection, &|_| false);
        let collection = match &mut collection.op {
            Op::CallBuiltin(_, arguments, context) => {
                arguments.iter_mut().for_each(|argument| self.scans(argument, false));
                Collection::Call(arguments.pop(), context.clone())
            }
            _ => Collection::Variable(collection),
        };
        let mut access = Access {
            id,
            collection,
            slot: self.new_slot(),
            filter: None,
            invariant_filter: None,
            semi_join: None,
            keys: Vec::new(),
            key_joins: Vec::new(),
            has_condition: false,
            is_correlated,
            repeats: self.frame.repeats,
        };
        if let Some(uses) = uses {
            let chain = self.chain(uses);
            let links = self.classify_links(chain, documents);
            self.add_filters(&mut access, documents, &links);
        }
        access
    }

    fn classify_links(&mut self, chain: Vec<Link>, documents: Slot) -> Links {
        let mut links = Links { own_slots: HashSet::from([documents]), ..Links::default() };
        let mut dropped = HashSet::new();
        // Bindings that depend on no loop are substituted, because parameters are computed outside of the chain.
        let mut constants: Vec<(Slot, Plan)> = Vec::new();
        for link in chain.into_iter().take(CHAIN_LINKS_MAX) {
            let mut clause = match link {
                Link::For(slot, input) => for_clause(slot, input),
                Link::Let(slot, value) => Clause::Let { slot, declared_type: None, value },
                Link::Where(condition) => Clause::Where(condition),
                Link::Unknown(slot) => {
                    dropped.insert(slot);
                    continue;
                }
            };
            let slot = slot_of(&clause);
            let is_let = matches!(clause, Clause::Let { .. });
            let (Clause::For { input: value, .. } | Clause::Let { value, .. } | Clause::Where(value)) = &mut clause
            else {
                unreachable!("built above")
            };
            for (constant, definition) in &constants {
                // A copy of a constructor would make other nodes.
                if dependencies(definition).pure
                    || !matches!(self.type_of(definition).item, phoenixmldb_xdm::types::ItemType::Kind(_))
                {
                    self.substitute(value, *constant, definition);
                }
            }
            let is_own = reads_any(value, &links.own_slots);
            let is_foreign = reads_any(value, &links.foreign_slots);
            let is_usable = !reads_any(value, &dropped) && !self.declarations.traits(value).updates;
            if is_usable && is_own && (slot.is_none() || !is_foreign && self.can_ship(value, &links.own_slots)) {
                links.own_slots.extend(slot);
                links.own.push(clause);
            } else if is_usable && !is_own && (is_foreign || slot.is_some() && !is_let) {
                links.foreign_slots.extend(slot);
                links.foreign.push(clause);
            } else if let Some(slot) = slot {
                dropped.insert(slot);
                constants.extend((is_usable && !is_own).then(|| (slot, take(value))));
            }
        }
        links
    }

    fn add_filters(&mut self, access: &mut Access, documents: Slot, links: &Links) {
        // Each clause, and whether it differs between evaluations.
        let mut clauses: Vec<(Clause, bool)> = Vec::new();
        let mut correlated_slots = HashSet::new();
        let mut keys: Vec<Comparison> = Vec::new();
        let mut semi_joins: Vec<Clause> = Vec::new();
        let is_own = |slot: Slot| links.own_slots.contains(&slot);
        for clause in &links.own {
            let varies = |this: &Self, plan: &Plan| this.varies(plan, &is_own) || reads_any(plan, &correlated_slots);
            let mut clause = clause.clone();
            if let Clause::Where(condition) = &clause {
                let mut comparison = links.comparison(condition);
                if reads_any(condition, &links.foreign_slots) {
                    let Some(mut join) = comparison else { continue };
                    access.key_joins.extend(key_join(links, &join, documents));
                    let loops = links.loops_of(&join.other);
                    let is_selective = loops.iter().any(is_condition);
                    join.other = self.renamed(flwor(loops, join.other));
                    if self.declarations.traits(&join.other).reads_collections {
                        let is_wanted = is_selective && join.op == compare::Op::Eq && !varies(self, &join.own);
                        semi_joins.extend(
                            (is_wanted && self.can_ship(&join.own, &links.own_slots)).then(|| join.into_clause()),
                        );
                        continue;
                    }
                    clause = join.clone().into_clause();
                    comparison = Some(join);
                }
                if let Some(key) = comparison.filter(|key| key.op == compare::Op::Eq)
                    && varies(self, &key.other)
                    && !varies(self, &key.own)
                    && self.can_ship(&key.own, &links.own_slots)
                {
                    keys.push(key);
                    continue;
                }
                if !self.can_ship(value_of(&clause), &links.own_slots) {
                    continue;
                }
            }
            let is_correlated = varies(self, value_of(&clause));
            correlated_slots.extend(slot_of(&clause).filter(|_| is_correlated));
            clauses.push((clause, is_correlated));
        }
        access.has_condition = !keys.is_empty() || clauses.iter().any(|(clause, _)| is_condition(clause));
        access.is_correlated |= !keys.is_empty() || clauses.iter().any(|(_, is_correlated)| *is_correlated);
        let invariant: Vec<Clause> =
            clauses.iter().filter(|(_, is_correlated)| !is_correlated).map(|(clause, _)| clause.clone()).collect();
        if access.is_correlated {
            access.invariant_filter = self.filter(invariant.clone(), documents, &[]);
        }
        if keys.is_empty() {
            let clauses: Vec<Clause> = clauses.into_iter().map(|(clause, _)| clause).collect();
            if !semi_joins.is_empty() && !access.is_correlated {
                // The other inputs are read again by the join itself, so their scans hold on to their documents.
                access.semi_join =
                    self.repeatedly(|this| this.filter([clauses.clone(), semi_joins].concat(), documents, &[]));
            }
            access.filter = self.filter(clauses, documents, &[]);
            return;
        }
        let mut batched = invariant.clone();
        let mut probe_slots = Vec::new();
        for comparison in keys {
            let LookupKey { key, mut probe } = comparison.clone().into_key();
            let mut key = self.renamed(flwor(self.key_clauses(&invariant, &key), key));
            if !self.substitute(&mut key, documents, &local(access.slot)) {
                continue;
            }
            let probe_slot = self.new_slot();
            probe_slots.push(probe_slot);
            batched.push(Comparison { other: local(probe_slot), ..comparison }.into_clause());
            probe = self.renamed(probe);
            self.scans_of_values(&mut probe);
            access.keys.push(LookupKey { probe, key });
        }
        access.filter = self.filter(batched, documents, &probe_slots);
    }

    /// The bindings that a key needs, with their conditions. Without those, `id[@type = 'own']` would have the values of
    /// all `id` elements, which many documents may share.
    fn key_clauses(&self, clauses: &[Clause], key: &Plan) -> Vec<Clause> {
        let needed: HashSet<Slot> = bindings_for(clauses, key).iter().filter_map(slot_of).collect();
        let is_own = |condition: &Plan| {
            dependencies(condition).free.iter().all(|slot| needed.contains(slot))
                && !self.declarations.traits(condition).reads_documents
        };
        let is_used =
            |clause: &&Clause| slot_of(clause).map_or_else(|| is_own(value_of(clause)), |slot| needed.contains(&slot));
        clauses.iter().filter(is_used).cloned().collect()
    }

    /// The fragment that finds something in each document for which the clauses have a solution.
    fn filter(&mut self, mut clauses: Vec<Clause>, documents: Slot, probes: &[Slot]) -> Option<Remote> {
        // Bindings that no condition needs would only make more tuples.
        let conditions = Plan::from(Op::And(
            clauses.iter().filter(|clause| is_condition(clause)).map(|clause| value_of(clause).clone()).collect(),
        ));
        let needed: HashSet<Slot> =
            bindings_for(&clauses, &conditions).iter().chain(clauses.first()).filter_map(slot_of).collect();
        clauses.retain(|clause| slot_of(clause).is_none_or(|slot| needed.contains(&slot)));
        let selects_all = matches!(&clauses[..], [Clause::For { input: Plan { op: Op::Local(_), .. }, .. }]);
        if self.site == Site::Shard || selects_all || !matches!(clauses.first(), Some(Clause::For { .. })) {
            return None;
        }
        self.remote(&flwor(clauses, integer(1)), Shipment { probes, ..Shipment::of(documents) })
    }
}

/// The paths on which a comparison joins the documents with those of a collection.
fn key_join(links: &Links, join: &Comparison, documents: Slot) -> Option<KeyJoin> {
    let (other_root, other) = links.rooted_path(&join.other)?;
    let is_equality = join.op == compare::Op::Eq && join.id_context.is_none();
    let collection = literal_argument(other_root).filter(|_| is_equality && is_call_of(other_root, "collection"))?;
    let own = links.rooted_path(&join.own).filter(|(root, _)| matches!(root.op, Op::Local(slot) if slot == documents));
    Some(KeyJoin { own: own.map(|(_, path)| path), collection: collection.to_string(), other })
}
