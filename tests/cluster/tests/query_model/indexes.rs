//! An index changes no result and no error: generated and chosen queries, with and without indexes.

use super::comparisons::Comparisons;
use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::{NewDocument, PutOptions};
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::{cli, drill_size, ok, random, refused, turn};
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
    "(@k, v)",
    "(v, d as date)",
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

fn random_document(name: String, random: &mut SmallRng) -> NewDocument {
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
    let metadata = random.random_bool(0.5).then(|| [("m".to_owned(), one(random, VALUES).to_owned())].into());
    NewDocument { metadata, ..document(name, text + "</o>") }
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

/// Builds indexes of the documents that `c` has.
fn build(client: &Client, definitions: &[&str]) {
    for definition in definitions {
        let created = ok(&cli(&client.nodes(), &["index", "create", "c", definition]));
        assert!(created.ends_with("of c is complete\n"), "{created}");
    }
}

/// Returns how many documents the query has read with indexes and without them.
async fn compare_with_scan(client: &Client, comparisons: &mut Comparisons, text: &str) -> (u64, u64) {
    let query = Query::new(text);
    let reply = query.ask(client).await;
    let scanned = query.without_indexes().ask(client).await;
    comparisons.with_reply("with indexes", &query, &scanned, &reply);
    let is_refused = scanned.items().is_err_and(|codes| codes.starts_with(' '));
    assert!(!is_refused, "{text} fails without an XQuery code: {:?}", scanned.texts());
    (reply.documents_read(), scanned.documents_read())
}

async fn generated_conditions_agree_with_a_scan(client: &Client) {
    let mut random = SmallRng::seed_from_u64(random::seed());
    create(client, "c", "", &[]).await;
    let names = || (0..150).map(|number| format!("{number}.xml"));
    load(client, "c", names().map(|name| random_document(name, &mut random))).await;
    build(client, INDEXES);
    let mut comparisons = Comparisons::default();
    let mut with = 0;
    let mut without = 0;
    for round in 0..drill_size(3, 60) {
        for _ in 0..drill_size(70, 100) {
            let read = compare_with_scan(client, &mut comparisons, &query(&mut random)).await;
            with += read.0;
            without += read.1;
        }
        for name in names().skip(round % 7).step_by(7) {
            match random.random_bool(0.3) {
                true => drop(client.delete_document("c", &name, true).await.unwrap()),
                false => load(client, "c", [random_document(name, &mut random)]).await,
            }
        }
    }
    comparisons.assert_agreement();
    assert!(with < without * 9 / 10, "indexes saved nothing: {with} and {without} documents");
    assert!(comparisons.errors * 10 < comparisons.total * 6, "most queries are errors: {comparisons:?}");
}

fn typed_order(number: usize) -> NewDocument {
    let day = 1 + number % 28;
    let zone = ["", "Z", "+14:00", "-11:30"][number % 4];
    let text = format!(
        "<order paid='{}'><day>2026-05-{day:02}{zone}</day><at>2026-05-{day:02}T23:30:00{zone}</at>\
         <line><price>{}</price></line><price>{number}</price></order>",
        number.is_multiple_of(3),
        number % 7
    );
    let metadata = Some([("status".to_owned(), ["new", "paid", "7"][number % 3].to_owned())].into());
    NewDocument { metadata, ..document(format!("{number}.xml"), text) }
}

/// Among generated values, one that does not fit the type of its index nearly always makes the query an error.
async fn typed_indexes_agree_with_a_scan_before_and_after_a_value_is_unfit(client: &Client) {
    create(client, "c", "", &[]).await;
    load(client, "c", (0..200).map(typed_order)).await;
    // Keeps its metadata.
    client.put_document("c", "3.xml", "<order><price>1000</price></order>").await.unwrap();
    build(
        client,
        &[
            "day as date",
            "at as dateTime",
            "@paid as boolean",
            "prices: line/price as number",
            "/order/price as string",
            "metadata(status)",
        ],
    );
    let queries = [
        "count(collection('c')//order[day = xs:date('2026-05-07')])",
        "count(collection('c')//order[day < xs:date('2026-05-03Z')])",
        "count(collection('c')//order[xs:dateTime('2026-05-20T00:00:00-05:00') <= at])",
        "count(collection('c')//order[@paid = false()])",
        "for $o in collection('c')/order where $o/line/price > 5 return document-uri(root($o))",
        "collection('c')/order[price = '1000']/price/string()",
        "count(collection('c')/order[dbxml:metadata('status') = 'paid'])",
        "count(collection('c')/order[dbxml:metadata('status') = 7])",
        "for $o in collection('c')/order[dbxml:metadata('status') = 'new'] order by $o/price return string($o/price)",
    ];
    let mut comparisons = Comparisons::default();
    for _ in 0..2 {
        for query in queries {
            compare_with_scan(client, &mut comparisons, query).await;
        }
        let unfit = "<order paid='perhaps'><day>7 May</day><at/><line><price>n/a</price></line></order>";
        client.put_document("c", "unfit.xml", unfit).await.unwrap();
    }
    comparisons.assert_agreement();
    let listed = client.list_indexes_with_counts("c").await.unwrap();
    let unfit: Vec<_> = listed.iter().map(|index| (index.name.as_str(), index.unfit.unwrap())).collect();
    let expected = [("day", 1), ("at", 1), ("@paid", 1), ("prices", 1), ("/order/price", 0), ("metadata(status)", 0)];
    assert_eq!(unfit, expected);
    let (code, error) = refused(&cli(&client.nodes(), &["index", "create", "c", "price as money"]));
    assert!(
        code == 2 && error.contains("string, number, date, dateTime, boolean, vector(DIMENSIONS), text"),
        "{code} {error}"
    );
}

async fn an_index_saves_reads(client: &Client) {
    let order = |number: u32| {
        let status = if number.is_multiple_of(10) { "open" } else { "paid" };
        document(format!("{number}.xml"), format!("<order status='{status}'><total>{number}.5</total></order>"))
    };
    for (container, indexes) in [("with", &["total", "@status"][..]), ("without", &[])] {
        create(client, container, "", indexes).await;
        load(client, container, (0..60).map(order)).await;
        // The document loses one indexed value and gets another.
        client.put_document(container, "59.xml", "<order status='open'><total>-1</total></order>").await.unwrap();
        client.execute(&format!("replace value of node doc('{container}/58.xml')/order/total with 100")).await.unwrap();
        client.delete_document(container, "57.xml", false).await.unwrap();
    }
    // Documents that are looked at with an index, and without one. There the first query that compares a name reads all, and
    // the nodes remember its values.
    for (query, read_with, read_without) in [
        ("for $o in collection('C')//order where $o/total > 54 return string($o/total)", 4..=5, 59),
        ("collection('C')/order[total < 0 and @status = 'open']/total/string()", 1..=1, 1),
        ("count(collection('C')//order[@status = 'open'])", 7..=7, 59),
        ("sum(collection('C')//order[total = 7.5]/total)", 1..=1, 1),
        ("count(collection('C')//order[@status = 'none'])", 0..=0, 0),
        (
            "for $o in collection('C')//order[@status >= 'paid'] order by number($o/total) return string($o/total)",
            52..=53,
            52,
        ),
    ] {
        let with = Query::new(query.replace('C', "with")).ask(client).await;
        let without = Query::new(query.replace('C', "without")).ask(client).await;
        // Until it is compacted, the index also leads to documents that once had the value.
        assert!(read_with.contains(&with.documents_read()), "{query} has read {} documents", with.documents_read());
        assert_eq!(without.documents_read(), read_without, "{query}");
        assert_eq!(with.texts().unwrap(), without.texts().unwrap(), "{query}");
    }
    let plan = ok(&cli(&client.nodes(), &["query", "--explain", "collection('with')//order[total = 5]"]));
    assert!(plan.contains("total: uses index total"), "{plan}");
    // A value that is no number is an error, with or without an index.
    client.put_document("with", "bad.xml", "<order><total>n/a</total></order>").await.unwrap();
    let error = client.query("collection('with')//order[total > 1000]").await.unwrap_err();
    assert!(error.to_string().contains("n/a"), "{error}");
}

async fn an_index_finds_metadata_that_a_document_has_inherited(client: &Client) {
    create(client, "c", "/o/@key", &[]).await;
    build(client, &["metadata(case)"]);
    let case = |value: &str| PutOptions {
        metadata: Some([("case".to_owned(), value.to_owned())].into()),
        ..PutOptions::default()
    };
    for number in 0..8 {
        let name = format!("moved-{number}.xml");
        client.put_document_with("c", &name, "<o key='first'/>", case("moved")).await.unwrap();
        client.put_document("c", &name, format!("<o key='{number}'/>")).await.unwrap();
    }
    let txn = client.begin(Default::default()).await.unwrap();
    for name in ["put.xml", "updated.xml"] {
        txn.put_with("c", name, "<o key='first'/>", case("rewritten")).await.unwrap();
    }
    txn.put("c", "put.xml", "<o key='first'>again</o>").await.unwrap();
    txn.execute("insert node <note/> into doc('c/updated.xml')/o").await.unwrap();
    txn.commit().await.unwrap();
    for (value, expected) in [("moved", "8"), ("rewritten", "2")] {
        let query = format!("count(collection('c')/o[dbxml:metadata('case') = '{value}'])");
        let result = client.query(&query).await.unwrap();
        assert_eq!(result.items[0].text, expected, "{value}");
        assert!(result.summary.shards.iter().any(|shard| shard.found_by.contains("the index")), "{value}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_changes_no_result_and_no_error() {
    let _turn = turn().await;
    let servers = Servers::start(1, 4, &[]).await;
    let client = &servers.client;
    servers.step(an_index_saves_reads(client)).await;
    servers.step(an_index_finds_metadata_that_a_document_has_inherited(client)).await;
    servers.step(typed_indexes_agree_with_a_scan_before_and_after_a_value_is_unfit(client)).await;
    servers.step(generated_conditions_agree_with_a_scan(client)).await;
}
