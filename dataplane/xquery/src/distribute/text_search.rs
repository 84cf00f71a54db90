//! Recognises fragments that a shard can answer from the positions of words, without tokenizing any document.
//!
//! ```text
//!  count($documents/article[body contains text 'x'])          the number of hits
//!  $documents/article[body contains text 'x']/title           `$hits/title`
//!  ft:statistics($documents/article/body, '{0}', 'x')         the statistics of all fields
//! ```
//!
//! The *fields* are the searched nodes, here `article/body`, and the *subjects* are the nodes that the search selects.
//! A *hit* is a subject with a field that matches.
//!
//! Soundness: the fragment reads its documents only through the path to the subjects, and yields nothing without a hit.
//! The search is a condition that does not depend on the position, so it may be checked before all others.

use super::combine::Combine;
use super::document_query::{Compiled, DocumentQuery};
use super::field_path::FieldPath;
use super::index_predicates::Condition;
use super::nodes::{Place, Scope, constant};
use super::reduction::Reduction;
use super::typed_values::ComparedAs;
use crate::compile::expressions::{are_conditions, each_plan_mut, is_streaming, uses_focus};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step};
use crate::compile::{SearchCall, dependencies, reads};
use crate::context::DynamicContext;
use crate::fulltext::inverted::WordQuery;
use crate::fulltext::ranking::{Bm25, Statistics, normalized};
use crate::fulltext::{Search, plain};
use crate::functions::ranking::{BM25, RELEVANCE, STATISTICS, arguments_of};
use crate::limits::CONDITION_SEARCH_BYTES_MAX;
use crate::syntax::parse_selection;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::{Function, Item, Sequence};

/// How a fragment runs on the positions of words.
#[derive(Debug)]
pub struct TextSearch {
    /// Identifies the path to the fields, so that fragments can share their positions.
    pub path: String,
    /// Yields the fields of a document.
    pub fields: DocumentQuery,
    /// The same, for names alone.
    pub field_path: Option<FieldPath>,
    /// Where the subject of a field is.
    pub subject: Subject,
    /// What the fragment does with the hits.
    pub goal: Goal,
    /// Yields an array with the search, and then one for each score, with its statistics and its search.
    arguments: DocumentQuery,
    /// Where the fields are.
    place: Place,
}

/// The place of a subject among the ancestors of its field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Subject {
    /// This many levels above the field.
    Above(usize),
    /// This many levels below the document node.
    AtDepth(usize),
}

/// What a fragment computes from a search.
#[derive(Debug)]
pub enum Goal {
    /// The [`Statistics`] of all fields.
    Statistics,
    /// The number of hits.
    Count,
    /// The result of this query, which takes the hits of a document in place of the document.
    Hits(DocumentQuery),
    /// Tuples whose first sort key is the score, in descending order.
    Ranked {
        /// Takes one hit followed by its score, and yields its tuples.
        tuples: DocumentQuery,
        /// Whether the score is [`Bm25::relevance`] rather than [`Bm25::score`].
        is_normalized: bool,
    },
}

/// A search with the values of one request.
#[derive(Debug)]
pub struct BoundSearch {
    /// What the fields have to contain.
    pub words: WordQuery,
    /// For [`Goal::Ranked`].
    pub bm25: Option<Bm25>,
}

impl TextSearch {
    /// The nodes that the search looks at, as a condition without values. `None`: an index cannot tell.
    #[must_use]
    pub fn field_condition(&self, bound: &BoundSearch) -> Option<Condition> {
        Condition::new(&self.place, compared_words(&bound.words)?, Vec::new())
    }

    /// The score of a field of `length` words, given the count of each scored phrase in it. Zero without a ranking.
    #[must_use]
    pub fn score(&self, bound: &BoundSearch, counts: impl Iterator<Item = (usize, usize)>, length: usize) -> f64 {
        let score = bound.bm25.as_ref().map_or(0.0, |bm25| bm25.score_of(counts, length));
        if matches!(self.goal, Goal::Ranked { is_normalized: true, .. }) { normalized(score) } else { score }
    }

