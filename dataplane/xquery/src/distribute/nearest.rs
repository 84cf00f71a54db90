//! Recognizes a page that is sorted by the similarity of stored vectors with a given one, which a vector index can serve.
//!
//! ```text
//!  for $c in $documents/*[year ge 2024] order by dbxml:similarity($c/embedding, $q) descending return …
//! ```
//!
//! The *fields* are the nodes that the path selects without its predicates, here `*/embedding`.
//!
//! Soundness: the first key of each tuple is computed from some fields of its document, and is empty without any. A bound for the
//! similarity of each field is therefore one for the tuples of the document, unless a key takes several fields at once.

use super::columnar::ColumnPlan;
use super::document_query::{Compiled, DocumentQuery};
use super::field_path::FieldPath;
use super::index_predicates::Condition;
use super::reduction::Reduction;
use super::text_search::{are_independent, definition, is_downward, key_of, levels, nodes_at};
use super::typed_values::ComparedAs;
use crate::compile::expressions::{count_where, flwor, integer, is_streaming};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step, mirrored};
use crate::compile::{dependencies, reads};
use crate::context::DynamicContext;
use crate::functions::vectors::{SIMILARITY, VECTOR, arguments_of, candidates};
use crate::stack::deeper;
use crate::vectors::read;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::{Function, Item, Sequence};
use std::slice::from_ref;

/// How a fragment runs on a vector index.
#[derive(Debug)]
pub struct Nearest {
    /// Selects the fields by their names.
    pub field_path: FieldPath,
    /// The fields, as a condition without values.
    pub fields: Condition,
    /// Whether a key may take several fields that are not siblings.
    pub may_combine_fields: bool,
    /// Selects at least the documents that have tuples, without comparing vectors. `None` if there are no conditions.
    pub filter: Option<ColumnPlan>,
    /// Yields an array with the vector and the options, and then one with the vector and the bound of each minimum.
    arguments: DocumentQuery,
}

/// A search with the values of one request.
#[derive(Debug)]
pub struct BoundNearest {
    /// What the fields are compared with.
    pub vector: Vec<f32>,
    /// For an approximate search, how many vectors each shard considers.
    pub candidates: Option<usize>,
    /// A document has no tuples unless one of its fields is at least this similar.
    pub minimum: Option<f64>,
}

/// Downward steps from the document node.
#[derive(Clone, Default)]
struct Route {
    steps: Vec<Step>,
    /// How many of them lead to a single node: that of a `for` variable, or the context item.
    to_single: usize,
}

/// A call of `dbxml:similarity` for some fields.
struct Similarity<'p> {
    route: Route,
    vector: &'p Plan,
    options: &'p [Plan],
}

struct Analysis<'p> {
    documents: Slot,
    clauses: &'p [Clause],
    /// What every tuple satisfies, each with its context item.
    conditions: Vec<(&'p Plan, Option<Route>)>,
}

fn without_conversion(plan: &Plan) -> &Plan {
    if let Some([value]) = arguments_of(plan, VECTOR) { value } else { plan }
}

impl<'p> Analysis<'p> {
    /// The route to all nodes that an expression may select. Records the predicates on the way to a `for` variable.
    fn route(&mut self, plan: &'p Plan, focus: Option<&Route>, is_input: bool) -> Option<Route> {
        let record = |this: &mut Self, predicates: &'p [Predicate], route: &Route| {
            for predicate in predicates.iter().filter(|_| is_input) {
                let (Predicate::Condition(condition) | Predicate::General(condition)) = predicate else { continue };
                this.conditions.push((condition, Some(Route { to_single: route.steps.len(), ..route.clone() })));
            }
        };
        match &plan.op {
            Op::Local(slot) if *slot == self.documents => Some(Route::default()),
            Op::Local(wanted) => self.clauses.iter().find_map(|clause| match clause {
                Clause::Let { slot, value, .. } if slot == wanted => deeper(|| self.route(value, None, false)),
                Clause::For { slot, input, .. } if slot == wanted => deeper(|| self.route(input, None, false))
                    .map(|route| Route { to_single: route.steps.len(), ..route }),
                _ => None,
            }),
            Op::ContextItem => focus.cloned(),
            Op::Filter(base, predicates) => {
                deeper(|| self.route(base, focus, is_input)).inspect(|route| record(self, predicates, route))
            }
            Op::Path(base, steps) => {
                let mut route = match base {
                    Some(base) => deeper(|| self.route(base, focus, is_input))?,
                    None => focus?.clone(),
                };
                for step in steps {
                    let Step::Axis { axis, test, predicates } = step else { return None };
                    is_downward(*axis).then_some(())?;
                    route.steps.push(Step::Axis { axis: *axis, test: test.clone(), predicates: Vec::new() });
                    record(self, predicates, &route);
                }
                Some(route)
            }
            _ => None,
        }
    }

    fn similarity(&mut self, plan: &'p Plan, focus: Option<&Route>) -> Option<Similarity<'p>> {
        let [one, other, options @ ..] = arguments_of(definition(plan, self.clauses), SIMILARITY)? else { return None };
        let (fields, vector) = if are_independent(from_ref(other)) { (one, other) } else { (other, one) };
        (are_independent(from_ref(vector)) && are_independent(options)).then_some(())?;
        Some(Similarity { route: self.route(without_conversion(fields), focus, false)?, vector, options })
    }

    /// Adds the vector and the bound of each comparison that requires a similarity of some fields.
    fn add_minimums(&mut self, condition: &'p Plan, focus: Option<&Route>, fields: &str, found: &mut Vec<Vec<Plan>>) {
        match &condition.op {
            Op::And(parts) => parts.iter().for_each(|part| deeper(|| self.add_minimums(part, focus, fields, found))),
            Op::GeneralCompare(op, left, right, _) | Op::ValueCompare(op, left, right, _) => {
                for (op, value, bound) in [(*op, left, right), (mirrored(*op), right, left)] {
                    if matches!(op, compare::Op::Gt | compare::Op::Ge)
                        && are_independent(from_ref(bound))
                        && let Some(call) = self.similarity(value, focus)
                        && key_of(&call.route.steps) == fields
                    {
                        found.push(vec![call.vector.clone(), Plan::clone(bound)]);
                    }
                }
            }
            _ => {}
        }
    }
}

