//! Translates full-text searches, their scores and their statistics, which text indexes supply to the columns.

use super::expression::{ColumnPlan, Expression, PlannedSearch, SearchUse};
use super::translate::{Translator, is_constant};
use crate::compile::SearchCall;
use crate::compile::plan::{Op, Plan};
use crate::context::DynamicContext;
use crate::distribute::text_search::{texts_of, word_query};
use crate::fulltext::inverted::WordQuery;
use crate::fulltext::ranking::{Bm25, Statistics};
use crate::functions::ranking::{BM25, RELEVANCE, arguments_of};
use phoenixmldb_xdm::types::Occurrence;

/// A search of a [`ColumnPlan`], with the values of one request.
#[derive(Debug)]
pub struct ColumnSearch {
    /// What the searched nodes have to contain.
    pub words: WordQuery,
    /// What the plan computes from it.
    pub used_for: SearchUse,
    /// For a score.
    pub bm25: Option<Bm25>,
}

impl ColumnPlan {
    /// Each full-text search of the plan, if the positions of words can answer it.
    #[must_use]
    pub fn bind_searches(&self, context: &DynamicContext) -> Vec<Option<ColumnSearch>> {
        let mut runner = self.calls.runner(context);
        let bind = |&PlannedSearch { arguments, used_for }: &PlannedSearch| {
            let texts = texts_of(&runner.call(arguments, []).ok()?.iter().next()?)?;
            if matches!(used_for, SearchUse::Test | SearchUse::Statistics) {
                return Some(ColumnSearch { words: word_query(&texts)?, used_for, bm25: None });
            }
            let (statistics, search) = texts.split_first()?;
            let [statistics] = statistics.as_slice() else { return None };
            let words = word_query(search)?;
            Some(ColumnSearch {
                bm25: Some(Statistics::parse(statistics)?.bm25(words.scored_phrases())),
                words,
                used_for,
            })
        };
        self.searches.iter().map(bind).collect()
    }
}

impl Translator<'_> {
    /// `call` takes the items as its first argument, and `arguments` are those that an index needs.
    pub(super) fn indexed_call(&mut self, call: &Plan, arguments: &[Plan], used_for: SearchUse) -> Expression {
        let mut test = call.clone();
        let Op::CallBuiltin(_, operands, _) = &mut test.op else { unreachable!("a search is a call") };
        if !operands[1..].iter().all(is_constant) {
            return self.unknown("a search that differs between documents, or leaves out some content");
        }
        let items = self.expression(&std::mem::replace(&mut operands[0], self.parameter(0)));
        let items =
            if used_for == SearchUse::Bm25 { Expression::Checked(items.into(), Occurrence::One, None) } else { items };
        operands[1..].iter_mut().for_each(|operand| *operand = self.hoisted(operand));
        let arguments = self.constant_call(&Plan::from(Op::SquareArray(arguments.to_vec())));
        self.searches.push(PlannedSearch { arguments, used_for });
        Expression::Search { items: items.into(), search: self.searches.len() - 1, used_for, test: self.add_call(test) }
    }

    /// Whether an expression is a score, or arithmetic with one.
    pub(super) fn is_scored(&self, plan: &Plan) -> bool {
        match &plan.op {
            Op::Local(slot) => self.scores.contains(slot),
            Op::Arithmetic(_, left, right) => crate::stack::deeper(|| self.is_scored(left) || self.is_scored(right)),
            _ => arguments_of(plan, RELEVANCE).or_else(|| arguments_of(plan, BM25)).is_some(),
        }
    }

    /// `None` unless the expression is a search, a score, or arithmetic with a score. Scores are nearly all distinct, so that
    /// remembering calls of the engine would only cost time.
    pub(super) fn search_or_score(&mut self, plan: &Plan) -> Option<Expression> {
        if let Some(call) = SearchCall::of(plan) {
            return Some(self.indexed_call(plan, &call.search, SearchUse::Test));
        }
        for (name, used_for) in [(RELEVANCE, SearchUse::Relevance), (BM25, SearchUse::Bm25)] {
            if let Some([_, arguments @ ..]) = arguments_of(plan, name) {
                return Some(self.indexed_call(plan, arguments, used_for));
            }
        }
        let Op::Arithmetic(op, left, right) = &plan.op else { return None };
        self.is_scored(plan).then(|| Expression::Arithmetic(*op, self.boxed(left), self.boxed(right)))
    }
}