    /// `None`: the search needs the texts themselves, or raises an error that the fragment has to report.
    #[must_use]
    pub fn bind(&self, context: &DynamicContext) -> Option<BoundSearch> {
        let arrays = self.arguments.runner(context).run(Sequence::Empty).ok()?;
        let mut arrays = arrays.iter().map(|array| texts_of(&array));
        let search = arrays.next()??;
        let scores: Vec<Vec<Vec<String>>> = arrays.collect::<Option<_>>()?;
        let words = word_query(&search)?;
        let Some(score) = scores.first() else { return Some(BoundSearch { words, bm25: None }) };
        let [statistics] = score.first()?.as_slice() else { return None };
        let bm25 = Statistics::parse(statistics)?.bm25(words.scored_phrases());
        let is_same_search = score[1..] == search[..] && scores.iter().all(|other| other == score);
        is_same_search.then_some(BoundSearch { words, bm25: Some(bm25) })
    }
}

/// How the terms of a search are compared. `None`: indexes lack their form.
#[must_use]
pub fn compared_words(words: &WordQuery) -> Option<ComparedAs> {
    let form = Some(words.form()).filter(|form| !form.case_sensitive && !form.diacritics_sensitive)?;
    Some(form.stems_of.map_or(ComparedAs::Word, ComparedAs::Stem))
}

/// Parses the arguments of a [`SearchCall`]. `None`: they are invalid, or positions cannot answer the search.
pub(super) fn word_query(search: &[Vec<String>]) -> Option<WordQuery> {
    let (selection, texts) = match (search.first()?.as_slice(), &search[1..]) {
        ([selection], texts) => (parse_selection(selection).ok()?, texts.to_vec()),
        ([], [text]) if text.len() == 1 => plain::parse(&text[0]).ok()?,
        _ => return None,
    };
    Search::new(&selection, &texts).ok()?.word_query()
}

/// The members of an array, if they are strings of moderate size.
pub(super) fn texts_of(array: &Item) -> Option<Vec<Vec<String>>> {
    let Item::Function(Function::Array(members)) = array else { return None };
    let mut room_bytes = CONDITION_SEARCH_BYTES_MAX;
    let mut text = |item: Item| {
        let text = item.as_atomic()?.as_text()?.to_string();
        room_bytes = room_bytes.checked_sub(text.len() + 1)?;
        Some(text)
    };
    members.iter().map(|member| member.iter().map(&mut text).collect()).collect()
}

/// What a relative path starts from.
#[derive(Clone, Copy)]
pub(super) enum Start {
    Focus,
    Variable(Slot),
}

pub(super) const fn is_downward(axis: Axis) -> bool {
    matches!(axis, Axis::Child | Axis::Attribute | Axis::SelfNode | Axis::Descendant | Axis::DescendantOrSelf)
}

fn is_plain(step: &Step) -> bool {
    matches!(step, Step::Axis { axis, predicates, .. } if is_downward(*axis) && predicates.is_empty())
}

/// The steps of an expression that only goes downward, without predicates.
pub(super) fn plain_steps(plan: &Plan, start: Start) -> Option<Vec<Step>> {
    match (&plan.op, start) {
        (Op::ContextItem, Start::Focus) => Some(Vec::new()),
        (Op::Local(slot), Start::Variable(wanted)) if *slot == wanted => Some(Vec::new()),
        (Op::Path(None, steps), Start::Focus) if steps.iter().all(is_plain) => Some(steps.clone()),
        (Op::Path(Some(base), steps), _) if steps.iter().all(is_plain) => {
            let mut all = plain_steps(base, start)?;
            all.extend(steps.iter().cloned());
            Some(all)
        }
        _ => None,
    }
}

/// Steps have no equality of their own. Plain ones consist of an axis and a node test, which this text spells out.
pub(super) fn key_of(steps: &[Step]) -> String {
    format!("{steps:?}")
}

pub(super) fn are_independent(arguments: &[Plan]) -> bool {
    arguments.iter().all(|argument| {
        let found = dependencies(argument);
        found.free.is_empty() && !found.fixed && !uses_focus(argument)
    })
}

/// A search of the fields that some steps lead to.
struct FieldSearch {
    steps: Vec<Step>,
    arguments: Vec<Plan>,
}

impl FieldSearch {
    fn new(searched: &Plan, arguments: &[Plan], start: Start) -> Option<Self> {
        let steps = plain_steps(searched, start)?;
        are_independent(arguments).then(|| Self { steps, arguments: arguments.to_vec() })
    }