/// The clauses that do not depend on a similarity. Leaving one out only adds tuples.
fn without_similarities(clauses: &[Clause]) -> Vec<Clause> {
    let mut unknown: Vec<Slot> = Vec::new();
    let mut kept = Vec::new();
    for clause in clauses {
        let is_unknown = |plan: &Plan| {
            count_where(plan, &|plan| arguments_of(plan, SIMILARITY).is_some()) > 0
                || dependencies(plan).free.iter().any(|slot| unknown.contains(slot))
        };
        match clause {
            Clause::Let { slot, value, .. } if is_unknown(value) => unknown.push(*slot),
            Clause::Where(condition) if is_unknown(condition) => {}
            Clause::For { input, .. } if !kept.is_empty() && is_unknown(input) => break,
            _ => kept.push(clause.clone()),
        }
    }
    kept
}

impl Nearest {
    pub(super) fn of(compiled: &Compiled, reduction: &Reduction) -> Option<Self> {
        let body = &compiled.program.body;
        let (Reduction::First(..), Op::Flwor(clauses, _)) = (reduction, &body.op) else { return None };
        let (Clause::OrderBy { keys, .. }, clauses) = clauses.split_last()? else { return None };
        let key = keys.first().filter(|key| key.descending && !key.empty_greatest)?;
        let mut analysis = Analysis { documents: compiled.documents, clauses, conditions: Vec::new() };
        let Similarity { route, vector, options } = analysis.similarity(&key.key, None)?;
        let is_simple = compiled.program.context_item.is_none() && reads(body, compiled.documents).0 == 1;
        (is_simple && clauses.iter().all(is_streaming)).then_some(())?;
        for clause in clauses {
            match clause {
                Clause::For { allowing_empty: false, input, .. } => drop(analysis.route(input, None, true)),
                Clause::Where(condition) => analysis.conditions.push((condition, None)),
                _ => {}
            }
        }
        let conditions = std::mem::take(&mut analysis.conditions);
        let mut arrays = vec![[from_ref(vector), options].concat()];
        let fields = key_of(&route.steps);
        for (condition, focus) in &conditions {
            analysis.add_minimums(condition, focus.as_ref(), &fields, &mut arrays);
        }
        let filter =
            || ColumnPlan::of(&compiled.with_body(flwor(without_similarities(clauses), integer(1))), &Reduction::None);
        let arrays = arrays.into_iter().map(|members| Plan::from(Op::SquareArray(members))).collect();
        Some(Self {
            field_path: FieldPath::new(&route.steps)?,
            may_combine_fields: levels(&route.steps[route.to_single..]).is_none_or(|levels| levels > 1),
            fields: Condition::new(&nodes_at(compiled, route.steps).1, ComparedAs::Untyped, Vec::new())?,
            filter: (!conditions.is_empty()).then(filter),
            arguments: compiled.with_body(Plan::from(Op::Sequence(arrays))).optimized(),
        })
    }

    /// `None`: there is no vector, or an argument raises an error that the fragment has to report.
    #[must_use]
    pub fn bind(&self, context: &DynamicContext) -> Option<BoundNearest> {
        let arrays = self.arguments.runner(context).run(Sequence::Empty).ok()?;
        let mut arrays = arrays.iter().filter_map(|item| match item {
            Item::Function(Function::Array(array)) => Some(array),
            _ => None,
        });
        let own = arrays.next()?;
        let vector = read(own.member(0)?).ok()??;
        let minimums = arrays.filter_map(|array| {
            let bound = array.member(1)?.single()?;
            let bound =
                bound.as_atomic().filter(|bound| bound.type_of().is_numeric() || bound.as_json_number().is_some());
            bound?.to_double().filter(|bound| {
                !bound.is_nan()
                    && read(array.member(0).unwrap_or(&Sequence::Empty)).ok().flatten().as_ref() == Some(&vector)
            })
        });
        let minimum = minimums.reduce(f64::max);
        Some(BoundNearest { candidates: own.member(1).map_or(Ok(None), candidates).ok()?, minimum, vector })
    }
}
