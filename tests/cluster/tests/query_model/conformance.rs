//! The queries of the W3C suite QT3 give the same result on four shards of three nodes as in one place over fetched documents.
//!
//! The suite has few queries over collections, so each query is made into some:
//!
//! - One that has a document gets a container with copies of it, and its paths begin there.
//! - Every one is put into the [`SHAPES`] that the planner splits. So values of all types, and all errors, cross the network as items,
//!   sort keys, groups and partial results.
//!
//! The results that the suite expects do not matter here. The seed selects a sample of about 250,000 queries.

use super::comparisons::Comparisons;
use super::queries_wanted;
use crate::shared::{Servers, create, document};
use futures::StreamExt;
use phoenixmldb_client::Code;
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::{left_to_ci, random, skipped, turn};
use phoenixmldb_conformance::catalog::{Catalog, EnvironmentRef, Source, TestSet};
use phoenixmldb_conformance::{lists, locate};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Documents in each container. They fall on several shards. Each item names its document, so a wrong order of nodes shows.
const COPIES: u32 = 3;

/// `DOCUMENTS` is the collection, and `QUERY` the body of a query of the suite.
const SHAPES: [&str; 8] = [
    "DOCUMENTS ! (QUERY)",
    "distinct-values(DOCUMENTS ! (QUERY))",
    "max(DOCUMENTS ! (QUERY))",
    "count(DOCUMENTS[QUERY])",
    "for $the-document in DOCUMENTS for $the-item in $the-document ! (QUERY) order by $the-item descending return $the-item",
    "(for $the-document in DOCUMENTS order by $the-document ! (QUERY) return document-uri($the-document))[2]",
    "for $the-document in DOCUMENTS group by $the-key := $the-document ! (QUERY) return ($the-key, count($the-document))",
    "subsequence(DOCUMENTS ! (QUERY), 2, 3)",
];

/// A query with one of these gives another result each time. The column of a caught error is the one in the text that has run.
const UNREPEATABLE: [&str; 6] =
    ["current-date", "current-time", "generate-id", "random-number", "environment-variable", "err:column-number"];

/// Passes an argument of the wrong type that its function ignores. Inlining drops the error, as XQuery 3.1 §2.3.4 allows.
const OPTIONAL_ERROR: &str = "K2-FunctionProlog-13";

/// Whether a case works for seconds, as those do that fill maps with hundreds of thousands of keys.
fn is_slow(name: &str, text: &str) -> bool {
    name.starts_with("same-key-02") || text.contains(" to ") && text.contains("0000")
}

/// Whether the calls that [`SHAPES`] add, `collection` among them, would name other functions.
fn hides_builtin_functions(query: &str) -> bool {
    query.replace("(::)", " ").contains("default function namespace")
}

/// The same query, whose paths begin at `documents` instead of at the document of `source`.
fn over(documents: &str, source: &Source, body: &str) -> String {
    if let Some(variable) = source.role.as_deref().filter(|role| role.starts_with('$')) {
        return body.replace(variable, documents);
    }
    let mut query = String::new();
    for character in body.replace("(/)", &format!("({documents})")).chars() {
        let before = query.trim_end();
        let begins_path = || before.is_empty() || ["(", ",", "{", ":=", " in"].iter().any(|end| before.ends_with(end));
        if character == '/' && begins_path() {
            query.push_str(documents);
        }
        query.push(character);
    }
    query
}

/// The queries with the names of their cases, and the container of each file that they read.
fn queries(suite: &Path) -> (Vec<(String, String)>, BTreeMap<PathBuf, String>) {
    // Some of these take minutes.
    let known_failures = lists::read_known(include_str!("../../../conformance/known-failures.txt"));
    let (catalog, mut queries, mut containers) = (Catalog::read(suite).unwrap(), Vec::new(), BTreeMap::new());
    for (name, file) in &catalog.sets {
        let Ok(set) = TestSet::read(file) else { continue };
        for case in set.cases.iter().filter(|case| !known_failures.contains_key(&(name.clone(), case.name.clone()))) {
            let Ok(text) = &case.test else { continue };
            if is_slow(&case.name, text) || UNREPEATABLE.iter().any(|function| text.contains(function)) {
                continue;
            }
            let environment = match &case.environment {
                EnvironmentRef::None => None,
                EnvironmentRef::Named(name) => set.environments.get(name).or_else(|| catalog.environments.get(name)),
                EnvironmentRef::Inline(environment) => Some(&**environment),
            };
            let source = environment.iter().flat_map(|known| &known.sources).find(|source| source.role.is_some());
            let is_small = |source: &&Source| source.file.metadata().is_ok_and(|about| about.len() < 50_000);
            let source = source.filter(is_small);
            let next = format!("c{}", containers.len());
            let container = source.map_or("plain", |source| containers.entry(source.file.clone()).or_insert(next));
            let documents = format!("collection('{container}')");
            let (prolog, body) = text.split_at(text.rfind(";\n").map_or(0, |end| end + 1));
            let shaped = SHAPES.iter().map(|shape| shape.replace("DOCUMENTS", &documents).replace("QUERY", body));
            let bodies = shaped.chain(source.map(|source| over(&documents, source, body)));
            queries.extend(bodies.map(|body| (case.name.clone(), format!("{prolog} {body}"))));
        }
    }
    (queries, containers)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_of_the_conformance_suite_give_the_same_result_on_the_shards() {
    if left_to_ci("the W3C suite QT3") {
        return;
    }
    let suite = match locate::suite(Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(suite) => suite,
        Err(reason) => return skipped(&format!("there is no QT3 suite: {reason}")),
    };
    let _turn = turn().await;
    let (queries, containers) = queries(&suite);
    // An even step would skip some of the shapes.
    let step = (queries.len() / queries_wanted(400, 10_000)) | 1;
    let sample = queries.iter().skip(random::seed() as usize % step).step_by(step);
    let sample: Vec<_> =
        sample.filter(|(case, query)| case != OPTIONAL_ERROR && !hides_builtin_functions(query)).collect();

    // More shards would only be empty, and each of them compiles every query.
    let servers = Servers::steady(4, &[]).await;
    let client = &servers.client;
    let is_read =
        |container: &str| sample.iter().any(|(_, query)| query.contains(&format!("collection('{container}')")));
    let files = containers.iter().filter(|(_, container)| is_read(container));
    let texts = files.map(|(file, container)| (container.as_str(), std::fs::read(file).unwrap()));
    for (container, text) in texts.chain([("plain", b"<a>1</a>".to_vec())]) {
        create(client, container, "", &[]).await;
        let copies = (0..COPIES).map(|copy| document(format!("{copy}.xml"), text.clone())).collect();
        for put in client.put_documents(container, copies).await.unwrap() {
            // A few files of the suite need other files, and leave their container empty.
            assert!(put.as_ref().err().is_none_or(|error| error.code == Code::MalformedDocument), "{put:?}");
        }
    }

    let asked = futures::stream::iter(&sample).map(async |(case, text)| {
        let query = Query::new(text);
        let expected = query.fetched().ask(client).await;
        let reply = query.ask(client).await;
        (case, query, expected, reply)
    });
    let mut replies = asked.buffered(4);
    let mut comparisons = Comparisons::default();
    let mut split = 0;
    while let Some((case, query, expected, reply)) = replies.next().await {
        comparisons.with_reply(&format!("in {case}"), &query, &expected, &reply);
        split += usize::from(reply.shards().iter().any(|shard| !shard.found_by.contains("sent to the coordinator")));
    }
    comparisons.assert_agreement();
    assert!(split * 4 > sample.len(), "only {split} of {} were answered by the shards", sample.len());
}
