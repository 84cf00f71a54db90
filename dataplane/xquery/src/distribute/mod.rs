//! Splits a query into a part that runs on the shards, beside the documents, and a part that combines the results.
//!
//! ```text
//!  for $o in collection('orders')//order where … return …   ─► on each document, results in document-name order
//!  the same with order by … at the end                      ─► on each document, results with their keys, sorted here
//!  subsequence(…, 1, 5) around that                         ─► the same, but only five results leave each shard
//!  count(collection('orders')//order)                       ─► on each shard, partial counts added up
//!  avg, distinct-values, group by with aggregates           ─► on each shard, partial results for the rest of the query
//!  one of these with a second collection in it              ─► the same, and the shards get the smaller one (joins.rs)
//!  anything else                                            ─► the documents are fetched and the query runs here; the shards
//!                                                               leave out those that cannot matter (document_filters.rs)
//! ```
//!
//! A fragment is the query itself with the call of `collection` replaced by the variable [`documents_variable`], which
//! the host binds to its documents. So a fragment is XQuery, which nodes of different releases understand, and a
//! position in it can be mapped back to the query. Sound rather than complete: a query is split only if it is proven
//! that every document can be looked at alone (`locality.rs`).
//!
//! More questions about a query save work: which shards it cannot concern (`shard_pruning.rs`), which documents an
//! index rules out (`index_predicates.rs`), which path it begins with (`leading_path.rs`), whether only the first values in
//! some order count (`value_order.rs`), whether it looks into documents at all (`needs.rs`), and whether its items can leave
//! before it has ended (`sources.rs`).

mod aggregates;
mod combine;
mod compared_values;
pub mod document_filters;
#[cfg(test)]
mod document_filters_test;
mod filter_scope;
mod filtered_path;
mod fragment;
mod grouping;
pub mod index_predicates;
mod infallible;
pub mod joins;
pub mod leading_path;
mod locality;
mod needs;
mod partial_groups;
pub mod pragmas;
pub mod projection;
mod prolog;
mod reduction;
pub mod shard_pruning;
mod slice;
pub mod sources;
pub mod typed_values;
pub mod value_order;

pub use combine::{Combine, Finish, Kinds, Slice, SortKeys, Sorting};
pub use fragment::Fragment;
pub use needs::{Counting, Needs};
pub use reduction::{Reduction, reduction};

use crate::limits::{FIRST_ITEMS_MAX, FRAGMENTS_MAX};
use crate::syntax::ast::{Clause, DeclarationKind, Expr, ExprKind, Module, Name, OrderSpec, Qualifier, Span};
use crate::syntax::parse_module;
use aggregates::{Aggregate, Around, Part};
use combine::parts_variable;
use fragment::Splice;
use locality::{inner, reads_other_documents};
use phoenixmldb_xdm::QName;

/// Namespace of the variables that a fragment is given.
pub const FRAGMENT_NAMESPACE: &str = "urn:phoenixmldb:fragment";

/// Local name of [`documents_variable`].
const VARIABLE: &str = "documents";

/// Name of the variable that a fragment reads its documents from.
#[must_use]
pub fn documents_variable() -> QName {
    QName::new("", FRAGMENT_NAMESPACE, VARIABLE)
}

/// Where a query runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Plan {
    /// On each document by itself. The results are merged in the order of the documents' names.
    PerDocument(Fragment),
    /// The same, but only a part of the result is wanted.
    Part(Fragment, Slice),
    /// On each document by itself. Each tuple comes as an array: its sort keys, and its items as the last member.
    Sorted(Fragment, Sorting),
    /// On the documents of each shard, a few at a time. The partial results are combined.
    Aggregate {
        /// Gives one partial result, or the empty sequence when the documents add nothing.
        fragment: Fragment,
        /// How partial results become one.
        combine: Combine,
        /// The whole query. Run over no documents, it gives the result when there is no partial one.
        of_nothing: Fragment,
    },
    /// A part of the query on the documents of each shard, a few at a time. Each result is an array of partial results,
    /// from which the rest of the query makes the result.
    Partial(Fragment, Finish),
    /// On the coordinator, over documents that it fetches from the shards. The text says why, for `explain`.
    Here(&'static str),
}

impl Plan {
    /// The part that runs on the shards; `None` when the query runs on the coordinator.
    #[must_use]
    pub const fn fragment(&self) -> Option<&Fragment> {
        match self {
            Self::PerDocument(fragment)
            | Self::Part(fragment, _)
            | Self::Sorted(fragment, _)
            | Self::Aggregate { fragment, .. }
            | Self::Partial(fragment, _) => Some(fragment),
            Self::Here(_) => None,
        }
    }

