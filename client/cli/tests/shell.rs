//! The shell at a terminal, against a node with fixed answers. `golden/documents/shell.txt` covers piped input.

#[path = "../../../tui/tests/pty/mod.rs"]
mod pty;

use crate::node::queries::{ENDLESS, RunningQueries, SLOW_QUERY};
use crate::node::{DocumentNode, STALLED, serve};
use phoenixmldb_proto::v1::container_service_server::ContainerServiceServer;
use phoenixmldb_proto::v1::query_service_server::QueryServiceServer;
use phoenixmldb_proto::v1::transaction_service_server::TransactionServiceServer;
use pty::Pty;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use tonic::transport::Server;

async fn node() -> String {
    let services = Server::builder().add_service(ContainerServiceServer::new(DocumentNode));
    let services = services.add_service(QueryServiceServer::new(RunningQueries));
    serve(services.add_service(TransactionServiceServer::new(DocumentNode))).await
}

/// Types the keys, and waits until the screen ends with this text.
fn enter(pty: &mut Pty, keys: &str, ending: &str) {
    pty.press(keys);
    pty.until(ending, |screen| screen.trim_end().ends_with(ending));
}

/// Kinds of terminal with and without the line editor.
const TERMINALS: [&str; 2] = ["xterm-256color", "dumb"];

const DISCARDED: &str = "was discarded, and has not run\nxquery>";

fn start(at: &str, home: &Path, flags: &str) -> Pty {
    start_on(TERMINALS[0], at, home, flags)
}

fn start_on(terminal: &str, at: &str, home: &Path, flags: &str) -> Pty {
    // Ctrl-C also reaches `sh`, which has to report the exit status.
    let line = format!("trap : INT; {} shell --endpoint {at} {flags}", env!("CARGO_BIN_EXE_phoenixmldb-cluster"));
    let home = home.to_str().unwrap();
    let variables = [("HOME", home), ("XDG_CONFIG_HOME", home), ("XDG_STATE_HOME", home), ("TERM", terminal)];
    let mut pty = Pty::start(&pty::and_then_modes(&line), (120, 60), &variables);
    enter(&mut pty, "", "xquery>");
    pty
}

fn quit(mut pty: Pty) -> Pty {
    pty.press("\x04");
    let pty = pty.end();
    pty.assert_restored();
    assert!(pty.text().contains("code=0"), "{}", pty.text());
    pty
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_are_completed_and_recalled_but_secrets_are_not_saved() {
    let at = node().await;
    let home = tempfile::tempdir().unwrap();
    let mut pty = start(&at, home.path(), "");
    enter(&mut pty, "\\us\t or\t\r", "orders>");
    enter(&mut pty, "discarded(\r", "......>");
    enter(&mut pty, "\x03", "has not run\norders>");
    enter(&mut pty, "string-jo\t\r", "......>");
    enter(&mut pty, "planet);\r", "planet)\norders>");
    enter(&mut pty, "planet/password;\r", "password\norders>");
    // The node returns the text of the query, which is pasted with a control character.
    enter(&mut pty, "\x1b[200~'planet\u{202e}';\x1b[201~\r", "'planet\\u{202e}'\norders>");
    quit(pty);

    let file = home.path().join("phoenixmldb/history");
    let saved = "#V2\n\\\\use orders\nstring-join(\\nplanet);\n";
    assert_eq!(std::fs::read_to_string(&file).unwrap(), saved);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let mut pty = start(&at, home.path(), "");
    enter(&mut pty, "\x1b[A", "xquery> string-join(\nplanet);");
    enter(&mut pty, "\x03", DISCARDED);
    quit(pty);

    let mut pty = start(&at, home.path(), "--no-history");
    enter(&mut pty, "\x1b[Aplanet;\r", "xquery> planet;\nplanet\nxquery>");
    quit(pty);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), saved);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_ctrl_c_in_a_transaction_no_update_commits_on_its_own() {
    let home = tempfile::tempdir().unwrap();
    let mut pty = start(&node().await, home.path(), "--timeout 10m");
    enter(&mut pty, "\\begin\r", "xquery*>");
    pty.press("'forever';\r");
    tokio::time::timeout(Duration::from_secs(60), STALLED.notified()).await.unwrap();
    enter(&mut pty, "\x03", "\\rollback ends it\nxquery!>");
    enter(&mut pty, "delete node planet;\r", "next: \\rollback\nxquery!>");
    enter(&mut pty, "\\rollback\r", "rolled back\nxquery>");
    // What is pasted after a failure may depend on it.
    enter(&mut pty, "\x1b[200~\\nothing\n\\use orders\x1b[201~\r", DISCARDED);
    enter(&mut pty, "\\begin\r", "xquery*>");
    assert!(quit(pty).text().contains("the open transaction was rolled back"));
}

