//! An index changes no result and no error: generated queries over generated documents, with and without indexes.

use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_cluster_tests::{cli, drill_size, ok, random, single, turn};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const INDEXES: &[&str] = &[
    "v",
    "inner: w/v as number",
    "@k as string",
    "d as date",
    "times: d, v as dateTime",
    "truths: @k, v as boolean",
    "/o/t as text",
    "stems: t as text in en without stop words",
    "metadata(m)",
];

/// Some are of several types, and some of none.
const VALUES: &[&str] = &[
    "1",
    " 2 ",
    "10",
    "1e1",
    "-3.5",
    "NaN",
    "INF",
    "x",
    "X",
    "ä",
    "",
    "true",
    "0",
    "2026-05-31",
    "2026-05-31Z",
    "2026-06-01+14:00",
    "2026-05-31T12:00:00",
    "2026-05-31T23:30:00-14:00",
];

const WORDS: &[&str] =
    &["red", "Reds", "car", "cars", "the", "Élan", "elan", "noise-canceling", "running", "runs", "wired"];

const NODES: &[&str] = &["v", "w/v", ".//v", "@k", "d", ".//d", "w", "*/v", "dbxml:metadata('m')"];

const OTHERS: &[&str] = &[
    "1",
    "10",
    "-3.5",
    "1e400",
    "'x'",
    "'1'",
    "''",
    "'ä'",
    "true()",
    "false()",
    "xs:date('2026-05-31')",
    "xs:date('2026-05-31+02:00')",
    "xs:dateTime('2026-05-31T12:00:00Z')",
];

const SEARCHES: &[&str] = &[
    "t contains text 'RED'",
    "t contains text 'red car' any word",
    "t contains text {'red', 'car'} all",
    "t contains text 'cars' using stemming",
    "t contains text 'run' using stemming ftand ftnot 'red'",
    "t contains text 'the'",
    "t contains text 'the car' using stemming",
    "t contains text 'élan' using diacritics sensitive",
    "t contains text 'r.*' using wildcards",
    "ft:contains(t, 'noise AND NOT red')",
    "ft:contains(t, '\"noise canceling\" OR wire*')",
    "ft:contains(.//t, 'car' using stemming)",
];

fn one<'a>(random: &mut SmallRng, of: &[&'a str]) -> &'a str {
    of[random.random_range(0..of.len())]
}

fn document(random: &mut SmallRng) -> String {
    let mut text = format!("<o k='{}'>", one(random, VALUES));
    for _ in 0..random.random_range(0..5) {
        let value = one(random, VALUES);
        text += &match random.random_range(0..4) {
            0 => format!("<v>{value}</v>"),
            1 => format!("<w><v>{value}</v></w>"),
            2 => format!("<d>{value}</d>"),
            _ => format!("<t>{} <b>{}</b>{}</t>", one(random, WORDS), one(random, WORDS), one(random, WORDS)),
        };
    }
    text + "</o>"
}

async fn put(client: &Client, name: &str, random: &mut SmallRng) {
    let metadata = random.random_bool(0.5).then(|| [("m".to_owned(), one(random, VALUES).to_owned())].into());
    let options = PutOptions { metadata, ..PutOptions::default() };
    client.put_document_with("c", name, document(random), options).await.unwrap();
}

/// One that no value makes an error.
fn safe_condition(random: &mut SmallRng) -> String {
    match random.random_range(0..4) {
        0 => one(random, &NODES[..7]).to_owned(),
        1 => one(random, SEARCHES).to_owned(),
        _ => {
            format!("{} {} {}", one(random, NODES), one(random, &["=", "<", ">="]), one(random, &["'x'", "'1'", "'ä'"]))
        }
    }
}

fn condition(random: &mut SmallRng) -> String {
    match random.random_range(0..8) {
        0..=2 => safe_condition(random),
        3 => format!("{} {} {}", one(random, OTHERS), one(random, &["=", "<", ">="]), one(random, NODES)),
        _ => format!("{} {} {}", one(random, NODES), one(random, &["=", "<", "<=", ">", ">="]), one(random, OTHERS)),
    }
}

fn query(random: &mut SmallRng) -> String {
    // Where one condition rules a document out, the errors of others are not looked for.
    let both = match random.random_range(0..3) {
        0 => format!("{} and {}", safe_condition(random), safe_condition(random)),
        1 => format!("{} or {}", condition(random), condition(random)),
        _ => condition(random),
    };
    match random.random_range(0..5) {
        0 => format!("collection('c')//o[{both}]/string(@k)"),
        1 => format!("count(collection('c')/o[{both}])"),
        2 => format!("for $o in collection('c')/o where $o[{both}] order by string($o) return string($o)"),
        3 => format!("for $o in collection('c')//o where exists($o[{both}]) return document-uri(root($o))"),
        _ => format!("(collection('c')/o[{both}])[1]/string()"),
    }
}

/// Its items or the code of its error, and how many documents it has looked at.
pub(crate) async fn answer(client: &Client, query: &str) -> (Result<Vec<String>, String>, u64) {
    match client.query(query).await {
        Ok(result) => {
            let documents = result.summary.shards.iter().map(|shard| shard.documents).sum();
            (Ok(result.items.into_iter().map(|item| item.text).collect()), documents)
        }
        // Which document's error comes first is chance.
        Err(ClientError::Refused { error, .. }) => (Err(error.get("xquery_code").unwrap().to_owned()), 0),
        Err(other) => panic!("{query}: {other}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_changes_no_result_and_no_error() {
    let _turn = turn().await;
    let mut random = SmallRng::seed_from_u64(random::seed());
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single(folder.path()).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let names = || (0..150).map(|number| format!("{number}.xml"));
    for name in names() {
        put(&client, &name, &mut random).await;
    }
    let endpoints = [node.client.clone()];
    for index in INDEXES {
        let created = ok(&cli(&endpoints, &["index", "create", "c", index]));
        assert!(created.ends_with("is complete\n"), "{created}");
    }
    let (mut with, mut without, mut errors) = (0, 0, 0);
    let rounds = drill_size(4, 50);
    for round in 0..rounds {
        for _ in 0..100 {
            let query = query(&mut random);
            let (found, documents) = answer(&client, &query).await;
            let (expected, all) = answer(&client, &format!("(: pragma no-index :) {query}")).await;
            assert_eq!(found, expected, "{query}");
            (with, without, errors) = (with + documents, without + all, errors + u64::from(found.is_err()));
        }
        for name in names().skip(round % 7).step_by(7) {
            match random.random_bool(0.3) {
                true => drop(client.delete_document("c", &name, true).await.unwrap()),
                false => put(&client, &name, &mut random).await,
            }
        }
    }
    assert!(with < without * 9 / 10, "indexes saved nothing: {with} and {without} documents");
    assert!(errors < rounds as u64 * 60, "most queries are errors: {errors}");
}
