//! The compose files, in containers. Their image is built without a registry.
//!
//! Needs a Docker engine and docker-compose. Where there is none, the tests print that they are skipped.

use phoenixmldb_cluster_tests::secrets::{PASSWORD, write_private};
use phoenixmldb_cluster_tests::{documented_status, left_to_ci, left_to_long, skipped, turn, until};
use phoenixmldb_local::sibling;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

struct Compose {
    file: PathBuf,
    project: String,
    /// Has the password of the first admin, for the cluster that closes itself.
    folder: tempfile::TempDir,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

fn run(program: &str, args: &[&str]) -> (bool, String) {
    match Command::new(program).args(args).output() {
        Ok(output) => {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            (output.status.success(), text(&output.stdout) + &text(&output.stderr))
        }
        Err(error) => (false, error.to_string()),
    }
}

impl Compose {
    /// `None`: there is no Docker engine.
    fn up(file: &str) -> Option<Self> {
        if !run("docker", &["info"]).0 || !run("docker-compose", &["version"]).0 {
            skipped("there is no Docker engine with docker-compose here");
            return None;
        }
        let programs = sibling("phoenixmldb-server").unwrap();
        let build = Command::new("bash")
            .arg(root().join("deploy/docker/build.sh"))
            .env("PHOENIXMLDB_PROGRAMS", programs.parent().unwrap())
            .output()
            .unwrap();
        assert!(build.status.success(), "{}", String::from_utf8_lossy(&build.stderr));
        let project = format!("px{}{}", std::process::id(), file.len());
        let compose =
            Self { file: root().join("deploy/compose").join(file), project, folder: tempfile::tempdir().unwrap() };
        write_private(&compose.password(), PASSWORD);
        let (up, text) = compose.call(&["up", "-d"]);
        assert!(up, "{text}");
        Some(compose)
    }

    fn call(&self, args: &[&str]) -> (bool, String) {
        let password = format!("PHOENIXMLDB_ADMIN_PASSWORD_FILE={}", self.password().display());
        let base = [&password, "docker-compose", "-p", &self.project, "-f", self.file.to_str().unwrap()];
        run("env", &[&base[..], args].concat())
    }

    fn password(&self) -> PathBuf {
        self.folder.path().join("admin.password")
    }

    /// Runs `phoenixmldb-cluster` in a container. `docker-compose exec` would take a second of CPU time for each call.
    fn cli(&self, service: &str, args: &[&str]) -> (bool, String) {
        let [project, service] = [("project", self.project.as_str()), ("service", service)]
            .map(|(label, value)| format!("--filter=label=com.docker.compose.{label}={value}"));
        let (_, container) = run("docker", &["ps", "--quiet", &project, &service]);
        run("docker", &[&["exec", container.trim(), "/bin/phoenixmldb-cluster"], args].concat())
    }

    fn status(&self, service: &str) -> (bool, String) {
        self.cli(service, &["status"])
    }

    async fn healthy(&self, service: &str) -> String {
        // A second call could fall into an election.
        let mut status = String::new();
        until("a healthy cluster", || {
            let (good, text) = self.status(service);
            if text != status {
                eprintln!("{text}");
            }
            status = text;
            std::future::ready(good && status.ends_with("(balanced)\n"))
        })
        .await;
        status
    }
}

impl Drop for Compose {
    fn drop(&mut self) {
        self.call(&["down", "-v", "-t", "1"]);
    }
}

/// Makes the tests take turns, also across processes, because all files publish the same ports and share the image.
fn lock_ports() -> File {
    let file = File::open(root().join("deploy/compose/docker-compose.yml")).unwrap();
    file.lock().unwrap();
    file
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_compose_cluster_forms_and_survives_a_killed_container() {
    if left_to_ci("Docker") {
        return;
    }
    let _turn = turn().await;
    let _ports = lock_ports();
    let Some(three) = Compose::up("docker-compose.yml") else { return };
    let status = three.healthy("node2").await;
    assert_eq!(status, documented_status("default", &status));
    let (killed, text) = three.call(&["kill", "-s", "KILL", "node3"]);
    assert!(killed, "{text}");
    until("the loss is shown", || async { three.status("node1").1.contains("node3: down") }).await;
    let (created, text) = three.cli("node1", &["container", "create", "after", "--timeout", "60s"]);
    assert!(created, "{text}");
    let (started, text) = three.call(&["start", "node3"]);
    assert!(started, "{text}");
    three.healthy("node1").await;
    let (is_shown, text) = three.cli("node1", &["secure"]);
    assert!(is_shown && text.starts_with("Level: peers "), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_split_and_the_secured_compose_clusters_form() {
    if left_to_long("system") {
        return;
    }
    let _turn = turn().await;
    let _ports = lock_ports();
    let Some(split) = Compose::up("split.yml") else { return };
    let status = split.healthy("d1").await;
    assert!(status.starts_with("Cluster: split\n") && status.contains("  d3: healthy (data)\n"), "{status}");
    drop(split);

    let Some(closed) = Compose::up("secure.yml") else { return };
    until("the cluster is closed", || async { closed.call(&["logs", "close"]).1.contains("Fingerprint: ") }).await;
    let log = closed.call(&["logs", "close"]).1;
    let fingerprint = &log.split_once("Fingerprint: ").unwrap().1[..64];
    // As the head of the file says, from outside of the containers.
    let (home, program) = (format!("HOME={}", closed.folder.path().display()), sibling("phoenixmldb-cluster").unwrap());
    let outside = |args: &[&str]| run("env", &[&["-i", &home, program.to_str().unwrap()], args].concat());
    let (is_served, text) = outside(&["status"]);
    assert!(!is_served && text.contains("this port requires TLS"), "{text}");
    let (signed_in, text) =
        outside(&["login", "admin", "--secret-file", closed.password().to_str().unwrap(), "--trust", fingerprint]);
    assert!(signed_in, "{text}");
    let (is_served, text) = outside(&["secure"]);
    assert!(is_served && text.starts_with("Level: clients"), "{text}");
}

#[test]
fn compose_files_publish_ports_only_on_localhost() {
    for file in ["docker-compose.yml", "split.yml", "secure.yml", "sites.yml"] {
        let text = std::fs::read_to_string(root().join("deploy/compose").join(file)).unwrap();
        let published: Vec<&str> = text.lines().map(str::trim).filter(|line| line.ends_with(":5432\"")).collect();
        assert!(!published.is_empty(), "{file}");
        assert!(published.iter().all(|port| port.starts_with("- \"127.0.0.1:")), "{file}: {published:?}");
    }
}
