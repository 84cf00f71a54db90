//! Hints arrive only on request, and are about the documents as they are.

use super::{Api, JSON, expect, json};
use serde_json::{Value, json};

pub(super) async fn check(api: &Api) {
    let documents = api.container("moons").await;
    expect(201, api.put(&format!("{documents}/a.xml"), "<moon><mass>9</mass></moon>").await);
    expect(201, api.put(&format!("{documents}/b.xml"), "<moon><mass/></moon>").await);
    expect(201, api.put(&format!("{documents}/c.json"), r#"{"n":[1,2]}"#).await);
    let run = async |route: &str, status: u16, request: Value| {
        json(status, api.request(&format!("POST /v1/{route}")).body(JSON, request.to_string()).send().await)
    };
    let hinted = async |query: &str| run("query", 200, json!({ "query": query, "hints": true })).await;

    let typo = "collection('moons')/moon/masse";
    assert_eq!(run("query", 200, json!({ "query": typo })).await["summary"].get("hints"), None);
    let message = "masse matches nothing in moons";
    let hint = json!({ "code": "NO_MATCH", "message": message, "help": "did you mean mass?", "line": 1, "column": 26 });
    assert_eq!(hinted(typo).await["summary"]["hints"], json!([hint]));
    expect(201, api.put(&format!("{documents}/d.xml"), "<moon><masse/></moon>").await);
    assert_eq!(hinted(typo).await["summary"].get("hints"), None);

    let update = json!({ "query": "let $m := doc('moons/c.json')/map return dbxml:json-set($m, 'size', count($m/n))", "hints": true });
    assert_eq!(run("update", 200, update).await["summary"]["hints"][0]["code"], "JSON_COUNTED");

    for (query, advice) in [
        ("avg(collection('moons')/moon/mass)", "[. castable as xs:double]"),
        ("count(collection('mons'))", "did you mean moons?"),
    ] {
        let error = run("query", 422, json!({ "query": query, "hints": true })).await;
        assert!(error.to_string().contains(advice), "{error}");
    }
}
