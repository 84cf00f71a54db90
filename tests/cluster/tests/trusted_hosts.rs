//! Who is served, and who can join, when no option is set.

use phoenixmldb_access::{Need, calls::CALLS};
use phoenixmldb_cluster_tests::hosts::{Hosts, server_command};
use phoenixmldb_cluster_tests::http::{Page, Request, get, request};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, cli, left_to_ci, ok, refused, single_with, skipped, turn, until};

const DOCUMENT: &str = "/v1/containers/orders/documents/o1.xml";

/// Sends a request on behalf of another host. The test is the node's trusted proxy.
async fn from(host: &str, request: Request) -> Page {
    request.header("X-Forwarded-For", host).send().await
}

#[track_caller]
fn assert_page(page: &Page, status: u16, says: &str) {
    assert!(page.status == status && page.body.contains(says), "{page:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hosts_that_set_a_server_up_are_the_only_ones_that_it_serves() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, _) = single_with(folder.path(), &["--shards", "1", "--trusted-proxies", "127.0.0.1"]).await;
    let (at, run) = (node.client.as_str(), |args: &[&str]| cli(std::slice::from_ref(&node.client), args));
    let read = || request(at, &format!("GET {DOCUMENT}"));
    let create = || request(at, "PUT /v1/containers/orders").body("application/json", "{}");

    assert_page(&from("203.0.113.9", create()).await, 403, "phoenixmldb-cluster allow 203.0.113.9");
    assert_eq!(from("10.0.0.9", request(at, "GET /v1/containers")).await.status, 200, "there is nothing to disclose");
    assert_eq!(from("10.0.0.7", create()).await.status, 201);
    let put = request(at, &format!("PUT {DOCUMENT}")).body("application/xml", "<o/>");
    assert_eq!(from("10.0.0.8", put).await.status, 201);
    assert_eq!(ok(&run(&["allow"])), "10.0.0.7\n10.0.0.8\n");
    assert!(ok(&run(&["status"])).contains("Trusted hosts: loopback, members, 10.0.0.7, 10.0.0.8\n"));
    assert_page(&from("10.0.0.7", read()).await, 200, "<o/>");
    assert_page(&from("10.0.0.9", read()).await, 403, "phoenixmldb-cluster allow 10.0.0.9");
    a_stranger_gets_only_health_and_metrics(at).await;

    let (code, error) = refused(&run(&["allow", "10.0.0.300"]));
    assert!(code == 2 && error.contains("10.0.0.300"), "{code} {error}");
    for vast in ["0.0.0.0/0", "::/0", "10.0.0.7/2"] {
        assert!(refused(&run(&["allow", vast])).1.contains("--yes"), "{vast}");
    }
    assert!(String::from_utf8_lossy(&run(&["allow", "--undo", "10.9.9.9"]).stderr).starts_with("nothing was removed"));
    drop(ok(&run(&["allow", "10.0.1.0/24"])));
    assert_page(&from("10.0.1.5", read()).await, 200, "<o/>");
    assert!(refused(&run(&["allow", "--undo", "10.0.1.5"])).1.contains("would remain trusted as part of 10.0.1.0/24"));
    drop(ok(&run(&["allow", "--undo", "10.0.1.0/24"])));
    assert_eq!(from("10.0.1.5", read()).await.status, 403);

    // The first user opens the server to nobody.
    let password = write_private(&folder.path().join("password"), PASSWORD);
    drop(ok(&run(&["user", "add", "anna", "--role", "admin", "--password-file", &password])));
    for (host, status) in [("10.0.0.7", 200), ("10.0.0.9", 401), ("203.0.113.9", 401)] {
        assert_eq!(from(host, read()).await.status, status, "{host}");
    }
}

async fn a_stranger_gets_only_health_and_metrics(at: &str) {
    for path in ["/health", "/ready", "/metrics", "/cluster/metrics"] {
        assert_eq!(from("10.0.0.9", request(at, &format!("GET {path}"))).await.status, 200, "{path}");
    }
    assert_eq!(from("203.0.113.9", request(at, "GET /health")).await.status, 200);
    assert_eq!(from("203.0.113.9", request(at, "GET /metrics")).await.status, 403);
    for (service, methods) in CALLS.iter().filter(|(service, _)| !service.is_empty()) {
        for (method, _) in methods.iter().filter(|(_, need)| *need != Need::Nobody) {
            let call = request(at, &format!("POST /{service}/{method}")).body("application/grpc", [0; 5]);
            let page = from("10.0.0.9", call).await;
            assert_eq!(page.headers.get("grpc-status").map(String::as_str), Some("7"), "{service}/{method}: {page:?}");
        }
    }
    let described: serde_json::Value = serde_json::from_str(&get(at, "/v1/openapi.json").await.body).unwrap();
    let paths = described["paths"]
        .as_object()
        .unwrap()
        .iter()
        .filter(|(path, _)| !["/v1/openapi.json", "/v1/sign-in"].contains(&path.as_str()));
    for (template, operations) in paths {
        let path = template.replace("{container}", "orders").replace(['{', '}'], "");
        for method in operations.as_object().unwrap().keys().map(|method| method.to_uppercase()) {
            let asked = request(at, &format!("{method} {path}"));
            let asked = if method.starts_with('P') { asked.body("application/json", "{}") } else { asked };
            let page = from("10.0.0.9", asked).await;
            // A query without its text is refused before it makes any call.
            assert!(page.status == 403 || page.status == 400 && path == "/v1/query", "{method} {path}: {page:?}");
        }
    }
    for path in ["/app/", "/v1/query?query=1"] {
        assert_eq!(from("10.0.0.9", request(at, &format!("GET {path}"))).await.status, 403, "{path}");
    }
}

/// Hosts 1 to 3 are the members, 4 joins, 5 has the application, and 6 is a stranger on the same network.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_on_the_network_can_neither_read_nor_join() {
    if left_to_ci("root, for network namespaces") {
        return;
    }
    let _turn = turn().await;
    let Some(mut hosts) = Hosts::new(6) else { return skipped("network namespaces need root and `ip`") };
    (1..=3).for_each(|host| hosts.start(host, &server_command(host, 3, SMALL_CLUSTER)));
    hosts.healthy().await;
    let expect = |hosts: &Hosts, host: u32, args: &str, (exit, says): (i32, &str)| {
        let (code, out, error) = hosts.run(host, &format!("phoenixmldb-cluster -e node1 {args}"));
        assert!(code == exit && (out.contains(says) || error.contains(says)), "{args}: {code} {out} {error}");
    };
    let document = write_private(&hosts.folder().join("o1.xml"), "<order/>");
    expect(&hosts, 5, "container create orders", (0, ""));
    expect(&hosts, 5, &format!("put orders o1.xml {document}"), (0, ""));
    expect(&hosts, 2, "get orders o1.xml", (0, "<order/>"));
    expect(&hosts, 6, "get orders o1.xml", (4, "phoenixmldb-cluster allow 10.0.0.6"));
    expect(&hosts, 6, "allow 10.0.0.6", (4, "is not a trusted host"));

    // Neither its own name nor that of an expected node lets it in.
    let server =
        |name: &str| format!("phoenixmldb-server --cluster --node-id {name} --peers node1:5433 --data /data/{name}");
    for name in ["visitor", "node4"] {
        hosts.start(6, &server(name));
        let advice = format!("token --for {name}");
        until(&advice, || async { std::fs::read_to_string(hosts.log(6)).unwrap().contains(&advice) }).await;
        hosts.kill(6);
    }
    hosts.start(4, &server("node4"));
    until("node4 has joined", || async { hosts.run(4, "phoenixmldb-cluster get orders o1.xml").0 == 0 }).await;
    assert!(!hosts.run(1, "phoenixmldb-cluster members").1.contains("visitor"));

    // A change feed ends when its host is no longer trusted.
    let changes = hosts.folder().join("changes");
    let watch = format!("sh -c 'exec phoenixmldb-cluster -e node1 watch orders > {}'", changes.display());
    hosts.start(5, &watch);
    until("the feed delivers", || async {
        expect(&hosts, 1, &format!("put orders o2.xml {document}"), (0, ""));
        std::fs::read_to_string(&changes).is_ok_and(|changes| changes.contains("o2.xml"))
    })
    .await;
    expect(&hosts, 1, "allow --undo 10.0.0.5", (0, ""));
    until("the feed has ended", || std::future::ready(hosts.has_ended(5))).await;
    assert!(std::fs::read_to_string(hosts.log(5)).unwrap().contains("allow 10.0.0.5"));
}
