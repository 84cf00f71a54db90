//! The header that restricts a request to one cluster.

use super::browsers::FRIEND;
use super::{Api, expect, json, problem};

const HEADER: &str = "Phoenixml-Cluster";
const OTHER: &str = "00000000-0000-0000-0000-000000000000";

pub(super) async fn check(api: &Api) {
    let topology = json(200, api.send("GET /v1/topology").await);
    let own = topology["incarnation"].as_str().unwrap();
    for path in ["/live", "/ready", "/v1/containers", "/v1/containers/missing", "/ui/", "/nowhere"] {
        let line = format!("GET {path}");
        assert_eq!(api.send(&line).await.headers["phoenixml-cluster"], own, "{path}");
        let refused = api.request(&line).header(HEADER, OTHER).send().await;
        assert_eq!(refused.headers["phoenixml-cluster"], own, "{path}");
        problem(503, "WRONG_CLUSTER", refused);
    }

    let create = |cluster| api.request("PUT /v1/containers/meant").header(HEADER, cluster).header("Origin", FRIEND);
    let refused = expect(503, create(OTHER).send().await);
    assert!(refused.headers["access-control-expose-headers"].contains(HEADER), "{refused:?}");
    expect(201, create(own).send().await);
    let preflight = api.request("OPTIONS /v1/query").header("Origin", FRIEND);
    let preflight = preflight.header("Access-Control-Request-Method", "POST").send().await;
    assert!(preflight.headers["access-control-allow-headers"].contains(HEADER), "{preflight:?}");

    for method in ["ContainerService/ListContainers", "MultiplexService/Multiplex"] {
        let call = api.request(&format!("POST /phoenixmldb.v1.{method}")).body("application/grpc", [0; 5]);
        let refused = call.header(HEADER, OTHER).send().await;
        assert_eq!(refused.headers["grpc-status"], "9", "{refused:?}");
    }
}