    /// All parts that run on the shards: more than one if the query has several aggregates.
    pub fn fragments(&self) -> impl Iterator<Item = &Fragment> {
        let further = if let Self::Partial(_, finish) = self { finish.further.as_slice() } else { &[] };
        self.fragment().into_iter().chain(further.iter().map(|(fragment, _)| fragment))
    }

    /// Whether the shards compute something else than the query says, so that its errors can be others.
    #[must_use]
    pub fn is_rearranged(&self) -> bool {
        let is_join = self.fragment().is_some_and(|fragment| !fragment.joined.is_empty());
        match self {
            Self::Sorted(_, sorting) => is_join || sorting.slice().is_some(),
            Self::Partial(..) => true,
            Self::PerDocument(_) | Self::Part(..) | Self::Aggregate { .. } | Self::Here(_) => is_join,
        }
    }

    /// Describes the plan to people, for `explain`.
    #[must_use]
    pub fn describe(&self, shards: usize) -> String {
        let on_shards = |how: &str, fragment: &Fragment, then: &str| {
            let (container, text) = (&fragment.container, indent(&fragment.text));
            let joined = joins::describe(fragment);
            format!("on each of {shards} shards, {how} of container {container}:\n{text}{joined}\nthen: {then}")
        };
        match self {
            Self::PerDocument(fragment) => on_shards("per document", fragment, "merge in document name order"),
            Self::Part(fragment, Slice { skip, take }) => {
                let then = format!("merge in document name order; limit {take}, offset {skip}");
                on_shards("per document (stopping early)", fragment, &then)
            }
            Self::Sorted(fragment, sorting) => {
                let then = "sort by the keys that precede each result";
                let then = match sorting.slice() {
                    Some(slice) => format!("{then}; limit {}, offset {}", slice.take, slice.skip),
                    None => then.to_owned(),
                };
                on_shards("per document", fragment, &then)
            }
            Self::Partial(fragment, finish) => {
                let then =
                    format!("evaluate the rest of the query over the partial results:\n{}", indent(&finish.text));
                let describe = |then: String, fragment| on_shards("over the documents", fragment, &then);
                describe(finish.further.iter().rev().map(|(further, _)| further).fold(then, describe), fragment)
            }
            Self::Aggregate { fragment, combine, .. } => {
                on_shards("over the documents", fragment, &format!("{} of the partial results", combine.name()))
            }
            Self::Here(why) => format!("on the coordinator, over documents fetched from the shards: {why}"),
        }
    }
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("  {line}")).collect::<Vec<_>>().join("\n")
}

/// A parsed main module with its text.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The text that the module was parsed from, after [`crate::syntax::normalize_lines`].
    pub text: &'a str,
    /// The syntax tree of `text`.
    pub module: &'a Module,
    /// The container that `collection()` without a name reads; empty when there is none.
    pub default_container: &'a str,
}

/// Decides where a main module runs.
#[must_use]
pub fn split(source: &Source<'_>) -> Plan {
    if source.text.contains(FRAGMENT_NAMESPACE) {
        return Plan::Here("the query uses names reserved for query fragments");
    }
    crate::stack::for_tree(|| split_rewritten(source))
}

/// As [`split`], for a text that may have variables of fragments in it.
fn split_rewritten(source: &Source<'_>) -> Plan {
    let Source { text, module, .. } = *source;
    let Some(body) = module.body() else { return Plan::Here("it is a library module") };
    let declares = |wanted: fn(&DeclarationKind) -> bool| module.prolog.iter().any(|declared| wanted(&declared.kind));
    if declares(|kind| matches!(kind, DeclarationKind::ImportModule(_))) {
        return Plan::Here("the query imports modules, which may access other documents");
    }
    if declares(|kind| matches!(kind, DeclarationKind::DefaultFunctionNamespace(_))) {
        return Plan::Here("the query changes the standard function namespace");
    }
    let body = inner(body);
    let (found, splices, then) = parts(source, body);
    if found.is_none() {
        let mut parts = Vec::new();
        source.find_parts(body, &mut Around::body(source), &mut parts);
        if !parts.is_empty() {
            return partial(source, parts);
        }
    }
    if matches!(then, Then::Combine(Combine::Min | Combine::Max))
        && declares(|kind| matches!(kind, DeclarationKind::DefaultCollation(_)))
    {
        return Plan::Here("the partial results would be compared with a different collation");
    }
    let Some((container, span)) = found else {
        return Plan::Here("the query cannot be evaluated on each document independently");
    };
    if source.reads_more_than(&[span]) {
        return Plan::Here(MORE_DOCUMENTS);
    }
    let documents = [(span, documents())];
    let whole = Fragment::new(&container, text, &documents);
    // The replaced parts have to be in their order.
    let (before, after): (Vec<_>, Vec<_>) = splices.into_iter().partition(|(place, _)| place.end <= span.start);
    let fragment = Fragment::new(&container, text, &[&before[..], &documents[..], &after[..]].concat());
    let (Some(of_nothing), Some(fragment)) = (whole, fragment) else {
        return Plan::Here("the query text cannot be split into fragments");
    };
    match then {
        Then::Merge(None) => Plan::PerDocument(fragment),
        Then::Merge(Some(slice)) => Plan::Part(fragment, slice),
        Then::Sort(specs, slice) => {
            let sorting = Sorting::new(&source.comparing(), specs);
            Plan::Sorted(fragment, slice.into_iter().fold(sorting, Sorting::with_slice))
        }
        Then::Combine(combine) => Plan::Aggregate { fragment, combine, of_nothing },
    }
}

