//! `ft:words`, and the steps into which the planner divides it.

use super::args::Args;
use super::fulltext::each_searched_text;
use super::signature::{FunctionEntry, function};
use crate::context::FULL_TEXT_NAMESPACE as FT;
use crate::eval::CallContext;
use crate::fulltext::suggestions::{WordCounts, prefix_of};
use crate::fulltext::words::{Form, words};
use crate::limits::SUGGESTIONS_DEFAULT;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Function, Item, Map, Sequence};
use std::collections::BTreeSet;

pub(crate) const WORDS: &str = "words";

/// `ft:word-counts($items, $prefix)`: the [`WordCounts`] of the items, as a string.
pub(crate) const WORD_COUNTS: &str = "word-counts";

/// `ft:frequent-words($counts, $limit)`: the result of `ft:words` for the items of all these counts.
pub(crate) const FREQUENT_WORDS: &str = "frequent-words";

pub(super) const TABLE: &[FunctionEntry] = &[
    function(FT, WORDS, &["item()*", "xs:string?", "xs:integer"], "map(*)*", |ctx, args| {
        let args = Args::new(args);
        let limit = limit(&args, 2)?;
        Ok(as_maps(count(ctx, &args)?, limit))
    })
    .required(2),
    function(FT, WORD_COUNTS, &["item()*", "xs:string?"], "xs:string", |ctx, args| {
        Ok(Sequence::string(count(ctx, &Args::new(args))?.to_string()))
    }),
    function(FT, "add-word-counts", &["xs:string*"], "xs:string", |ctx, args| {
        Ok(Sequence::string(sum(ctx, &args[0])?.to_string()))
    }),
    function(FT, FREQUENT_WORDS, &["xs:string*", "xs:integer"], "map(*)*", |ctx, args| {
        let args = Args::new(args);
        let limit = limit(&args, 1)?;
        Ok(as_maps(sum(ctx, args.get(0))?, limit))
    })
    .required(1),
];

/// Bytes of text that count as one step of work.
const BYTES_PER_STEP: u64 = 64;

fn limit(args: &Args, at: usize) -> Result<usize> {
    match args.integer(at)? {
        None => Ok(SUGGESTIONS_DEFAULT),
        Some(limit @ 0..) => Ok(usize::try_from(limit).unwrap_or(usize::MAX)),
        Some(limit) => Err(fail("FORG0001", format!("the limit of ft:words must not be negative, but is {limit}"))),
    }
}

/// An atomic value counts as a document of its own.
fn count(ctx: &CallContext<'_>, args: &Args) -> Result<WordCounts> {
    let mut counts = WordCounts::default();
    let Some(prefix) = prefix_of(&args.text_or_empty(1)?) else { return Ok(counts) };
    let budget = &ctx.evaluator.dynamic.budget;
    let document = |item: &Item| item.as_node().map(|node| node.tree.serial());
    ctx.fits(args.get(0).len().saturating_mul(size_of::<Item>()))?;
    let mut items = Vec::from_iter(args.get(0).iter());
    items.sort_by_key(document);
    for of_document in items.chunk_by(|one, other| document(one).is_some() && document(one) == document(other)) {
        let mut found = BTreeSet::new();
        let mut bytes = 0;
        each_searched_text(budget, &of_document.iter().cloned().collect(), &[], |text| {
            budget.charge(text.len() as u64 / BYTES_PER_STEP)?;
            for word in words(text).map(|word| Form::default().of(word)).filter(|word| word.starts_with(&prefix)) {
                if !found.contains(&*word) {
                    bytes += size_of::<String>() + word.len();
                    ctx.fits(bytes)?;
                    counts.add(&word, 1)?;
                    found.insert(word.into_owned());
                }
            }
            Ok(())
        })?;
    }
    Ok(counts)
}

fn sum(ctx: &CallContext<'_>, parts: &Sequence) -> Result<WordCounts> {
    let budget = &ctx.evaluator.dynamic.budget;
    let mut all = WordCounts::default();
    super::args::each_text(budget, parts, |text| {
        budget.charge(text.len() as u64 / BYTES_PER_STEP)?;
        WordCounts::entries(text).try_for_each(|entry| {
            let wrong = || fail("FORG0001", "invalid counts; expected a result of ft:word-counts");
            entry.ok_or_else(wrong).and_then(|(word, documents)| all.add(word, documents))
        })
    })?;
    Ok(all)
}

fn as_maps(counts: WordCounts, limit: usize) -> Sequence {
    let map = |(word, documents): (String, u64)| {
        let documents = Atomic::count(usize::try_from(documents).unwrap_or(usize::MAX));
        let entries = [("word", Atomic::string(word)), ("documents", documents)];
        Item::Function(Function::from(Map::from_iter(entries.map(|(key, value)| (Atomic::string(key), value.into())))))
    };
    counts.most_frequent(limit).into_iter().map(map).collect()
}
