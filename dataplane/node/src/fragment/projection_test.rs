//! Queries over a projection or a path summary give what they give over the documents themselves.

use super::byte_channel;
use super::documents::Documents;
use super::evaluate::tests::request;
use super::evaluate::{Evaluation, evaluate};
use super::selection::tests::Replica;
use crate::limits::FRAGMENT_BYTES_BUFFERED;
use phoenixmldb_coordinator::transport::{FragmentPart, FragmentRequest, FragmentSummary, TransportError, Tuple};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::{Item, Sequence};
use phoenixmldb_xquery::distribute::{Plan, Source, documents_variable, split};
use phoenixmldb_xquery::syntax::parse_module;
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use proptest::prelude::*;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// Where a fragment runs.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Over {
    Documents,
    /// A projection, if the fragment has one.
    Projection,
}

/// The parts that a shard sends for a fragment.
fn sent(documents: &Documents, request: &FragmentRequest, over: Over) -> Result<Vec<FragmentPart>, TransportError> {
    let (sender, received) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
    let run = move || match over {
        Over::Documents => {
            let evaluation = Evaluation::new(documents, request, || false)?;
            let values = evaluation.over_documents(&mut FragmentSummary::default(), &sender)?;
            Ok(FragmentPart { values, ..FragmentPart::default() })
        }
        Over::Projection => {
            evaluate(documents, "node1".to_owned(), request, Instant::now() + Duration::from_secs(60), &sender)
        }
    };
    std::thread::scope(|scope| {
        let last = scope.spawn(run);
        let parts: Result<Vec<_>, _> = futures::executor::block_on_stream(Box::pin(received)).collect();
        let mut parts = parts?;
        parts.push(last.join().unwrap()?);
        Ok(parts)
    })
}

/// The result of a query over one shard, as the coordinator makes it; or the code of its error.
pub(super) fn answer(documents: &Documents, query: &str, over: Over) -> Result<String, String> {
    answer_with_summary(documents, query, over, &mut FragmentSummary::default())
}

/// As [`answer`]. `summary` is replaced by what the shard says of its work.
pub(super) fn answer_with_summary(
    documents: &Documents,
    query: &str,
    over: Over,
    summary: &mut FragmentSummary,
) -> Result<String, String> {
    let module = parse_module(query, None).unwrap();
    let plan = split(&Source { text: query, module: &module, default_container: "" });
    let text = &plan.fragment().unwrap_or_else(|| panic!("{query}: {plan:?}")).text;
    let sort_keys = match &plan {
        Plan::Sorted(_, sorting) => sorting.keys(),
        Plan::Partial(_, finish) => finish.columns,
        _ => 0,
    };
    let request = FragmentRequest { sort_keys, ..request(text, matches!(plan, Plan::Aggregate { .. })) };
    let parts = match sent(documents, &request, over) {
        Ok(parts) => parts,
        Err(TransportError::Query { code, .. }) => return Err(code),
        Err(error) => panic!("{error}"),
    };
    *summary = parts.last().and_then(|part| part.summary.clone()).unwrap_or_default();
    let names: Vec<&String> = parts.iter().map(|part| &part.document).filter(|name| !name.is_empty()).collect();
    assert!(matches!(plan, Plan::Partial(..)) || names.is_sorted(), "{query}: {names:?}");
    let text = |found: phoenixmldb_xdm::error::Result<Sequence>| match found {
        Ok(found) => Ok(found.iter().map(|item: Item| item.string_value().unwrap().to_string() + ";").collect()),
        Err(error) => Err(error.code.local.to_string()),
    };
    let with_document = |part: &FragmentPart| {
        let document = |tuple: &Tuple| if tuple.document.is_empty() { &part.document } else { &tuple.document }.clone();
        part.tuples.iter().map(|tuple| (document(tuple), tuple.keys.clone())).collect::<Vec<_>>()
    };
    let mut keys: Vec<_> = parts.iter().flat_map(with_document).collect();
    keys.sort_by(|(one, _), (other, _)| one.cmp(other));
    let keys = keys.into_iter().map(|(_, keys)| keys);
    match &plan {
        Plan::Aggregate { combine, of_nothing, .. } => {
            let values: Vec<_> = parts.into_iter().flat_map(|part| part.values).collect();
            if !values.is_empty() {
                return text(combine.apply(values, Moment::DEFAULT));
            }
            let options = Options { variables: vec![(documents_variable(), SequenceType::ANY)], ..Options::default() };
            let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
            context.variables.insert(documents_variable(), Sequence::Empty);
            text(Query::compile(&of_nothing.text, &options, &NoResolver).unwrap().run(&context))
        }
        Plan::Partial(_, finish) => {
            text(finish.run(keys.collect(), DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))))
        }
        Plan::Sorted(_, sorting) => {
            let order = sorting.order(keys.collect(), Moment::DEFAULT).map_err(|error| error.code.local.to_string())?;
            let items = |part: &FragmentPart| {
                let ends = part.tuples.iter().skip(1).map(|next| next.first).chain([part.items.len()]);
                let items = part.tuples.iter().zip(ends).map(|(tuple, end)| part.items[tuple.first..end].to_vec());
                items.collect::<Vec<_>>()
            };
            let tuples: Vec<_> = parts.iter().flat_map(items).collect();
            let slice = sorting.slice().unwrap();
            let sorted = order.into_iter().flat_map(|index| tuples[index].clone());
            let wanted = sorted.skip(slice.skip as usize).take(slice.take as usize);
            Ok(wanted.map(|item| format!("{} of {};", item.text, item.document)).collect())
        }
        _ => panic!("{query}: {plan:?}"),
    }
}