    /// Takes a search that a condition requires out of it.
    fn take(condition: &mut Plan, start: Start) -> Option<Self> {
        if let Op::And(parts) = &mut condition.op {
            return parts.iter_mut().find_map(|part| Self::take(part, start));
        }
        let call = SearchCall::of(condition)?;
        let found = Self::new(&call.searched, &call.search, start)?;
        condition.op = Op::Const(true.into());
        Some(found)
    }

    fn take_from_predicates(predicates: &mut Vec<Predicate>) -> Option<Self> {
        are_conditions(predicates).then_some(())?;
        let found = predicates.iter_mut().find_map(|predicate| match predicate {
            Predicate::Condition(condition) => Self::take(condition, Start::Focus),
            _ => None,
        })?;
        predicates.retain(|predicate| !matches!(predicate, Predicate::Condition(condition) if is_true(condition)));
        Some(found)
    }

    /// The search of `let score $s := … where $s > 0`, since only a hit has a positive score.
    fn of_positive_score(clauses: &[Clause], start: Start) -> Option<Self> {
        clauses.iter().find_map(|clause| {
            let Clause::Where(condition) = clause else { return None };
            let (Op::GeneralCompare(compare::Op::Gt, score, least, _)
            | Op::ValueCompare(compare::Op::Gt, score, least, _)) = &condition.op
            else {
                return None;
            };
            constant(least).filter(|least| least.type_of().is_numeric())?.to_double().filter(|least| *least >= 0.0)?;
            let [searched, _, search @ ..] = arguments_of(definition(score, clauses), RELEVANCE)? else { return None };
            Self::new(searched, search, start)
        })
    }
}

fn is_true(plan: &Plan) -> bool {
    matches!(&plan.op, Op::Const(value) if matches!(value.effective_boolean_value(), Ok(true)))
}

/// The value of a variable that one of the clauses binds with `let`, or else the expression itself.
pub(super) fn definition<'p>(plan: &'p Plan, clauses: &'p [Clause]) -> &'p Plan {
    let value = clauses.iter().find_map(|clause| match (clause, &plan.op) {
        (Clause::Let { slot, value, .. }, Op::Local(read)) if slot == read => Some(value),
        _ => None,
    });
    value.unwrap_or(plan)
}

fn filtered(slot: Slot, predicates: Vec<Predicate>) -> Plan {
    let items = Plan::from(Op::Local(slot));
    if predicates.is_empty() { items } else { Plan::from(Op::Filter(Box::new(items), predicates)) }
}

/// Makes an expression read the hits from `documents`. Returns the steps to the subjects, and the search.
fn take_search(plan: &mut Plan, documents: Slot) -> Option<(Vec<Step>, FieldSearch)> {
    let from_documents = |plan: &Plan| plain_steps(plan, Start::Variable(documents));
    match &mut plan.op {
        Op::Path(Some(base), steps) => {
            let Some(mut subjects) = from_documents(base) else { return take_search(base, documents) };
            let at = steps.iter().position(|step| !is_plain(step))?;
            let Step::Axis { axis, predicates, .. } = &mut steps[at] else { return None };
            is_downward(*axis).then_some(())?;
            let search = FieldSearch::take_from_predicates(predicates)?;
            let hits = filtered(documents, std::mem::take(predicates));
            subjects.extend(steps.drain(..=at));
            if steps.is_empty() {
                *plan = hits;
            } else {
                **base = hits;
            }
            Some((subjects, search))
        }
        Op::Filter(base, predicates) => {
            let Some(subjects) = from_documents(base) else { return take_search(base, documents) };
            let search = FieldSearch::take_from_predicates(predicates)?;
            *plan = filtered(documents, std::mem::take(predicates));
            Some((subjects, search))
        }
        Op::SimpleMap(first, _) => take_search(first, documents),
        Op::Flwor(clauses, _) => {
            let (Clause::For { slot, allowing_empty: false, position: None, input, .. }, rest) =
                clauses.split_first_mut()?
            else {
                return None;
            };
            let Some(subjects) = from_documents(input) else { return take_search(input, documents) };
            let start = Start::Variable(*slot);
            let streaming = rest.iter().take_while(|clause| is_streaming(clause)).count();
            let rest = &mut rest[..streaming];
            let search = rest.iter_mut().find_map(|clause| match clause {
                Clause::Where(condition) => FieldSearch::take(condition, start),
                _ => None,
            });
            let search = search.or_else(|| FieldSearch::of_positive_score(rest, start))?;
            *input = filtered(documents, Vec::new());
            clauses.retain(|clause| !matches!(clause, Clause::Where(condition) if is_true(condition)));
            Some((subjects, search))
        }
        _ => None,
    }
}

