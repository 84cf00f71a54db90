//! A query has the same meaning and the same default isolation in every interface, inside and outside a transaction.

use super::{Api, expect, json, problem};
use phoenixmldb_client::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_client::v1::{BeginTransactionRequest, Isolation, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_cluster_tests::{cli, cli_command, ok};
use serde_json::json;
use std::io::Write;
use std::process::Stdio;

const VARIABLE: &str = "declare variable $v external;";

/// The prolog, an expression whose value is `found`, and the namespaces that the expression takes from its container.
const QUERIES: [(&str, &str, &str); 6] = [
    ("", "string(collection('prefixed')/i:a)", "declare namespace i = 'urn:i';"),
    ("", "string(doc('default/1.xml')/a)", "declare default element namespace 'urn:i';"),
    ("declare default element namespace 'urn:i';", "string(doc('prefixed/1.xml')/a)", ""),
    (
        "import module namespace m = 'urn:m';",
        "m:same(string(doc('prefixed/1.xml')/i:a))",
        "declare namespace i = 'urn:i';",
    ),
    (VARIABLE, "string(collection('prefixed')/i:a[. = $v])", "declare namespace i = 'urn:i';"),
    (
        "",
        "(doc('prefixed/1.xml')/i:none ?: 'found')\n(: phoenixmldb:dialect basex :)",
        "declare namespace i = 'urn:i';",
    ),
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Interface {
    Grpc,
    Http,
    Cli,
    Shell,
}

struct Node<'a> {
    api: &'a Api,
    client: &'a Client,
}

impl Node<'_> {
    fn cli(&self, args: &[&str]) -> String {
        ok(&cli(std::slice::from_ref(&self.api.0), &[&["-q"], args].concat())).trim().to_owned()
    }

    async fn grpc(&self, query: &str, is_updating: bool, in_transaction: bool) -> String {
        let values = vec![TypedValue { value: "found".into(), ..TypedValue::default() }];
        let variables = Vec::from_iter(query.contains(VARIABLE).then(|| Variable { name: "v".into(), values }));
        let options = QueryOptions::default();
        let result = if in_transaction {
            let txn = self.client.begin(TransactionOptions::default()).await.unwrap();
            let result = txn.execute_with(query, variables, options).await;
            txn.commit().await.unwrap();
            result
        } else if is_updating {
            self.client.execute_with(query, variables, options).await
        } else {
            self.client.query_with(query, variables, options).await
        };
        result.unwrap().items.into_iter().map(|item| item.text).collect()
    }

    async fn http(&self, query: &str, is_updating: bool, in_transaction: bool) -> String {
        let body = request(query);
        assert_eq!(json(200, self.api.post("/v1/explain", &body).await)["updating"], is_updating, "{query}");
        let id = if in_transaction { Some(self.begin().await) } else { None };
        let parameters = id.as_ref().map(|id| format!("?transaction={id}")).unwrap_or_default();
        let mut page = self.api.post(&format!("/v1/query{parameters}"), &body).await;
        if is_updating {
            assert_eq!(problem(400, "POST /v1/update", page)["metadata"]["needs"], "update");
            page = self.api.post(&format!("/v1/update{parameters}"), &body).await;
        }
        let result = json(200, page);
        if let Some(id) = id {
            expect(200, self.api.send(&format!("POST /v1/transactions/{id}/commit")).await);
        }
        result["items"][0]["text"].as_str().unwrap_or_default().to_owned()
    }

    async fn begin(&self) -> String {
        let begun = json(201, self.api.send("POST /v1/transactions").await);
        assert_eq!(begun["isolation"], "serializable");
        begun["id"].as_str().unwrap().to_owned()
    }

    fn command_line(&self, query: &str, in_transaction: bool) -> String {
        if !in_transaction {
            let variable: &[&str] = if query.contains(VARIABLE) { &["--var", "v=found"] } else { &[] };
            return self.cli(&[&["query", query], variable].concat());
        }
        let id = self.cli(&["txn", "begin"]);
        let result = self.cli(&["txn", "query", &id, &with_default(query)]);
        self.cli(&["txn", "commit", &id]);
        result
    }

    fn shell(&self, query: &str, in_transaction: bool) -> String {
        let query = with_default(query);
        let script = if in_transaction { format!("\\begin\n{query};\n\\commit\n") } else { query };
        let mut command = cli_command(std::slice::from_ref(&self.api.0), &["-q", "shell"]);
        let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        shell.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        ok(&shell.wait_with_output().unwrap()).lines().next().unwrap_or_default().to_owned()
    }

    async fn run(&self, interface: Interface, query: &str, is_updating: bool, in_transaction: bool) -> String {
        match interface {
            Interface::Grpc => Box::pin(self.grpc(query, is_updating, in_transaction)).await,
            Interface::Http => self.http(query, is_updating, in_transaction).await,
            Interface::Cli => self.command_line(query, in_transaction),
            Interface::Shell => self.shell(query, in_transaction),
        }
    }

    /// Stored code means what it meant when it was checked, so an endpoint declares the namespaces itself.
    async fn endpoint(&self, namespaces: &str, query: &str) -> String {
        assert!(self.api.put("/v1/endpoints/same", format!("{namespaces}{query}")).await.status < 300, "{query}");
        let parameters = if query.contains(VARIABLE) { "?v=found" } else { "" };
        let page = self.api.send(&format!("POST /app/same{parameters}")).await;
        assert!(page.status < 300, "{query}: {page:?}");
        page.body.trim().to_owned()
    }

    /// Checks and removes what an update has stored.
    async fn take_result(&self, case: &str) {
        let path = "/v1/containers/results/documents/r";
        assert_eq!(self.api.send(&format!("GET {path}")).await.body, "<r xmlns=\"urn:r\">found</r>", "{case}");
        assert!(self.api.send(&format!("DELETE {path}")).await.status < 300);
    }
}

