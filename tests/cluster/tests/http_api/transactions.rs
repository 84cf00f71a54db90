//! Consecutive requests go to different nodes, as behind a load balancer without affinity.

use super::{Api, JSON, NDJSON, XQUERY, expect, json, problem};
use serde_json::json;

const DOCUMENTS: &str = "/v1/containers/bank/documents";

const INCREMENT: &str = "let $n := doc('bank/counter')/n return replace value of node $n with xs:integer($n) + 1";

pub(super) async fn check(nodes: &[Api]) {
    nodes[0].container("bank").await;
    a_transaction_is_isolated_until_its_commit(nodes).await;
    concurrent_and_repeated_updates_apply_exactly_once(nodes).await;
    a_batch_is_atomic_and_can_be_repeated(nodes).await;
    a_retry_gets_the_original_result(nodes).await;
    a_reused_key_is_rejected_whichever_shard_the_content_selects(nodes).await;
}

async fn begin(node: &Api) -> String {
    json(201, node.send("POST /v1/transactions").await)["id"].as_str().unwrap().to_owned()
}

async fn a_transaction_is_isolated_until_its_commit(nodes: &[Api]) {
    let id = begin(&nodes[0]).await;
    let loser = begin(&nodes[1]).await;
    for (node, id) in [(&nodes[1], &id), (&nodes[2], &loser)] {
        expect(200, node.put(&format!("{DOCUMENTS}/counter?transaction={id}"), "<n>-1</n>").await);
    }
    problem(400, "requires a transaction", nodes[2].send(&format!("GET {DOCUMENTS}/counter?forUpdate=true")).await);
    problem(400, "read-only", nodes[2].xquery(&format!("/v1/query?transaction={id}"), INCREMENT).await);
    expect(200, nodes[2].xquery(&format!("/v1/update?transaction={id}"), INCREMENT).await);
    expect(200, nodes[1].put(&format!("/v1/containers/bank/metadata/counter?transaction={id}"), r#"{"k": "v"}"#).await);
    assert_eq!(nodes[1].xquery(&format!("/v1/query?transaction={id}"), "doc('bank/counter')").await.body, "<n>0</n>\n");
    let own = nodes[2].send(&format!("GET {DOCUMENTS}/counter?transaction={id}")).await;
    assert_eq!((own.body.as_str(), own.headers.get("etag")), ("<n>0</n>", None));
    expect(404, nodes[0].send(&format!("GET {DOCUMENTS}/counter")).await);

    let commit = json(200, nodes[2].send(&format!("POST /v1/transactions/{id}/commit")).await);
    let settled =
        json(200, nodes[1].send(&format!("GET /v1/transactions/{}?settle=true", id.replace('@', "%40"))).await);
    assert_eq!((&settled["state"], &settled["commitTimestamp"]), (&json!("committed"), &commit["commitTimestamp"]));
    let conflict = problem(409, "TXN_CONFLICT", nodes[0].send(&format!("POST /v1/transactions/{loser}/commit")).await);
    assert_eq!(conflict["retry"], "transaction");

    let abandoned = begin(&nodes[2]).await;
    for method in ["PUT", "PUT", "DELETE"] {
        let write = nodes[0].request(&format!("{method} {DOCUMENTS}/own?transaction={abandoned}"));
        let write = write.header("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT");
        expect(200, if method == "PUT" { write.body("", "<a/>") } else { write }.send().await);
    }
    expect(200, nodes[0].send(&format!("DELETE {DOCUMENTS}/counter?transaction={abandoned}")).await);
    assert_eq!(json(200, nodes[1].send(&format!("DELETE /v1/transactions/{abandoned}")).await)["rolledBack"], true);
    assert_eq!(nodes[0].send(&format!("GET {DOCUMENTS}/counter")).await.body, "<n>0</n>");
}

async fn concurrent_and_repeated_updates_apply_exactly_once(nodes: &[Api]) {
    let update = async |node: &Api, key: usize, query: &str| {
        let request =
            node.request("POST /v1/update").header("Idempotency-Key", &key.to_string()).header("Accept", JSON);
        request.body(XQUERY, query).send().await
    };
    // Each of four keys is sent to all three nodes at the same time.
    let attempts = (0..4).flat_map(|key| nodes.iter().map(move |node| update(node, key, INCREMENT)));
    let responses = futures::future::join_all(attempts).await;
    let commits: Vec<_> =
        responses.into_iter().map(|page| json(200, page)["summary"]["commitTimestamp"].clone()).collect();
    for same_key in commits.chunks(nodes.len()) {
        assert!(same_key[0].is_string() && same_key.iter().all(|commit| *commit == same_key[0]), "{commits:?}");
    }
    problem(422, "WRITE_ID_REUSED", update(&nodes[0], 0, "delete node doc('bank/counter')/n/text()").await);
    assert_eq!(nodes[1].send(&format!("GET {DOCUMENTS}/counter")).await.body, "<n>4</n>");
}

async fn a_batch_is_atomic_and_can_be_repeated(nodes: &[Api]) {
    let batch = json!({"operations": [
        {"op": "update", "query": INCREMENT},
        {"op": "put", "container": "bank", "name": "receipt", "content": "<r/>", "ifVersion": "0"},
    ]});
    let mut commits = Vec::new();
    for node in nodes {
        let request = node.request("POST /v1/batch").header("Idempotency-Key", "receipt");
        commits.push(json(200, request.body(JSON, batch.to_string()).send().await)["commitTimestamp"].clone());
    }
    assert!(commits.iter().all(|commit| *commit == commits[0]), "{commits:?}");
    assert_eq!(
        problem(412, "VERSION_CONFLICT", nodes[1].post("/v1/batch", &batch).await)["metadata"]["operation"],
        "1"
    );
    assert_eq!(nodes[2].send(&format!("GET {DOCUMENTS}/counter")).await.body, "<n>5</n>");
}

async fn a_retry_gets_the_original_result(nodes: &[Api]) {
    let update = async |node: &Api, characters: usize| {
        let query = format!("(({INCREMENT}), string-join((1 to {characters}) ! 'x') || doc('bank/counter'))");
        let request = node.request("POST /v1/update").header("Idempotency-Key", &format!("result {characters}"));
        expect(200, request.body(XQUERY, query).send().await)
    };
    let first = update(&nodes[0], 1).await;
    let retry = update(&nodes[1], 1).await;
    assert_eq!((first.body.as_str(), first.headers.get("phoenixml-replayed")), ("x5\n", None));
    assert_eq!((retry.body.as_str(), retry.headers["phoenixml-replayed"].as_str()), ("x5\n", "true"));
    update(&nodes[0], 70_000).await;
    assert_eq!(update(&nodes[1], 70_000).await.headers["phoenixml-result-omitted"], "true");

    // The result is long only for the first attempt. The second one must not apply the update either.
    let counter = async || nodes[2].send(&format!("GET {DOCUMENTS}/counter")).await.body;
    let query = format!("(({INCREMENT}), string-join((1 to xs:integer(doc('bank/length'))) ! 'x'))");
    let before = counter().await;
    for (node, length) in nodes.iter().zip([70_000, 1]) {
        let length =
            node.request(&format!("PUT {DOCUMENTS}/length")).body("application/xml", format!("<n>{length}</n>"));
        assert!(length.send().await.status < 300);
        let request = node.request("POST /v1/update?replayable=true").header("Idempotency-Key", "replayable");
        let skipped = expect(200, request.body(XQUERY, query.clone()).send().await);
        assert_eq!(skipped.headers["phoenixml-result-omitted"], "true");
        assert_eq!(counter().await, before);
    }
    nodes[0].send(&format!("DELETE {DOCUMENTS}/length")).await;
}

async fn a_reused_key_is_rejected_whichever_shard_the_content_selects(nodes: &[Api]) {
    expect(201, nodes[0].put("/v1/containers/keyed", r#"{"shardKeyPath": "/a/@k"}"#).await);
    // The last request repeats the first.
    for number in (0..8).chain([0]) {
        let request = |line: &str| nodes[number % nodes.len()].request(line).header("Idempotency-Key", "one");
        let line = json!({"name": format!("{number}.xml"), "content": "<a/>"}).to_string();
        let load = request(&format!("POST {DOCUMENTS}")).body(NDJSON, line).send().await;
        let put =
            request("PUT /v1/containers/keyed/documents/a.xml").body("", format!("<a k='{number}'/>")).send().await;
        assert_eq!((load.status, put.status), if number == 0 { (200, 201) } else { (422, 422) }, "{number}");
    }
}