/// Aggregates, different values, groups and first results, over names that some documents have and others lack.
const QUERIES: [&str; 41] = [
    "count(collection('c')//o)",
    "count(collection('c')/r/o)",
    "count(collection('c')//o//v)",
    "count(collection('c')//@k)",
    "count(collection('c')/*/*)",
    "count(collection('c')//*:v)",
    "exists(collection('c')/r/o/n/v)",
    "empty(collection('c')//o/@j)",
    "count(collection('c')//none[. = 1])",
    "sum(collection('c')/o/n/v)",
    "count(collection('c')//o[w > 2])",
    "count(collection('c')//o[v > 11])",
    "count(collection('c')//o[v < 0])",
    "count(collection('c')//o[@j = 3])",
    "count(collection('c')//o[v > 1])",
    "count(collection('c')//o[v = 'x'])",
    "count(collection('c')//o[v = '1' and @k][v[1] = '1'])",
    "count(collection('c')//o[v[last()] = '2' or not(@k)]/v[1])",
    "exists(collection('c')//o[w])",
    "empty(collection('c')/o/v/text())",
    "sum(collection('c')//o/v)",
    "sum(collection('c')//v[. castable as xs:double]/xs:double(.))",
    "max(collection('c')//v/string(.))",
    "min(collection('c')//v/text())",
    "avg(collection('c')//o/count(v))",
    "string-join(distinct-values(collection('c')//v), '|')",
    "count(distinct-values(collection('c')//o/@k))",
    "string-join(distinct-values(collection('c')//v/text()), '|')",
    "declare namespace p = 'u'; count(collection('c')//p:o/p:v)",
    "declare default element namespace 'u'; string-join(distinct-values(collection('c')//o/v), '|')",
    "for $o in collection('c')//o group by $k := string($o/@k) return $k || count($o) || '/' || count($o/v)",
    "for $o in collection('c')//o[v] group by $k := $o/v[1] order by $k return $k || count($o) || max($o/@k)",
    "for $v in collection('c')//v let $n := string-length($v) group by $n return ($n, count($v))",
    "subsequence(for $o in collection('c')//o order by $o/v[1] descending return string($o/@k), 1, 3)",
    "subsequence(for $o in collection('c')//o order by number($o/v[1]), $o/@k return $o, 2, 2)",
    "head(for $o in collection('c')//o order by xs:double($o/v) return $o/v)",
    "(for $o in collection('c')//o where $o/v = '1' order by $o/@k empty greatest return ($o/v, $o/@k/string()))[position() <= 4]",
    "(for $o in collection('c')/r/o order by count($o//v) descending return <n>{$o/v}</n>)[1]",
    "subsequence(for $v in collection('c')//v order by $v return 1, 1, 2)",
    "head(for $n in collection('c')//o ! (v, 'none')[1] order by string($n) descending return string($n))",
    "head(for $n in collection('c')//o ! (v, <v>z</v>)[1] order by string($n) descending return string($n))",
];

