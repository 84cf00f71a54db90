//! Runs nginx and HAProxy with the configurations of `docs/operate/load-balancers.md`. Only addresses and paths are
//! replaced, and outside a long run the interval of the health checks.

use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials, Tls};
use phoenixmldb_cluster_tests::http::until_ok;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{
    is_long_run, left_to_ci, single_with, skipped, stored, turn, turn_or_alone_if_long, until,
};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use phoenixmldb_tls::Certificate;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::time::Instant;

const MANUAL: &str = include_str!("../../../docs/operate/load-balancers.md");
const HOST: &str = "db.example.com";
const NODE_FLAGS: [&str; 8] =
    ["--trusted-proxies", "127.0.0.1", "--tls-name", HOST, "--http-hosts", HOST, "--shards", "2"];
const DRAIN_DELAY: Duration = Duration::from_secs(3);

/// While one node is stopped, a pause of another for an election timeout rightly fails a write. Nodes that stop hand over
/// their leadership, so nothing here waits for this timeout.
const PATIENT_ELECTIONS: [&str; 4] = ["--election-timeout", "2000-4000ms", "--heartbeat-interval", "100ms"];

/// HAProxy fails a health check whose TLS handshake outlasts the interval, which a development build on a busy machine can do.
const DOCUMENTED_CHECKS: &str = "inter 500ms fall 2 rise 2";
const PATIENT_CHECKS: &str = "inter 2s fall 1 rise 1";

/// Pause between two rounds of requests: short against the drain delay and a restart.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

/// The address from which curl connects, so that it differs from the proxy's.
const CLIENT: &str = "127.0.0.7";
const XQUERY: &str = "Content-Type: application/xquery";
const XML: &str = "Content-Type: application/xml";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Nginx,
    Haproxy,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Nginx, Self::Haproxy];

    fn name(self) -> &'static str {
        match self {
            Self::Nginx => "nginx",
            Self::Haproxy => "haproxy",
        }
    }
}

fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    directories.map(|directory| directory.join(name)).find(|program| program.is_file())
}

/// Reports the current test as skipped if it cannot run here.
fn has_programs() -> bool {
    if left_to_ci("nginx, haproxy and curl") {
        return false;
    }
    let missing: Vec<&str> =
        ["nginx", "haproxy", "curl"].into_iter().filter(|name| find_program(name).is_none()).collect();
    if !missing.is_empty() {
        skipped(&format!("not installed: {}", missing.join(", ")));
    }
    missing.is_empty()
}

/// The manual's configuration, with the changes that it prescribes for nodes without TLS if `is_secured` is false.
fn documented(kind: Kind, is_secured: bool) -> String {
    let (_, rest) = MANUAL.split_once(&format!("```{}\n", kind.name())).unwrap();
    let (block, _) = rest.split_once("```").unwrap();
    if is_secured {
        return block.to_owned();
    }
    let lines: Vec<&str> = block.split_inclusive('\n').filter(|line| !line.ends_with("# TLS\n")).collect();
    lines.concat().replace("https://", "http://").replace("grpcs://", "grpc://")
}

/// Gives the proxies the CA, and the node's certificate as their own.
async fn copy_certificates(data: &Path, to: &Path) {
    let pair = data.join("tls/node.pem");
    until("the node's certificate has the proxy's name", || async {
        let text = std::fs::read_to_string(&pair).unwrap();
        Certificate::from_text(&text).unwrap().hosts.iter().any(|host| host == HOST)
    })
    .await;
    std::fs::copy(&pair, to.join("proxy.pem")).unwrap();
    std::fs::copy(data.join("tls/ca.crt"), to.join("ca.crt")).unwrap();
}

/// A process that does not outlive its test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// How curl reaches a proxy.
#[derive(Clone)]
struct Front {
    port: u16,
    ca: PathBuf,
    is_secured: bool,
}

