//! Queries over several shards: their results are complete and in document order, and errors have the place in the
//! query.

use super::SHARDS;
use crate::shared::{Servers, document, load, texts};
use phoenixmldb_client::query::vector;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_cluster_tests::{cli, ok, refused, turn};
use phoenixmldb_local::orders;

const DOCUMENTS: u32 = 200;

async fn error(client: &Client, query: &str) -> (Code, String, String) {
    match client.query(query).await.unwrap_err() {
        ClientError::Refused { error, .. } => {
            let get = |key: &str| error.get(key).unwrap_or_default().to_owned();
            (error.code, get("xquery_code"), format!("{}:{}", get("line"), get("column")))
        }
        other => panic!("{other}"),
    }
}

pub(super) async fn queries_over_all_shards_are_complete_and_ordered(servers: &Servers) {
    let client = &servers.client;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    load(client, "orders", (0..DOCUMENTS).map(|number| document(orders::name(number), orders::order(number).0))).await;

    // The query of the documentation returns whole documents, in the order of their names.
    let query = "for $order in collection('orders')//order where $order/total > 1000 return $order";
    let result = client.query(query).await.unwrap();
    let expected: Vec<u32> = (0..DOCUMENTS).filter(|number| orders::order(*number).1 > 100_000).collect();
    assert_eq!(
        result.items.iter().map(|item| item.text.clone()).collect::<Vec<_>>(),
        expected.iter().map(|number| orders::order(*number).0).collect::<Vec<_>>()
    );
    assert_eq!(result.items[0].document, format!("orders/{}", orders::name(expected[0])));
    assert_eq!((result.summary.shards_queried, result.summary.shards_total), (SHARDS, SHARDS));
    assert_eq!(result.summary.shards.iter().map(|shard| shard.documents).sum::<u64>(), u64::from(DOCUMENTS));

    // Partial results of the shards are combined. The result equals that of a query which runs in one place.
    let cents: u64 = (0..DOCUMENTS).map(|number| orders::order(number).1).sum();
    for (query, result) in [
        ("count(collection('orders')//order)", DOCUMENTS.to_string()),
        ("exists(collection('orders')//order[total > 100000])", "false".to_owned()),
        ("empty(collection('orders')//nothing)", "true".to_owned()),
    ] {
        assert_eq!(texts(client, query).await, [result], "{query}");
    }
    let sum = texts(client, "sum(for $t in collection('orders')//total return xs:decimal($t))").await;
    assert_eq!(sum[0].parse::<f64>().unwrap(), cents as f64 / 100.0);
    let pairs = [
        (
            "collection('orders')//order/total/string()",
            "for $d in (collection('orders')) return $d//order/total/string()",
        ),
        ("max(collection('orders')//total/number())", "let $c := collection('orders') return max($c//total/number())"),
    ];
    for (split, whole) in pairs {
        assert_eq!(texts(client, split).await, texts(client, whole).await, "{split}");
    }

    // A query that cannot be split runs over fetched documents.
    let query = "for $o in collection('orders')//order order by number($o/total) descending return string($o/total)";
    let totals: Vec<f64> = texts(client, query).await.iter().map(|text| text.parse().unwrap()).collect();
    assert!(totals.len() == DOCUMENTS as usize && totals.windows(2).all(|pair| pair[0] >= pair[1]));
    let named = client.query("doc('orders/o0000007.xml')/order/@id/string()").await.unwrap();
    assert_eq!(Vec::from_iter(named.items.into_iter().map(|item| item.text)), ["O0000007"]);
    assert_eq!((named.summary.shards_queried, named.summary.restricted_by.as_str()), (1, "document"));

    // Documents with equal sort keys stay in the order of their names, over all shards.
    let query = "for $o in collection('orders')//order order by $o/total > 1000 return string($o/@id)";
    let ids = |wanted: bool| (0..DOCUMENTS).filter(move |number| (orders::order(*number).1 > 100_000) == wanted);
    let in_order: Vec<String> = ids(false).chain(ids(true)).map(|number| format!("O{number:07}")).collect();
    assert_eq!(texts(client, query).await, in_order);

    let variable = Variable {
        name: "least".into(),
        values: vec![TypedValue { r#type: "xs:integer".into(), value: "1000".into() }],
    };
    let query = "declare variable $least external; count(collection('orders')//order[total > $least])";
    let result = client.query_with(query, vec![variable], QueryOptions::default()).await.unwrap();
    assert_eq!(result.items[0].text, expected.len().to_string());

    // A vector is an ordinary sequence of numbers, which only the vector functions require to be finite.
    let with_vector = |body: &str, variable: Variable| {
        let query = format!("declare variable $v external; {body}");
        async move { client.query_with(&query, vec![variable], QueryOptions::default()).await }
    };
    let special = vector("v", &[0.1, -1e300, f64::NEG_INFINITY, f64::NAN]);
    let joined = with_vector("string-join($v, ' ')", special).await.unwrap();
    assert_eq!(joined.items[0].text, "0.1 -1.0E300 -INF NaN");
    let similarity = "round(dbxml:similarity([1, 0], $v), 3)";
    let embedding: Vec<f32> = vec![0.3, 0.4];
    assert_eq!(with_vector(similarity, vector("v", &embedding)).await.unwrap().items[0].text, "0.6");
    let refusal = with_vector(similarity, vector("v", &[1.0, f32::NAN])).await.unwrap_err();
    assert!(refusal.to_string().contains("NaN"), "{refusal}");

    // Errors have their W3C code, and their place in the query as the user wrote it.
    assert_eq!(error(client, "for $x in\n  collection('orders' return $x").await.0, Code::QueryStatic);
    let (code, named, place) = error(client, "1 +\n  $nothing").await;
    assert_eq!((code, named.as_str(), place.as_str()), (Code::QueryStatic, "XPST0008", "2:3"));
    let (code, named, place) = error(client, "for $o in collection('orders')//order\nreturn $o/total + $o").await;
    assert_eq!((code, named.as_str()), (Code::QueryDynamic, "FORG0001"));
    assert!(place.starts_with("2:"), "{place}");
    assert_eq!(error(client, "collection('nowhere')//a").await.1, "FODC0002");
    let bound = QueryOptions { max_results: 5, ..QueryOptions::default() };
    let query = "collection('orders')//order";
    let refusal = client.query_with(query, Vec::new(), bound.clone()).await.unwrap_err();
    assert_eq!(refusal.code(), Some(Code::TooManyResults));
    let cut = client.query_with(query, Vec::new(), QueryOptions { truncate: true, ..bound }).await.unwrap();
    assert_eq!((cut.items.len(), cut.summary.truncated), (5, true));

    let at = servers.endpoints();
    let plan = ok(&cli(&at, &["query", "--explain", "count(collection('orders')//order)"]));
    assert!(
        plan.contains("orders: partial aggregate") && plan.contains(&format!("200 documents on {SHARDS} shards")),
        "{plan}"
    );
    assert!(plan.contains("projection cached on the shards: order\n"), "{plan}");
    let (code, text) = refused(&cli(&at, &["query", "1 +"]));
    assert_eq!(code, 3);
    assert!(text.contains("XPST0003"), "{text}");
    assert_eq!(ok(&cli(&at, &["query", "-o", "json", "map { 'a': 1 }"])), "{\"a\":1}\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_that_do_not_fit_into_memory_are_complete() {
    let _turn = turn().await;
    let servers = Servers::start(1, SHARDS, &[]).await;
    let client = &servers.client;
    client.create_container("ranges", ContainerOptions::default(), false).await.unwrap();
    // Each range shares its last number with the next one. With the padding, the keys take 76 MB, of which 64 MiB may stay in memory.
    for number in 0..20 {
        let range = format!("<range from='{}' to='{}'/>", number * 1_900, (number + 1) * 1_900);
        client.put_document("ranges", &format!("{number}.xml"), range).await.unwrap();
    }
    let query = format!(
        "for $r in collection('ranges')/range, $i in xs:integer($r/@from) to xs:integer($r/@to) \
         group by $n := $i, $padded := $i || '{}' where count($r) > 1 order by $n return $n",
        "x".repeat(2_000)
    );
    let shared: Vec<String> = (1..20).map(|number| (number * 1_900).to_string()).collect();
    assert_eq!(texts(client, &query).await, shared);
}