fn document() -> impl Strategy<Value = String> {
    let value = prop_oneof![
        "[0-3]".prop_map(|text| format!("<v>{text}</v>")),
        prop::sample::select(vec![
            "<v/>",
            "<v>x</v>",
            "<v> 2 </v>",
            "<v>1<!-- c -->2</v>",
            "<v><w>3</w></v>",
            "<v>NaN</v>",
            "<v>-0</v>",
            "<w>1</w>",
            "<p:v xmlns:p='u'>1</p:v>",
            "<o k='a'><v>1</v></o>",
            "<n><v>2</v></n>",
            "text",
        ])
        .prop_map(str::to_owned),
    ];
    let order = ("", " k='[ab]'", " k=''", " xmlns='u'", " k='1' j='2'");
    let order = prop_oneof![order.0, order.1, order.2, order.3, order.4];
    let orders = prop::collection::vec((order, prop::collection::vec(value, 0..3)), 0..3);
    (prop::bool::ANY, orders).prop_map(|(is_wrapped, orders)| {
        let written = |(attributes, values): &(String, Vec<String>)| format!("<o{attributes}>{}</o>", values.concat());
        match orders.first() {
            Some(first) if !is_wrapped => written(first),
            _ => format!("<r>{}</r>", orders.iter().map(written).collect::<String>()),
        }
    })
}

#[test]
fn a_later_query_reads_only_the_blocks_with_its_parts() {
    let (mut replica, others) = (Replica::new(), "<a k='1'><b>some text</b></a>".repeat(20_000));
    replica.write(0, Some(&format!("<r>{others}<o><v>1</v></o>{others}<w><v>2</v>{others}</w></r>")));
    let ask = |query| {
        let (documents, skipped) = (replica.documents(replica.now), &replica.host.counters.skipped_blocks);
        assert_eq!(answer(&documents, query, Over::Projection), answer(&documents, query, Over::Documents), "{query}");
        skipped.swap(0, Ordering::Relaxed)
    };
    assert_eq!(ask("sum(collection('c')//v)"), 0, "it learns the paths");
    assert_eq!(ask("sum(collection('c')//o/v)"), 0, "it learns the outlines");
    let (without_content, with_content) =
        (ask("sum(collection('c')/r/w/v)"), ask("max(collection('c')//w/string-length())"));
    assert!(with_content > 40 && without_content > with_content + 20, "{without_content} and {with_content} blocks");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The first run builds the projection, later ones correct it by what has changed, and old timestamps see what was there.
    #[test]
    fn a_projection_changes_no_result(
        first in prop::collection::vec(document(), 0..12),
        steps in prop::collection::vec((0usize..14, prop::option::weighted(0.8, document()), 0u64..3), 1..6),
    ) {
        let mut replica = Replica::new();
        first.iter().enumerate().for_each(|(number, text)| replica.write(number, Some(text)));
        for (number, text, back) in steps {
            for at in [replica.now, replica.now.saturating_sub(back)] {
                for query in QUERIES {
                    let documents = replica.documents(at);
                    let expected = answer(&documents, query, Over::Documents);
                    let found = answer(&documents, query, Over::Projection);
                    prop_assert_eq!(found, expected, "{} at {}", query, at);
                }
            }
            replica.write(number, text.as_deref());
        }
    }
}