impl Front {
    fn command(&self, path: &str, args: &[&str]) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", "60"]);
        curl.args(["--interface", CLIENT, "--resolve", &format!("{HOST}:{}:127.0.0.1", self.port)]);
        if self.is_secured {
            curl.args(["--user", &format!("admin:{PASSWORD}")]);
        }
        curl.arg("--cacert").arg(&self.ca).args(args).arg(format!("https://{HOST}:{}{path}", self.port));
        curl
    }

    /// The head and the body of a successful response, or a description of the failure.
    fn send(&self, path: &str, args: &[&str]) -> Result<String, String> {
        let output = self.command(path, args).arg("--include").output().unwrap();
        let response = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            return Ok(response);
        }
        Err(format!("{path} {args:?}: {}{response:.2000}", String::from_utf8_lossy(&output.stderr)))
    }

    fn header(&self, path: &str, args: &[&str], name: &str) -> String {
        let response = self.send(path, args).unwrap();
        let mut headers = response.lines().filter_map(|line| line.split_once(": "));
        let found = headers.find(|(found, _)| found.eq_ignore_ascii_case(name));
        found.unwrap_or_else(|| panic!("no {name} in {response}")).1.to_owned()
    }
}

struct Proxy {
    kind: Kind,
    front: Front,
    grpc_port: u16,
    log: PathBuf,
    _process: Running,
}

impl Proxy {
    /// `folder` has the files of [`copy_certificates`].
    async fn start(kind: Kind, folder: &Path, nodes: &[String], is_secured: bool) -> Self {
        let ports = free_ports(2).unwrap();
        let mut config = documented(kind, is_secured).replace("/etc/proxy", folder.to_str().unwrap());
        for (number, node) in (11..).zip(nodes) {
            config = config.replace(&format!("10.0.0.{number}:5432"), node);
        }
        for keyword in ["listen ", "bind :"] {
            for (documented, port) in [(443, ports[0]), (5432, ports[1])] {
                let local = format!("{}127.0.0.1:{port} ", keyword.trim_end_matches(':'));
                config = config.replace(&format!("{keyword}{documented} "), &local);
            }
        }
        if !is_long_run() {
            config = config.replace(DOCUMENTED_CHECKS, PATIENT_CHECKS);
        }
        assert!(!config.contains("10.0.0.") && config.matches("127.0.0.1:").count() == 8, "{config}");
        let file = folder.join(format!("{}.conf", ports[0]));
        let mut command = Command::new(find_program(kind.name()).unwrap());
        match kind {
            Kind::Nginx => {
                let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
                let paths = kinds.map(|kind| format!("{kind}_temp_path {kind};\n")).concat();
                // A single process keeps the test's user, and leaves no workers behind when it is killed.
                let main = "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}";
                config = format!("{main}\nhttp {{\naccess_log off;\n{paths}{config}}}\n");
                command.args(["-e", "stderr", "-p"]).arg(folder).arg("-c")
            }
            Kind::Haproxy => command.args(["-db", "-n", "200", "-f"]),
        };
        std::fs::write(&file, config).unwrap();
        let log = file.with_extension("log");
        let mut process = Running(command.arg(&file).stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap());
        let front = Front { port: ports[0], ca: folder.join("ca.crt"), is_secured };
        let deadline = Instant::now() + Duration::from_secs(60);
        until("the proxy serves", || {
            let answer = front.send("/v1/containers", &[]);
            let may_wait = process.0.try_wait().unwrap().is_none() && Instant::now() < deadline;
            assert!(answer.is_ok() || may_wait, "{answer:?}\n{}", std::fs::read_to_string(&log).unwrap());
            std::future::ready(answer.is_ok())
        })
        .await;
        Self { kind, front, grpc_port: ports[1], log, _process: process }
    }

    fn grpc_client(&self) -> Client {
        let admin = Credentials::Password { user: "admin".into(), password: PASSWORD.into() };
        let options = ClusterClientOptions {
            nodes: vec![format!("127.0.0.1:{}", self.grpc_port)],
            no_discovery: true,
            tls: Some(Tls { ca: Some(self.front.ca.clone()), ..Tls::default() }),
            credentials: self.front.is_secured.then_some(admin),
            ..ClusterClientOptions::default()
        };
        Client::new(options).unwrap()
    }
}

/// Sends requests through a proxy, and repeats none of them.
struct Load {
    /// The thread stops when it holds the last reference.
    rounds: Arc<AtomicU64>,
    thread: JoinHandle<Vec<String>>,
}