const MORE_DOCUMENTS: &str = "the query also accesses other documents";

impl Source<'_> {
    /// Whether anything besides the calls of `collection` at these places, which are in their order, may read documents.
    fn reads_more_than(&self, collections: &[Span]) -> bool {
        let starts = [0].into_iter().chain(collections.iter().map(|call| call.end as usize));
        let ends = collections.iter().map(|call| call.start as usize).chain([self.text.len()]);
        starts.zip(ends).any(|(start, end)| self.text.get(start..end).is_none_or(reads_other_documents))
    }
}

/// The plan for a query of which the shards compute some parts.
fn partial(source: &Source<'_>, mut parts: Vec<Part>) -> Plan {
    parts.sort_by_key(|part| part.span.start);
    let has_groups = parts.iter().any(|part| part.aggregate.is_none());
    let calls: Vec<Span> = parts.iter().map(|part| part.collection).collect();
    if source.reads_more_than(&calls) || has_groups && parts.len() > 1 {
        return Plan::Here(MORE_DOCUMENTS);
    }
    if parts.len() > FRAGMENTS_MAX {
        return Plan::Here("the query has too many aggregates");
    }
    let prolog_end = source.module.prolog.last().map_or(0, |declared| declared.span.end);
    let end = u32::try_from(source.text.len()).unwrap_or(u32::MAX);
    let fragment = |part: &Part| {
        let splices = [
            (Span::new(prolog_end, part.copied.start), part.before.clone()),
            (part.collection, documents()),
            (Span::new(part.copied.end, end), part.after.clone()),
        ];
        Some((Fragment::new(&part.container, source.text, &splices)?, part.aggregate == Some(Aggregate::Distinct)))
    };
    let whole = |(column, part): (usize, &Part)| {
        (part.span, part.aggregate.map_or_else(|| part.whole.clone(), |known| known.whole(&parts_variable(), column)))
    };
    let plan = || {
        let text = Fragment::new("", source.text, &(1..).zip(&parts).map(whole).collect::<Vec<_>>())?.text;
        let (first, others) = parts.split_first()?;
        let ((fragment, is_distinct), further) =
            (fragment(first)?, others.iter().map(fragment).collect::<Option<_>>()?);
        let Part { columns, group_keys, .. } = *first;
        Some(Plan::Partial(fragment, Finish { columns, is_distinct, group_keys, text, further }))
    };
    plan().unwrap_or(Plan::Here("the query text cannot be split into fragments"))
}

/// The text that stands for the documents in a fragment.
fn documents() -> String {
    format!("$Q{{{FRAGMENT_NAMESPACE}}}{VARIABLE}")
}

/// Whether this is the name of [`documents_variable`], as fragments write it.
fn is_documents(name: &Name) -> bool {
    *name.local == *VARIABLE && matches!(&name.qualifier, Qualifier::Uri(uri) if **uri == *FRAGMENT_NAMESPACE)
}

/// How the partial results of a fragment become one; `None` when the fragment is no aggregate. A shard needs to know,
/// because it runs the fragment over a few documents at a time.
#[must_use]
pub fn combine(fragment: &str) -> Option<Combine> {
    let module = parse_module(fragment, None).ok()?;
    let source = Source { text: fragment, module: &module, default_container: "" };
    source.aggregate(inner(module.body()?)).map(|(combine, ..)| combine)
}