/// How many levels some steps descend, if that is fixed.
pub(super) fn levels(steps: &[Step]) -> Option<usize> {
    let of_step = |step: &Step| match step {
        Step::Axis { axis: Axis::Child | Axis::Attribute, .. } => Some(1_usize),
        Step::Axis { axis: Axis::SelfNode, .. } => Some(0),
        _ => None,
    };
    steps.iter().map(of_step).sum()
}

fn subject_of(subjects: &[Step], fields: &[Step]) -> Option<Subject> {
    levels(fields).map(Subject::Above).or_else(|| levels(subjects).map(Subject::AtDepth))
}

/// The expression for some steps from the documents, and where its nodes are.
pub(super) fn nodes_at(compiled: &Compiled, steps: Vec<Step>) -> (Plan, Place) {
    let roots = Plan::from(Op::Local(compiled.documents));
    let nodes = if steps.is_empty() { roots } else { Plan::from(Op::Path(Some(Box::new(roots)), steps)) };
    let place = Scope::new(compiled.documents).items(&nodes).map(|items| items.place).unwrap_or_default();
    (nodes, place)
}

/// Whether an expression yields one item for each hit.
fn is_each_hit(plan: &Plan, hits: Slot) -> bool {
    let is_hits = |plan: &Plan| matches!(plan.op, Op::Local(slot) if slot == hits);
    match &plan.op {
        Op::Flwor(clauses, result) => match (&clauses[..], &result.op) {
            ([Clause::For { slot, declared_type: None, input, .. }], Op::Local(read)) => slot == read && is_hits(input),
            _ => false,
        },
        _ => is_hits(plan),
    }
}

/// The tuples of a ranking, and the arguments of the scores that they no longer compute.
struct Ranking {
    tuples: Plan,
    scores: Vec<Vec<Plan>>,
    is_normalized: bool,
}

/// Makes a loop over the hits that is sorted by their score read one hit and its score from `hits`.
fn ranking(mut plan: Plan, hits: Slot, fields: &[Step]) -> Option<Ranking> {
    let member = |position: i64| filtered(hits, vec![Predicate::Position(position)]);
    let Op::Flwor(clauses, _) = &mut plan.op else { return None };
    let [Clause::For { slot, .. }, between @ .., Clause::OrderBy { keys, .. }] = &clauses[..] else { return None };
    let start = Start::Variable(*slot);
    let key = keys.first().filter(|key| key.descending && between.iter().all(is_streaming))?;
    let key = definition(&key.key, between);
    let is_normalized = arguments_of(key, RELEVANCE).is_some();
    // `ft:bm25` takes a single field.
    (is_normalized || fields.is_empty()).then_some(())?;
    let name = if is_normalized { RELEVANCE } else { BM25 };
    let score_arguments = |plan: &Plan| {
        let (searched, arguments) = arguments_of(plan, name)?.split_first()?;
        let search = FieldSearch::new(searched, arguments, start)?;
        (key_of(&search.steps) == key_of(fields)).then_some(search.arguments)
    };
    score_arguments(key)?;
    let Some(Clause::For { input, .. }) = clauses.first_mut() else { return None };
    let source = match &mut input.op {
        Op::Filter(base, predicates) => are_conditions(predicates).then_some(&mut base.op)?,
        op => op,
    };
    matches!(source, Op::Local(slot) if *slot == hits).then_some(())?;
    *source = member(1).op;
    let mut scores = Vec::new();
    each_plan_mut(&mut plan, &mut |plan| {
        if let Some(arguments) = score_arguments(plan) {
            scores.push(arguments);
            *plan = member(2);
        }
    });
    Some(Ranking { tuples: plan, scores, is_normalized })
}

/// The operand of an aggregate, or else the whole body.
fn items_of(body: &mut Plan) -> Option<&mut Plan> {
    if Combine::of(body).is_none() {
        return Some(body);
    }
    match &mut body.op {
        Op::Count(operand) | Op::Exists(operand, _) => Some(&mut **operand),
        Op::CallBuiltin(_, arguments, _) => arguments.first_mut(),
        _ => None,
    }
}