/// The standard output of a shell that is redirected to the file `results`. The node returns each query about planets.
fn results(home: &Path) -> String {
    std::fs::read_to_string(home.join("results")).unwrap()
}

const TO_RESULTS: &str = "--timeout 10m > \"$HOME/results\"";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn input_that_is_ahead_of_the_prompt_runs_as_it_was_typed() {
    let at = node().await;
    for terminal in TERMINALS {
        let home = tempfile::tempdir().unwrap();
        let mut pty = start_on(terminal, &at, home.path(), TO_RESULTS);
        // More than the editor and the kernel hold together.
        let queries: Vec<_> = (0..200).map(|number| format!("planet\n\t[@number = '{number}\tof many']")).collect();
        enter(&mut pty, &format!("{};\r\\use orders\r", queries.join(";\r").replace('\n', "\r")), "orders>");
        quit(pty);
        assert_eq!(results(home.path()), queries.join("\n") + "\n", "{terminal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_input_is_discarded_after_an_error() {
    let at = node().await;
    let many = "planet[2];\r".repeat(1_000);
    for terminal in TERMINALS {
        for waiting in ["\rplanet[2];\r", "\rplanet[", "\rplanet\r", " planet[2];\r", &format!("\r{many}")] {
            let home = tempfile::tempdir().unwrap();
            let mut pty = start_on(terminal, &at, home.path(), TO_RESULTS);
            enter(&mut pty, &format!("planet[1];\rkilled;{waiting}"), DISCARDED);
            enter(&mut pty, "\\nothing\r", "lists the commands\nxquery>");
            enter(&mut pty, "planet[3];\r\\use orders\r", "orders>");
            quit(pty);
            assert_eq!(results(home.path()), "planet[1]\nplanet[3]\n", "{terminal}: {waiting:.20}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_unfinished_statement_survives_the_failure_of_a_query() {
    let at = node().await;
    for terminal in TERMINALS {
        let home = tempfile::tempdir().unwrap();
        let mut pty = start_on(terminal, &at, home.path(), TO_RESULTS);
        for (typed, ending) in [("planet[1];\rplanet\r", DISCARDED), ("planet\r[2]\r", "it:\nplanet\n[2]\n......>")] {
            pty.press("'slow';\r");
            SLOW_QUERY.wait().await;
            pty.press(typed);
            SLOW_QUERY.wait().await;
            enter(&mut pty, "", ending);
        }
        enter(&mut pty, ";\r\\use orders\r", "orders>");
        quit(pty);
        assert_eq!(results(home.path()), "planet\n[2]\n\n", "{terminal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_input_is_discarded_after_ctrl_c() {
    let at = node().await;
    for terminal in TERMINALS {
        let home = tempfile::tempdir().unwrap();
        let mut pty = start_on(terminal, &at, home.path(), TO_RESULTS);
        pty.press("'endless';\rplanet[1];\r");
        tokio::time::timeout(Duration::from_secs(60), ENDLESS.notified()).await.unwrap();
        enter(&mut pty, "planet[2];\r\x03", DISCARDED);
        enter(&mut pty, "planet[3]\r", "......>");
        enter(&mut pty, "\x03", DISCARDED);
        enter(&mut pty, ";planet[4];\r\\use orders\r", "orders>");
        quit(pty);
        assert_eq!(results(home.path()), "planet[4]\n", "{terminal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_line_that_the_terminal_has_cut_off_does_not_run() {
    let home = tempfile::tempdir().unwrap();
    let mut pty = start_on("dumb", &node().await, home.path(), TO_RESULTS);
    enter(&mut pty, &format!("planet{}[@old]\r;\r", " ".repeat(5_000)), "have not run\nxquery>");
    quit(pty);
    assert_eq!(results(home.path()), "");
}