/// What a fragment needs to know of its documents.
#[must_use]
pub fn needs(fragment: &str) -> Needs {
    let Ok(module) = parse_module(fragment, None) else { return Needs::Content };
    crate::stack::for_tree(|| Source { text: fragment, module: &module, default_container: "" }.needs())
}

/// What the coordinator does with the results of the shards.
enum Then<'a> {
    Merge(Option<Slice>),
    Sort(&'a [OrderSpec], Option<Slice>),
    Combine(Combine),
}

/// Takes the body of a query apart: the collection that its local part reads, if there is one, the further changes that
/// turn the query's text into the fragment, and what the coordinator does with the results.
fn parts<'a>(source: &Source<'_>, body: &'a Expr) -> (Option<(String, Span)>, Vec<Splice>, Then<'a>) {
    if let Some((combine, over, empty)) = source.aggregate(body) {
        return (source.local(over), empty.into_iter().collect(), Then::Combine(combine));
    }
    let (slice, sorted) = match source.slice(body) {
        Some((slice, of)) => (Some(slice), inner(of)),
        None => (None, body),
    };
    if let ExprKind::Flwor { clauses, result } = &sorted.kind
        && let Some((Clause::OrderBy { specs, .. }, clauses)) = clauses.split_last()
    {
        // The keys are moved behind `return`, where all variables that they use are still bound.
        let keys: String = specs.iter().map(|spec| format!("({}), ", source.text_of(spec.key.span))).collect();
        let Span { start, end } = result.span;
        let mut around = vec![(Span::new(start, start), format!("[{keys}(")), (Span::new(end, end), ")]".to_owned())];
        if let Some(slice) = slice {
            let (outside, inside) = (body.span, sorted.span);
            // A shard that would keep many results sends them all instead.
            let (open, close) = match slice.end() <= FIRST_ITEMS_MAX {
                true => (reduction::opening(&format!("first {}", slice.end())), " }"),
                false => (" (".to_owned(), ")"),
            };
            around.insert(0, (Span::new(outside.start, inside.start), open));
            around.push((Span::new(inside.end, outside.end), close.to_owned()));
        }
        return (source.flwor(clauses), around, Then::Sort(specs, slice));
    }
    if let Some(slice) = slice
        && source.cannot_fail(sorted)
    {
        let (outside, inside) = (body.span, sorted.span);
        let open = reduction::opening(&format!("first {}", slice.end()));
        let around =
            vec![(Span::new(outside.start, inside.start), open), (Span::new(inside.end, outside.end), " }".to_owned())];
        return (source.local(sorted), around, Then::Merge(Some(slice)));
    }
    (source.local(body), Vec::new(), Then::Merge(None))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(query: &str) -> Plan {
        plan_in(query, "")
    }

    fn plan_in(query: &str, default_container: &str) -> Plan {
        split(&Source { text: query, module: &parse_module(query, None).unwrap(), default_container })
    }

    fn fragment(query: &str) -> String {
        let plan = plan(query);
        plan.fragment().unwrap_or_else(|| panic!("{query} is not split: {plan:?}")).text.replace(DOCUMENTS, "$D")
    }

    const DOCUMENTS: &str = "$Q{urn:phoenixmldb:fragment}documents";

    #[test]
    fn the_documented_query_runs_on_each_document() {
        let query = "for $order in collection('orders')//order where $order/total > 1000 return $order";
        assert_eq!(fragment(query), "for $order in $D//order where $order/total > 1000 return $order");
        assert!(matches!(plan(query), Plan::PerDocument(fragment) if fragment.container == "orders"));
    }

    #[test]
    fn paths_maps_and_flwors_over_one_collection_are_split() {
        for query in [
            "collection('c')",
            "collection(\"c\")/a/b[2]/@id",
            "fn:collection('c')//a[position() = last()]",
            "declare namespace f = 'http://www.w3.org/2005/xpath-functions'; f:collection('c')//a",
            "collection('c')//a ! string(.)",
            "for $a in collection('c') let $b := $a//b for $c at $p in $b where $c return ($p, $c)",
            "declare namespace x = 'urn:x'; declare function local:f($a) { $a + 1 }; collection('c')//x:a ! local:f(.)",
            "unordered { collection('c')//a }",
            // Steps that are no axis steps, but give nothing of other trees.
            "collection('c')//a/(b | c)/string()",
            "collection('c')//a/(if (b) then b else (c, .))/@id",
            "collection('c')//a/xs:decimal(b)",
            "collection('c')//a/(b * 2)",
            "collection('c')//a/map { 'b': b }",
        ] {
            assert!(matches!(plan(query), Plan::PerDocument(_)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn aggregates_are_combined() {
        for (query, combine) in [
            ("count(collection('c')//a)", Combine::Sum),
            ("fn:count(collection('c')//a)", Combine::Sum),
            ("Q{http://www.w3.org/2005/xpath-functions}count(collection('c')//a)", Combine::Sum),
            ("sum(collection('c')//a/@n)", Combine::Sum),
            ("min(for $a in collection('c')//a return $a/@n)", Combine::Min),
            ("max(collection('c')//a)", Combine::Max),
            ("exists(collection('c')//a)", Combine::Any),
            ("empty(collection('c')//a)", Combine::All),
        ] {
            let Plan::Aggregate { fragment, combine: found, .. } = plan(query) else { panic!("{query} is not split") };
            assert_eq!((found, super::combine(&fragment.text)), (combine, Some(combine)), "{query}");
        }
        assert_eq!(super::combine("declare function local:count($x) { 42 }; local:count($x)"), None);
    }

    #[test]
    fn a_sum_of_nothing_adds_nothing() {
        for (query, on_shards) in [
            ("sum(collection('c')//a)", "sum($D//a, ())"),
            ("sum( (collection('c')//a) )", "sum( ($D//a) , ())"),
            ("sum(collection('c')//a) (: all :) ", "sum($D//a, ()) (: all :) "),
            ("sum(collection('c')//a, 5)", "sum($D//a, ())"),
            ("sum(collection('c')//a, ())", "sum($D//a, ())"),
            ("sum(collection('c')//a, (xs:dayTimeDuration('PT0S')))", "sum($D//a, (()))"),
        ] {
            let Plan::Aggregate { fragment, of_nothing, .. } = plan(query) else { panic!("{query} is not split") };
            assert_eq!(fragment.text.replace(DOCUMENTS, "$D"), on_shards);
            assert_eq!(of_nothing.text.replace(DOCUMENTS, "collection('c')"), query);
        }
    }

    #[test]
    fn sorted_results_come_with_their_keys() {
        let query = "declare default order empty greatest; declare variable $x := 1; \
                     for $a in collection('c')//a where $a/b order by ($a/b) descending, $a/@c collation 'urn:c' \
                     return ($a, $x)";
        let Plan::Sorted(fragment, sorting) = plan(query) else { panic!("{:?}", plan(query)) };
        let result = fragment.text.rsplit_once("return ").unwrap().1;
        assert_eq!(result, "([($a/b), ($a/@c ), ($a, $x)])");
        assert_eq!(
            fragment.text.replace(DOCUMENTS, "collection('c')").replace("[($a/b), ($a/@c ), (", "").replace(")])", ")"),
            query
        );
        assert_eq!(sorting.keys(), 2);
        let expected = "declare default order empty greatest; declare variable $Q{urn:phoenixmldb:fragment}parts external; \
                        for $t in $Q{urn:phoenixmldb:fragment}parts \
                        order by $t(1) descending, $t(2) collation \"urn:c\" return $t(3)";
        assert!(format!("{sorting:?}").contains(&format!("{expected:?}")), "{sorting:?}");
        for word in ["$a/b order", "$x)"] {
            let (there, here) = (fragment.text.rfind(word).unwrap(), query.rfind(word).unwrap());
            assert_eq!(fragment.original(there as u32), here as u32, "{word}");
        }
    }

    #[test]
    fn the_default_collection_is_that_of_the_default_container() {
        for query in ["collection()//a", "count(fn:collection()//a)", "for $a in collection() return $a/b"] {
            assert_eq!(
                plan_in(query, "c").fragment().map(|fragment| fragment.container.as_str()),
                Some("c"),
                "{query}"
            );
            assert!(matches!(plan(query), Plan::Here(_)), "{query}");
        }
    }

    #[test]
    fn queries_across_documents_are_not_split() {
        for query in [
            "1 + 1",
            "(collection('c')//a)[last()]",
            "(collection('c')//a[b > 1])[1]",
            "(collection('c')//a/xs:integer(b))[1]",
            "collection('c')//a/position()",
            "collection('c')//a ! position()",
            "for $a at $p in collection('c')//a return $p",
            "for $a in collection('c')//a order by $a count $n return $n",
            "for $a in collection('c')//a count $n return $n",
            "for $a in collection('c')//a for $b in collection('d')//b return 1",
            "for $a in collection('c')//a return doc('x')",
            "for $a in collection('c')//a return json-doc('x')",
            "declare variable $all := collection('c'); collection('c')//a[. = $all]",
            "collection($name)//a",
            "let $c := collection('c') return count($c)",
            "collection('c')//a = 5",
            "for $a in collection('c')//a return collection#1",
            "count(for $a in collection('c')//a order by $a return $a)",
        ] {
            let query = if query.contains("$name") {
                format!("declare variable $name external; {query}")
            } else {
                query.to_owned()
            };
            assert!(matches!(plan(&query), Plan::Here(_)), "{query}: {:?}", plan(&query));
        }
    }

    #[test]
    fn a_part_of_a_sorted_result_is_all_that_leaves_a_shard() {
        let sorted = "for $a in collection('c')//a order by $a/b return ($a, 1)";
        let on_shards = "for $a in $D//a order by $a/b return ([($a/b ), ($a, 1)])";
        for (query, skip, take) in [
            ("subsequence(SORTED, 1, 5)", 0, 5),
            ("subsequence((SORTED), 11, 10)", 10, 10),
            ("subsequence(SORTED, 0, 5)", 0, 4),
            ("head(SORTED)", 0, 1),
            ("(SORTED)[1]", 0, 1),
            ("(SORTED)[7]", 6, 1),
            ("(SORTED)[position() le 5]", 0, 5),
            ("(SORTED)[position() <= 5]", 0, 5),
            ("(SORTED)[position() < 5]", 0, 4),
            ("(SORTED)[position() = 3 to 5]", 2, 3),
            ("(SORTED)[position() = (3 to 5)]", 2, 3),
            ("( (SORTED)[position() eq 4] )", 3, 1),
        ] {
            let query = query.replace("SORTED", sorted);
            let Plan::Sorted(fragment, sorting) = plan(&query) else { panic!("{query}: {:?}", plan(&query)) };
            assert_eq!(sorting.slice(), Some(Slice { skip, take }), "{query}");
            let Reduction::First(items, order) = reduction(&fragment.text) else { panic!("{}", fragment.text) };
            assert_eq!((items, order.with_slice(Slice { skip, take })), (skip + take, sorting));
            assert!(fragment.text.replace(DOCUMENTS, "$D").contains(on_shards), "{}", fragment.text);
        }
        // Many results are sorted on the coordinator.
        let Plan::Sorted(fragment, sorting) = plan(&format!("subsequence({sorted}, 1, 1000000)")) else { panic!() };
        assert_eq!((reduction(&fragment.text), sorting.slice().unwrap().take), (Reduction::None, 1_000_000));
        for query in ["(SORTED)[last()]", "(SORTED)[position() > 5]", "subsequence(SORTED, 1.5, 2)", "(SORTED)[0]"] {
            let query = query.replace("SORTED", sorted);
            assert!(matches!(plan(&query), Plan::Here(_)), "{query}");
        }
    }

    #[test]
    fn shards_stop_when_the_first_results_are_found() {
        for (query, on_shards, skip, take) in [
            ("(collection('c')//a)[1]", "{ $D//a }", 0, 1),
            ("collection('c')[7]", "{ $D }", 6, 1),
            ("head(collection('c')/a[@id = 'x' and not(b)][2]/c)", "{ $D/a[@id = 'x' and not(b)][2]/c }", 0, 1),
            ("subsequence( collection('c')//a[b/c], 21, 20)", "{ $D//a[b/c] }", 20, 20),
            ("(collection('c')//a/text())[position() le 5]", "{ $D//a/text() }", 0, 5),
        ] {
            let Plan::Part(fragment, slice) = plan(query) else { panic!("{query}: {:?}", plan(query)) };
            assert_eq!(slice, Slice { skip, take });
            assert_eq!(reduction(&fragment.text), Reduction::Stop(skip + take));
            assert!(fragment.text.replace(DOCUMENTS, "$D").ends_with(on_shards), "{}", fragment.text);
        }
    }

    /// The fragment and the rest of the query, in short.
    fn partial(query: &str) -> (String, String) {
        let Plan::Partial(fragment, finish) = plan(query) else { panic!("{query}: {:?}", plan(query)) };
        let short = |text: &str| {
            let names = [(DOCUMENTS, "$D"), ("Q{urn:phoenixmldb:fragment}", "")];
            names.iter().fold(text.to_owned(), |text, (long, short)| text.replace(long, short)).trim().to_owned()
        };
        (short(&fragment.text), short(&finish.text))
    }

    #[test]
    fn aggregates_anywhere_in_a_query_are_computed_on_the_shards() {
        for (query, fragment, finish) in [
            (
                "avg(collection('c')//a)",
                "(# merge #) { [(let $v := data(($D//a)) return (count($v), sum($v))), ()] }",
                "(let $p := $parts ! .(1) let $n := sum($p[position() mod 2 = 1]) return if ($n = 0) then () else \
                 sum(for $i in 1 to count($p) idiv 2 where $p[2 * $i - 1] > 0 return $p[2 * $i]) div $n)",
            ),
            (
                "distinct-values(collection('c')//a)",
                "(# distinct #) { distinct-values(($D//a)) ! [., ()] }",
                "distinct-values($parts ! .(1))",
            ),
            (
                "declare variable $x := 2; <r n='{$x}'>{count(collection('c')//a[. = $x]) * $x}</r>",
                "declare variable $x := 2; (# merge #) { [(count(($D//a[. = $x]))), ()] }",
                "declare variable $x := 2; <r n='{$x}'>{sum($parts ! .(1)) * $x}</r>",
            ),
            (
                "let $n := count(collection('c')) return ($n, $n + 1)",
                "(# merge #) { [(count(($D))), ()] }",
                "let $n := sum($parts ! .(1)) return ($n, $n + 1)",
            ),
        ] {
            assert_eq!(partial(query), (fragment.to_owned(), finish.to_owned()), "{query}");
        }
        assert_eq!(reduction(&plan("avg(collection('c')//a)").fragment().unwrap().text), Reduction::Merge);
        assert_eq!(
            reduction(&plan("distinct-values(collection('c')//a)").fragment().unwrap().text),
            Reduction::Distinct
        );
        for query in [
            "for $x in 1 to 3 return count(collection('c')//a[. = $x])",
            "let $x := 1 return <r>{count(collection('c')//a[. = $x])}</r>",
            "some $x in 1 to 3 satisfies 1 = count(collection('c')//a[. = $x])",
            "count(collection('c')//a), for $a in collection('c')//a group by $k := $a/@k return $k",
            "count(collection('c')//a), collection('c')//b",
            "let $x := 1 return <r>{count(collection('c')//a[. = $(: hidden :)x])}</r>",
            "<r xmlns='u'>{count(collection('c')//a)}</r>",
            "declare namespace p = 'u'; <r xmlns:p='v'>{count(collection('c')//p:a)}</r>",
            "for $a in collection('c')//a group by $k := $a/@k return <g xmlns='u'>{count($a/b)}</g>",
            "declare context item := 5; (1, 2) ! count(for $a in collection('c')//a where $a = . return 1)",
            "avg((collection('c')//a)[1])",
            "(collection('c')//a)[1]/b",
            "(# Q{urn:phoenixmldb:fragment}first 1 #) { for $a in collection('c')//a order by $a return $a }",
        ] {
            assert!(matches!(plan(query), Plan::Here(_)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn each_of_several_aggregates_has_a_fragment_and_a_column() {
        let query = "map { 'n': collection('c')//a => count(), 'all': distinct-values(collection('d')//b) }?*";
        assert_eq!(partial(query).1, "map { 'n': sum($parts ! .(1)), 'all': distinct-values($parts ! .(2)) }?*");
        let plan = plan(query);
        assert_eq!(plan.fragments().map(|fragment| fragment.container.as_str()).collect::<Vec<_>>(), ["c", "d"]);
        assert!(plan.describe(2).contains("\nthen: on each of 2 shards, over the documents of container d:"));
        let Plan::Partial(_, finish) = plan else { panic!() };
        let columns = finish.in_its_column(1, vec![vec![phoenixmldb_xdm::Atomic::integer(7)]]);
        assert_eq!((columns.iter().map(Vec::len).collect::<Vec<_>>(), finish.further[0].1), (vec![0, 1], true));
    }

    #[test]
    fn namespaces_that_a_part_does_not_use_leave_it_on_the_shards() {
        for query in [
            "<r xmlns='u'>{count(collection('c')//*:a[@b = 1])}</r>",
            "<r xmlns:p='u'>{count(collection('c')//a)}</r>",
            "<r xmlns:p='u'>{for $a in collection('c')//a group by $k := $a/@k return <p:g>{count($a/b)}</p:g>}</r>",
            "for $a in collection('c')//a group by $k := $a/@k return <g xmlns='u'>{count($a)}</g>",
        ] {
            assert!(matches!(plan(query), Plan::Partial(..)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn a_keyword_may_touch_what_is_replaced() {
        assert_eq!(fragment("for $a in collection('c')return $a"), "for $a in $D return $a");
        assert_eq!(partial("let $x := 1 return(collection('c'))=>count()").1, "let $x := 1 return sum($parts ! .(1))");
    }

    #[test]
    fn groups_with_aggregates_are_made_on_the_shards() {
        let query = "for $o in collection('c')//o let $t := $o/total/number() where $t > 1 \
                     group by $c := $o/customer, $s := string($o/@s) collation 'urn:c' let $n := count($o) \
                     order by $n descending, avg($t) return <g c='{$c}' n='{$n}'>{sum($t), max($o/line/@price)}</g>";
        let (fragment, finish) = partial(query);
        assert_eq!(
            fragment,
            "(# merge #) { for $o in $D//o let $t := $o/total/number() where $t > 1 \
             group by $c := ($o/customer), $s := (string($o/@s)) collation \"urn:c\" \
             return [($c), ($s), (count(($o))), (let $v := data(($t)) return (count($v), sum($v))), (sum(($t), ())), \
             (max(($o/line/@price))), head($o)] }"
        );
        assert_eq!(
            finish,
            "(for $group in $parts group by $c := $group(1), $s := $group(2) collation \"urn:c\" \
             let $n := (sum($group ! .(3))) order by ($n) descending, \
             ((let $p := $group ! .(4) let $n := sum($p[position() mod 2 = 1]) return if ($n = 0) then () else \
             sum(for $i in 1 to count($p) idiv 2 where $p[2 * $i - 1] > 0 return $p[2 * $i]) div $n)) \
             return (<g c='{$c}' n='{$n}'>{sum($group ! .(5)), max($group ! .(6))}</g>))"
        );
        for query in [
            "for $a in collection('c')//a group by $k := $a/@k return $k",
            "for $a in collection('c')//a let $k := $a/@k group by $k return count($a)",
            "subsequence(for $a in collection('c')//a group by $k := $a/@k order by count($a) return $k, 1, 3)",
            "<all>{for $a in collection('c')//a, $b in $a/b group by $k := $b/@k return <k>{$k, count($b/c)}</k>}</all>",
        ] {
            assert!(matches!(plan(query), Plan::Partial(..)), "{query}: {:?}", plan(query));
        }
        for query in [
            "for $a in collection('c')//a group by $k := $a/@k return $a",
            "for $a in collection('c')//a group by $k := $a/@k return $a[1]/b",
            "for $a in collection('c')//a group by $k := $a/@k return string-join($a/b, ',')",
            "for $a in collection('c')//a group by $k := $a/@k for $i in 1 to 2 return count($a)",
            "for $a in collection('c')//a group by $k := $a/@k return (1 to 2) ! count($a[. = 1])",
            "for $a in collection('c')//a group by $k := $a/@k return (for $a in 1 to 2 return count($a))",
            "for $a in collection('c')//a group by $k as xs:string := $a/@k return $k",
            "for $a in collection('c')//a let $x := 1 group by $k := $a/@k return count($x/b)",
            "for $a in collection('c')//a group by $k := $a/@k let $n := 2 return count($a/b[. = $n])",
            "for $a in collection('c')//a/string() group by $k := $a return $k",
            "for $a at $p in collection('c')//a group by $k := $a/@k return sum($p)",
        ] {
            assert!(matches!(plan(query), Plan::Here(_)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn functions_named_like_aggregates_are_not_split() {
        for query in [
            "declare function local:count($x) { 42 }; local:count(collection('c')//a)",
            "declare namespace fn = 'urn:x'; declare function fn:sum($x) { 42 }; fn:sum(collection('c')//a)",
            "declare namespace fn = 'urn:x'; declare function fn:collection($x) { <a/> }; fn:collection('c')//a",
            "declare default function namespace 'urn:x'; declare function max($x) { 42 }; max(fn:collection('c')//a)",
            "declare default collation 'urn:x'; min(collection('c')//a)",
        ] {
            assert!(matches!(plan(query), Plan::Here(_)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn paths_to_other_trees_are_not_split() {
        for query in [
            "declare variable $x := <x/>; collection('c')//a/$x",
            "collection('c')//a/(., <x/>)",
            "collection('c')//a/(if (@n) then 1 else .)",
            "declare function local:f($a) { <x/> }; collection('c')//a/local:f(.)",
        ] {
            assert!(matches!(plan(query), Plan::Here(_)), "{query}: {:?}", plan(query));
        }
    }

    #[test]
    fn fragment_positions_map_back_to_the_query() {
        let query = "sum(for $a in collection('c')//a return $a/b, 1 + $x)";
        let plan = plan(query);
        let fragment = plan.fragment().unwrap();
        for word in ["sum", "for", "//a", "return", "/b", ")"] {
            let (there, here) = (fragment.text.rfind(word).unwrap(), query.rfind(word).unwrap());
            assert_eq!(fragment.original(there as u32), here as u32, "{word}");
        }
    }
}