/// For the interfaces that cannot bind variables.
fn with_default(query: &str) -> String {
    query.replace(VARIABLE, "declare variable $v external := 'found';")
}

fn request(query: &str) -> serde_json::Value {
    let variables = if query.contains(VARIABLE) { json!({"v": "found"}) } else { json!({}) };
    json!({"query": query, "variables": variables})
}

pub(super) async fn check(api: &Api, client: &Client) {
    let node = Node { api, client };
    for (container, binding) in [("prefixed", "i=urn:i"), ("default", "=urn:i")] {
        node.cli(&["container", "create", container, "--namespace", binding]);
        client.put_document(container, "1.xml", "<a xmlns='urn:i'>found</a>").await.unwrap();
    }
    api.container("results").await;
    expect(
        201,
        api.put("/v1/modules/urn:m", "module namespace m = 'urn:m'; declare function m:same($x) { $x };").await,
    );
    for (prolog, expression, namespaces) in QUERIES {
        let (expression, directive) = expression.split_at(expression.find('\n').unwrap_or(expression.len()));
        let query = format!("{prolog} {expression}{directive}");
        let update = format!("{prolog} dbxml:put('results/r', element Q{{urn:r}}r {{ {expression} }}){directive}");
        for interface in [Interface::Grpc, Interface::Http, Interface::Cli, Interface::Shell] {
            for in_transaction in [false, true] {
                let case = format!("{interface:?}, in a transaction: {in_transaction}: {query}");
                assert_eq!(node.run(interface, &query, false, in_transaction).await, "found", "{case}");
                node.run(interface, &update, true, in_transaction).await;
                node.take_result(&case).await;
            }
        }
        let mut operation = request(&update);
        operation["op"] = "update".into();
        expect(200, api.post("/v1/batch", &json!({"operations": [operation]})).await);
        node.take_result(&format!("batch: {query}")).await;
        assert_eq!(node.endpoint(namespaces, &query).await, "found", "{query}");
        node.endpoint(namespaces, &update).await;
        node.take_result(&format!("endpoint: {query}")).await;
    }
    snapshot_isolation_has_to_be_asked_for(&node).await;
    a_used_write_id_excludes_every_delivery_of_an_update(&node).await;
}

async fn snapshot_isolation_has_to_be_asked_for(node: &Node<'_>) {
    let mut calls = TransactionServiceClient::connect(format!("http://{}", node.api.0)).await.unwrap();
    let begun = calls.begin_transaction(BeginTransactionRequest::default()).await.unwrap().into_inner();
    assert_eq!(begun.transaction.unwrap().isolation(), Isolation::Serializable);
    let update = "dbxml:put('results/r', <r xmlns='urn:r'>found</r>)";
    node.endpoint("declare option dbxml:isolation 'snapshot';", update).await;
    node.take_result("an endpoint with snapshot isolation").await;
    let unknown = format!("declare option dbxml:isolation 'none'; {update}");
    problem(400, "snapshot or serializable", node.api.put("/v1/endpoints/same", unknown).await);
}

async fn a_used_write_id_excludes_every_delivery_of_an_update(node: &Node<'_>) {
    let send = async |sequence: u64, query: &str| {
        let id = format!("{}.{sequence}.1.0", "7".repeat(32));
        let request = node.api.request("POST /v1/update").header("Phoenixml-Write-Id", &id);
        request.body(super::XQUERY, query).send().await
    };
    let update = "dbxml:put('results/r', <r xmlns='urn:r'>found</r>)";
    expect(200, send(1, update).await);
    node.take_result("the first delivery").await;
    assert_eq!(expect(200, send(1, update).await).headers["phoenixml-replayed"], "true");
    problem(422, "WRITE_ID_REUSED", send(1, "()").await);
    expect(200, send(2, "()").await);
    problem(422, "WRITE_ID_REUSED", send(2, update).await);
    expect(404, node.api.send("GET /v1/containers/results/documents/r").await);
}
