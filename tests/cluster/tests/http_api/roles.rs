//! HTTP has no permissions of its own: every caller gets the verdict of the corresponding gRPC call.

use super::{Api, JSON, NDJSON, XQUERY, expect, json, problem};
use phoenixmldb_client::v1::{Consistency, ContainerOptions, ContainerSettings, QueryOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Credentials};
use phoenixmldb_cluster_tests::secrets::PASSWORD;
use std::collections::BTreeSet;

const QUERY: &str = "count(collection('orders'))";
const UPDATE: &str = "insert node <b/> into doc('orders/a.xml')/a";
const LOAD: &str = r#"{"name": "a.xml", "content": "<a/>"}"#;
const BATCH: &str = r#"{"operations": [{"op": "put", "container": "orders", "name": "a.xml", "content": "<a/>"}]}"#;

fn client(api: &Api, credentials: Option<Credentials>) -> Client {
    Client::new(ClusterClientOptions { nodes: vec![api.0.clone()], credentials, ..Default::default() }).unwrap()
}

fn verdict<T>(outcome: Result<T, ClientError>) -> &'static str {
    outcome.map_or_else(|error| error.code().unwrap().name(), |_| "OK")
}

/// Each request with its content type, its body, and the verdict of the same call over gRPC.
async fn calls(grpc: &Client) -> Vec<(&'static str, &'static str, &'static str, &'static str)> {
    let put = verdict(grpc.put_document("orders", "a.xml", "<a/>").await);
    let get = verdict(grpc.get_document("orders", "a.xml", Consistency::Strong).await);
    let query = verdict(grpc.query(QUERY).await);
    let create = verdict(grpc.create_container("orders", ContainerOptions::default(), true).await);
    let update = verdict(grpc.update_container("orders", ContainerSettings::default()).await);
    let explain = verdict(grpc.explain(QUERY, Vec::new(), QueryOptions::default()).await);
    vec![
        ("PUT /v1/containers/orders", "", "", create),
        ("DELETE /v1/containers/none?ifExists=true", "", "", verdict(grpc.delete_container("none", true).await)),
        ("PUT /v1/containers/orders/documents/a.xml", "", "<a/>", put),
        ("POST /v1/containers/orders/documents", NDJSON, LOAD, put),
        ("POST /v1/batch", JSON, BATCH, put),
        ("GET /v1/containers/orders/documents/a.xml", "", "", get),
        ("GET /v1/containers/orders/metadata/a.xml", "", "", get),
        ("GET /v1/containers/orders/history/a.xml", "", "", get),
        ("GET /v1/containers/orders/changes", "", "", get),
        ("PATCH /v1/containers/orders", JSON, r#"{"historyMs": 0}"#, update),
        ("GET /v1/containers/orders/documents", "", "", verdict(grpc.list_documents("orders", "", 0, "").await)),
        (
            "DELETE /v1/containers/orders/documents/x?ifExists=true",
            "",
            "",
            verdict(grpc.delete_document("orders", "x", true).await),
        ),
        ("GET /v1/containers/orders/indexes", "", "", verdict(grpc.list_indexes("orders").await)),
        ("POST /v1/query", XQUERY, QUERY, query),
        ("GET /v1/containers/orders/structure", "", "", verdict(grpc.describe_container("orders", "").await)),
        ("GET /app/count", "", "", query),
        ("POST /v1/explain", XQUERY, QUERY, explain),
        ("POST /v1/update", XQUERY, UPDATE, verdict(Box::pin(grpc.execute(UPDATE)).await)),
        ("GET /v1/queries", "", "", verdict(grpc.list_queries().await)),
        ("GET /v1/query-statistics", "", "", verdict(grpc.list_query_statistics(Default::default(), 0).await)),
        ("DELETE /v1/queries/unknown", "", "", verdict(grpc.kill_query("unknown").await)),
        ("GET /v1/cluster", "", "", verdict(grpc.get_cluster().await)),
        ("GET /v1/metrics-history", "", "", verdict(grpc.get_cluster().await)),
        ("GET /v1/events", "", "", verdict(grpc.list_events(0, 0).await)),
        ("GET /v1/whoami", "", "", verdict(grpc.who_am_i().await)),
    ]
}

pub(super) async fn check(api: &Api, open: &Client) {
    api.container("orders").await;
    expect(201, api.put(&format!("{}/a.xml", api.container("payroll").await), "<salary/>").await);
    expect(201, api.put("/v1/endpoints/count", QUERY).await);
    open.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let admin = client(api, Some(Credentials::Password { user: "root".into(), password: PASSWORD.into() }));
    admin.require_login(true).await.unwrap();
    admin.set_role("analyst", vec!["query:orders".into()]).await.unwrap();
    admin.set_role("outsider", vec!["get,put,query,delete:other".into()]).await.unwrap();

    let mut verdicts = BTreeSet::new();
    for role in ["admin", "operator", "monitor", "writer", "reader", "analyst", "outsider", ""] {
        let mut key = None;
        if !role.is_empty() {
            admin.add_user(role, None, vec![role.into()]).await.unwrap();
            key = Some(admin.create_key(role, None).await.unwrap().key);
        }
        let request = |line: &str| match &key {
            Some(key) => api.request(line).header("Authorization", &format!("Bearer {key}")),
            None => api.request(line),
        };
        for (line, content_type, body, expected) in
            Box::pin(calls(&client(api, key.clone().map(Credentials::Key)))).await
        {
            let page = request(line).body(content_type, body).send().await;
            let code = if page.status < 300 { "OK".into() } else { json(page.status, page)["code"].clone() };
            assert_eq!(code, expected, "{role}: {line}");
            verdicts.insert(expected);
        }
        for query in ["if (false()) then collection('payroll')/salry else ()", "collection('payrol')"] {
            let answer = request("POST /v1/query?hints=true").body(XQUERY, query);
            let answer = answer.header("Accept", JSON).send().await.body;
            let may_query = ["admin", "writer", "reader"].contains(&role);
            assert_eq!(answer.contains("did you mean"), may_query, "{role}: {answer}");
        }
        if role == "analyst" {
            assert_eq!(json(200, request("GET /v1/endpoints").send().await)["endpoints"], serde_json::json!([]));
            expect(404, request("GET /v1/endpoints/count").send().await);
            assert!(request("PUT /v1/endpoints/count").body("", "1").send().await.status >= 400);
            let clash =
                request("PUT /v1/endpoints/other").body("", "declare option rest:path '/count'; 1").send().await;
            problem(403, "PERMISSION_DENIED", clash);
        }
    }
    assert!(verdicts.is_superset(&["OK", "PERMISSION_DENIED", "UNAUTHENTICATED", "CONTAINER_NOT_FOUND"].into()));

    let stranger = api.send("GET /app/unknown").await;
    assert!(stranger.headers.contains_key("www-authenticate"));
    problem(401, "Authorization: Bearer", stranger);
    expect(200, api.send("GET /ui/").await);
    Box::pin(super::revocation::check(api, &admin)).await;
}
