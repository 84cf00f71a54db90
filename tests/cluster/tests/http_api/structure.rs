//! The description of a container agrees with the queries that its paths suggest.

use super::{Api, expect, json, problem};
use serde_json::{Value, json};

pub(super) async fn check(api: &Api) {
    let documents = api.container("planets").await;
    let describe =
        async |parameters: &str| api.send(&format!("GET /v1/containers/planets/structure{parameters}")).await;
    assert_eq!(json(200, describe("").await)["paths"], json!([]));
    for number in 0..8 {
        let names = "<name>b</name>".repeat(number % 3);
        let xml = format!("<planet xmlns='urn:p' id='{number}'>{names}<mass xmlns=''>{}</mass></planet>", number * 10);
        expect(201, api.put(&format!("{documents}/xml/{number}"), xml).await);
        expect(201, api.put(&format!("{documents}/json/{number}"), format!(r#"{{"a b":[{number},null]}}"#)).await);
    }

    let description = json(200, describe("").await);
    assert_eq!((&description["documents"], &description["namespaces"]), (&json!(16), &json!({ "ns1": "urn:p" })));
    let paths = description["paths"].as_array().unwrap();
    assert_eq!(paths.len(), 7);
    for path in paths {
        let nodes = format!("collection('planets'){}", path["path"].as_str().unwrap());
        let query = format!("declare namespace ns1 = 'urn:p'; count({nodes}) || ' ' || count({nodes}/root())");
        let counted = expect(200, api.xquery("/v1/query", &query).await).body;
        assert!(counted.contains(&format!("{} {}", path["count"], path["documents"])), "{path} {counted}");
    }
    let named = |name: &str| -> &Value { paths.iter().find(|path| path["name"] == name).unwrap() };
    assert_eq!((&named("name")["minPerParent"], &named("name")["maxPerParent"]), (&json!(0), &json!(2)));
    assert_eq!(named("_")["types"], json!({ "integer": 8, "null": 8 }));
    assert_eq!(named("mass")["range"]["histogram"][7], json!({ "from": 70.0, "to": 80.0, "count": 1 }));

    assert_eq!(json(200, describe("?prefix=json/").await)["documents"], 8);
    problem(400, "prefix", describe(&format!("?prefix={}", "x".repeat(2_000))).await);
    problem(404, "CONTAINER_NOT_FOUND", api.send("GET /v1/containers/none/structure").await);
}