impl Load {
    fn start(proxy: &Proxy) -> Self {
        let rounds = Arc::new(AtomicU64::new(0));
        let counter = rounds.clone();
        let front = proxy.front.clone();
        let kind = proxy.kind;
        let thread = std::thread::spawn(move || {
            let mut failures = Vec::new();
            while Arc::strong_count(&counter) > 1 {
                let name = format!("{}-{}.xml", kind.name(), counter.load(Ordering::Relaxed));
                let document = format!("/v1/containers/load/documents/{name}");
                let query = format!("doc('load/{name}')/a");
                let update = format!("insert node <b/> into {query}");
                let key = format!("Idempotency-Key: {name}");
                // As the manual says, only nginx needs the key.
                let key: &[&str] = if kind == Kind::Nginx { &["-H", &key] } else { &[] };
                let answers = [
                    front.send(&document, &["-X", "PUT", "-H", XML, "-d", "<a/>"]),
                    front.send("/v1/update", &[&["-H", XQUERY, "-d", &update], key].concat()),
                    front.send("/v1/query", &["-H", XQUERY, "-d", &query]),
                    front.send(&document, &[]).and_then(|response| {
                        if response.contains("<a><b/></a>") { Ok(response) } else { Err(format!("{name}: {response}")) }
                    }),
                ];
                failures.extend(answers.into_iter().filter_map(Result::err));
                counter.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(ROUND_PAUSE);
            }
            failures
        });
        Self { rounds, thread }
    }

    async fn until_another_round(&self) {
        let before = self.rounds.load(Ordering::Relaxed);
        until("another round of requests", || async { self.rounds.load(Ordering::Relaxed) > before + 1 }).await;
    }

