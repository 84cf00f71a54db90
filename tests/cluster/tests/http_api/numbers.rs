//! JSON numbers keep their digits on their way into a query, and into the documents that it stores.

use super::{Api, JSON, expect};

const ID: &str = "89445001021983048201";

pub(super) async fn check(api: &Api) {
    let documents = api.container("cards").await;
    let run = async |route: &str, query: &str, number: &str| {
        let body = format!(r#"{{"query": "declare variable $n {query}", "variables": {{"n": {number}}}}}"#);
        let request = api.request(&format!("POST /v1/{route}")).header("Accept", "text/plain");
        expect(200, request.body(JSON, body).send().await).body
    };
    for (query, number, expected) in [
        ("external; $n + 1", ID, "89445001021983048202"),
        ("external; sum($n)", "[ 0.1 , 0.2 ]", "0.3"),
        ("as xs:decimal external; $n", "19.99", "19.99"),
        ("as xs:double external; $n", "19.99", "19.99"),
        ("as xs:double external; $n", ID, "8.944500102198305E19"),
        ("as array(xs:double) external; $n?1", r#"{"type": "json", "value": "[2500000]"}"#, "2500000"),
    ] {
        assert_eq!(run("query", query, number).await.trim_end(), expected, "{query}");
    }

    let source = "declare variable $body external; dbxml:put('cards/' || $body?id || '.json', $body)";
    expect(201, api.put("/v1/endpoints/card", source).await);
    let card = |id: &str| format!(r#"{{"id":{id},"at":1772360000123,"price":19.90}}"#);
    let neighbor = "89445001021983048202";
    for id in [ID, neighbor] {
        expect(204, api.request("POST /app/card").body(JSON, card(id)).send().await);
    }
    run("update", "external; collection('cards')[map/id = $n] ! dbxml:delete(.)", ID).await;
    expect(404, api.send(&format!("GET {documents}/{ID}.json")).await);
    assert_eq!(api.send(&format!("GET {documents}/{neighbor}.json")).await.body, card(neighbor));
    a_main_module_that_expects_doubles_gets_them(api).await;
}

async fn a_main_module_that_expects_doubles_gets_them(api: &Api) {
    for (name, query, expected) in [
        ("exact", "$body?price * 3", "0.3"),
        ("product", "let $gross as xs:double := $body?price * 2 return $gross", "0.2"),
        ("rounded", "round(sum($body?*)) treat as xs:double", "2"),
        ("ratio", "1 div ($body?count - 2)", "INF"),
        ("stored", "let $n as xs:double := -$body?count return (dbxml:put('cards/n.xml', <n>{$n}</n>), $n)", "-2"),
    ] {
        expect(
            201,
            api.put(&format!("/v1/endpoints/{name}"), format!("declare variable $body external; {query}")).await,
        );
        // The second call of the update is a replay.
        for _ in 0..2 {
            let request = api.request(&format!("POST /app/{name}")).header("Idempotency-Key", "1");
            assert_eq!(request.body(JSON, r#"{"price": 0.1, "count": 2}"#).send().await.body.trim_end(), expected);
        }
    }
}
