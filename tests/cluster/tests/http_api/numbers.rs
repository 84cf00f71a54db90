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
        ("as xs:date external; day-from-date($n)", r#""2026-02-03""#, "3"),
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
    an_endpoint_stores_what_it_is_given_or_nothing(api, &documents).await;
}

async fn an_endpoint_stores_what_it_is_given_or_nothing(api: &Api, documents: &str) {
    let before = format!(r#"{{"id":{ID},"o":{{"n":1.50}}}}"#);
    let body = "declare variable $body external;";
    let optional = "declare variable $v external := (); dbxml:json-set(doc('cards/c.json'), 'o', $v)";
    let with = |value: &str| Some(format!(r#"{{"id":{ID},"o":{value}}}"#));
    for (number, (query, input, expected)) in [
        (format!("{body} dbxml:put('cards/c.json', map {{ 'o': string(1 div ($body?n - 2)) }})"), r#"{"n":2}"#, None),
        (format!("{body} dbxml:put('cards/c.json', map {{ 'o': $body?missing }})"), "{}", None),
        (format!("{body} dbxml:json-set(doc('cards/c.json'), 'o', $body?n)"), r#"{"n":null}"#, with("null")),
        (format!("{body} dbxml:json-set(doc('cards/c.json'), 'o', $body)"), r#"["\u001d"]"#, with(r#"["\u001d"]"#)),
        (format!("{body} dbxml:json-set(doc('cards/c.json'), 'o', $body)"), r#"["\ud800"]"#, None),
        (optional.to_owned(), "{}", None),
        (optional.replace("external := ()", "as xs:integer? external"), "{}", None),
        (optional.replace("external := ()", "as xs:integer? external"), r#"{"v":null}"#, with("null")),
        ("dbxml:put('cards/c.json', doc('cards/c.json')/map/id)".to_owned(), "{}", None),
        (optional.to_owned(), r#"{"v":null}"#, with("null")),
        ("dbxml:put('cards/c.json', json-doc('cards/c.json'))".to_owned(), "{}", with(r#"{"n":1.50}"#)),
        ("dbxml:put('cards/c.json', doc('cards/c.json')/map/o)".to_owned(), "{}", Some(r#"{"n":1.50}"#.to_owned())),
    ]
    .into_iter()
    .enumerate()
    {
        api.request(&format!("PUT {documents}/c.json")).body(JSON, before.clone()).send().await;
        expect(201, api.put(&format!("/v1/endpoints/store{number}"), query.clone()).await);
        let answer = api.request(&format!("POST /app/store{number}")).body(JSON, input).send().await;
        assert_eq!(answer.status == 204, expected.is_some(), "{query} with {input}: {}", answer.body);
        let stored = api.send(&format!("GET {documents}/c.json")).await.body;
        assert_eq!(stored, expected.unwrap_or_else(|| before.clone()), "{query} with {input}");
    }
}