/// `None`: the fragment has no search, or one whose fields the analysis does not recognise.
pub(super) fn text_search(compiled: &Compiled, reduction: &Reduction) -> Option<TextSearch> {
    let documents = compiled.documents;
    let body = &compiled.program.body;
    if compiled.program.context_item.is_some() || reads(body, documents).0 != 1 {
        return None;
    }
    let query = |body: Plan| compiled.with_body(body).optimized();
    let finish = |steps: Vec<Step>, subject: Subject, goal: Goal, arguments: Vec<Vec<Plan>>| {
        let path = key_of(&steps);
        let field_path = FieldPath::new(&steps);
        let (fields, place) = nodes_at(compiled, steps);
        let arrays = arguments.into_iter().map(|members| Plan::from(Op::SquareArray(members))).collect();
        let arguments = query(Plan::from(Op::Sequence(arrays)));
        TextSearch { path, fields: query(fields), field_path, subject, goal, arguments, place }
    };
    if let Some([searched, arguments @ ..]) = arguments_of(body, STATISTICS)
        && let Some(search) = FieldSearch::new(searched, arguments, Start::Variable(documents))
    {
        return Some(finish(search.steps, Subject::Above(0), Goal::Statistics, vec![search.arguments]));
    }
    let mut rest = body.clone();
    let (mut steps, search) = take_search(items_of(&mut rest)?, documents)?;
    let subject = subject_of(&steps, &search.steps)?;
    let is_sorted = matches!(reduction, Reduction::First(..));
    let ranked = if is_sorted { ranking(rest.clone(), documents, &search.steps) } else { None };
    let mut arguments = vec![search.arguments];
    let goal = match ranked {
        Some(Ranking { tuples, scores, is_normalized }) => {
            arguments.extend(scores);
            Goal::Ranked { tuples: query(tuples), is_normalized }
        }
        None if matches!(&rest.op, Op::Count(items) if is_each_hit(items, documents)) => Goal::Count,
        None => Goal::Hits(query(rest)),
    };
    steps.extend(search.steps);
    Some(finish(steps, subject, goal, arguments))
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use super::*;

    fn goal(fragment: &str) -> Option<(&'static str, Subject)> {
        let search = analyzed(fragment).text_search?;
        let goal = match search.goal {
            Goal::Statistics => "statistics",
            Goal::Count => "count",
            Goal::Hits(_) => "hits",
            Goal::Ranked { .. } => "ranked",
        };
        Some((goal, search.subject))
    }

    #[test]
    fn searches_along_plain_paths_are_recognised() {
        let ranked = |order: &str| {
            format!(
                "(#first 3 #) {{ for $a in $D/a[b contains text 'x'] let $s := ft:relevance($a/b, '1 1 1', '{{0}}', 'x') \
                 order by {order} return [$s, 1] }}"
            )
        };
        for (fragment, expected) in [
            ("count($D/a[b contains text 'x'])", ("count", Subject::Above(1))),
            ("count(for $a in $D//a where ft:contains($a, 'x') return $a)", ("count", Subject::Above(0))),
            ("count($D/a[ft:contains(., 'x', map { 'lenient': true() })])", ("count", Subject::Above(0))),
            ("count($D/a[@k = 1 and .//b contains text 'x'])", ("hits", Subject::AtDepth(1))),
            ("($D/a)[b/@c contains text 'x']/title", ("hits", Subject::Above(2))),
            ("ft:statistics($D/a/b, '{0}', 'x')", ("statistics", Subject::Above(0))),
            (ranked("$s descending").as_str(), ("ranked", Subject::Above(1))),
            (ranked("$s").as_str(), ("hits", Subject::Above(1))),
        ] {
            assert_eq!(goal(fragment), Some(expected), "{fragment}");
        }
    }

    #[test]
    fn searches_that_depend_on_more_than_their_fields_are_not() {
        for fragment in [
            "$D/a[1][b contains text 'x']",
            "$D/a[b contains text 'x'][1]",
            "$D/a[b[1] contains text 'x']",
            "$D/a[b contains text {c}]",
            "$D/a[b contains text 'x' or @k]",
            "$D/a[not(b contains text 'x')]",
            "$D/a[../b contains text 'x']",
            "$D//a[.//b contains text 'x']",
            "for $a at $i in $D/a where $a contains text 'x' return $i",
            "for $a in $D/a count $i where $a contains text 'x' return $i",
        ] {
            assert_eq!(goal(fragment), None, "{fragment}");
        }
    }
}