    fn failures(self) -> Vec<String> {
        drop(self.rounds);
        self.thread.join().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_behind_each_proxy_fails_no_request() {
    if !has_programs() {
        return;
    }
    let _turn = turn_or_alone_if_long().await;
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let password = write_private(&folder.join("password"), PASSWORD);
    let delay = format!("{}s", DRAIN_DELAY.as_secs());
    assert!(MANUAL.contains(&format!("--drain-delay {delay} ")) && MANUAL.contains(DOCUMENTED_CHECKS));
    let flags = [&NODE_FLAGS[..], &["--secure-with", &password, "--drain-delay", &delay], &PATIENT_ELECTIONS].concat();
    let mut cluster = LocalCluster::combined(folder, 3, &flags).unwrap();
    cluster.start().unwrap();
    for node in &cluster.nodes {
        until_ok(&node.client, "/ready?caught-up").await;
        copy_certificates(&folder.join(&node.name), folder).await;
    }
    let mut proxies = Vec::new();
    for kind in Kind::ALL {
        proxies.push(Proxy::start(kind, folder, &cluster.endpoints(), true).await);
    }
    proxies[0].front.send("/v1/containers/load", &["-X", "PUT"]).unwrap();

    let loads: Vec<Load> = proxies.iter().map(Load::start).collect();
    for node in &mut cluster.nodes {
        let signaled = Instant::now();
        tokio::task::block_in_place(|| node.stop()).unwrap();
        assert!(signaled.elapsed() >= DRAIN_DELAY);
        node.start().unwrap();
        until_ok(&node.client, "/ready?caught-up").await;
        for load in &loads {
            load.until_another_round().await;
        }
    }
    let failures: Vec<String> = loads.into_iter().flat_map(Load::failures).collect();
    for proxy in &proxies {
        println!("{}:\n{}", proxy.kind.name(), std::fs::read_to_string(&proxy.log).unwrap());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

fn references_keep_the_prefix(front: &Front, container: &str) {
    let documents = format!("/db/v1/containers/{container}/documents");
    let put = ["-X", "PUT", "-H", XML, "-d", "<a/>"];
    for name in ["a%2Fb%20c.xml", "z.xml"] {
        let path = format!("{documents}/{name}");
        assert_eq!(front.header(&path, &put, "location"), path);
    }
    let link = front.header(&format!("{documents}?limit=1"), &[], "link");
    let next = &link[1..link.find('>').unwrap()];
    assert!(next.starts_with(&documents) && front.send(next, &[]).unwrap().contains("z.xml"), "{link}");

    let transaction = front.header("/db/v1/transactions", &["-X", "POST"], "location");
    let id = transaction.strip_prefix("/db/v1/transactions/").unwrap();
    front.send(&format!("{documents}/t.xml?transaction={id}"), &put).unwrap();
    front.send(&format!("{transaction}/commit"), &["-X", "POST"]).unwrap();
    front.send(&format!("{documents}/t.xml"), &[]).unwrap();

    assert!(front.send("/db/v1/openapi.json", &[]).unwrap().contains(r#""servers": [{"url": "/db"}]"#));
    let at_root = front.send("/v1/openapi.json", &["-H", "X-Forwarded-Prefix: /other"]).unwrap();
    assert!(at_root.contains(r#""servers": [{"url": "/"}]"#));
    assert!(front.send("/db/ui", &["--location"]).unwrap().contains("main.js"));
}

fn long_transfers_pass(front: &Front, folder: &Path, container: &str) {
    let large = folder.join("large.xml");
    std::fs::write(&large, format!("<a>{}</a>", "x".repeat(3 << 20))).unwrap();
    let document = format!("/v1/containers/{container}/documents/large.xml");
    front.send(&document, &["-H", XML, "--upload-file", large.to_str().unwrap()]).unwrap();
    assert!(front.send(&document, &[]).unwrap().len() > 3 << 20);

    let late = "for $i in 1 to 9000 return if ($i = 8999) then error() else string-join((1 to 40) ! string($i))";
    let failure = front.send("/v1/query", &["-H", XQUERY, "-d", late]).expect_err("the result is incomplete");
    assert!(failure.contains("HTTP/1.1 200"), "{failure}");

    let mut feed = front.command(&format!("/v1/containers/{container}/changes"), &["--no-buffer"]);
    let mut feed = Running(feed.args(["-H", "Accept: text/event-stream"]).stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(feed.0.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("data:")), "no event has passed the proxy");
}

async fn until_audited(data: &Path, container: &str, address: &str) {
    until(&format!("the audit log names {address} for {container}"), || async {
        let log = std::fs::read_to_string(data.join("audit.log")).unwrap_or_default();
        log.lines().any(|line| [container, address].iter().all(|text| line.contains(&format!("\"{text}\""))))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_proxy_serves_plain_and_secured_nodes_below_a_prefix() {
    if !has_programs() {
        return;
    }
    let _turn = turn().await;
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let data = folder.join("local");
    let mut secured = LocalNode::single(folder, free_ports(1).unwrap()[0]).unwrap();
    secured.add_args(&NODE_FLAGS);
    secured.add_args(&["--secure-with", &write_private(&folder.join("password"), PASSWORD)]);
    secured.start().unwrap();
    let plain_folder = tempfile::tempdir().unwrap();
    let (plain, _) = single_with(plain_folder.path(), &NODE_FLAGS).await;
    until_ok(&secured.client, "/ready?caught-up").await;
    copy_certificates(&data, folder).await;

    for kind in Kind::ALL {
        for (node, is_secured) in [(&secured, true), (&plain, false)] {
            let proxy = Proxy::start(kind, folder, &vec![node.client.clone(); 3], is_secured).await;
            let container = kind.name();
            let claims_another_address = ["-X", "PUT", "-H", "X-Forwarded-For: 192.0.2.1"];
            proxy.front.send(&format!("/v1/containers/{container}"), &claims_another_address).unwrap();
            references_keep_the_prefix(&proxy.front, container);
            long_transfers_pass(&proxy.front, folder, container);

            let client = proxy.grpc_client();
            let over_grpc = format!("{container}-grpc");
            client.create_container(&over_grpc, ContainerOptions::default(), false).await.unwrap();
            // Enough calls for the client to change to a multiplexed stream.
            for number in 0..20 {
                let text = format!("<a>{number}</a>");
                client.put_document(&over_grpc, "a.xml", text.clone()).await.unwrap();
                assert_eq!(stored(&client, &over_grpc, "a.xml").await, Some(text));
            }
            assert_eq!(stored(&client, &over_grpc, "missing.xml").await, None);
            if is_secured {
                until_audited(&data, container, &format!("{CLIENT}:0")).await;
                until_audited(&data, &over_grpc, "127.0.0.1:0").await;
            }
        }
    }
}
