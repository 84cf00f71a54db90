//! The shell at a terminal, against a node with fixed answers. `golden/documents/shell.txt` covers piped input.

#[path = "../../../tui/tests/pty/mod.rs"]
mod pty;

use crate::node::queries::RunningQueries;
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

fn start(at: &str, home: &Path, flags: &str) -> Pty {
    // Ctrl-C also reaches `sh`, which has to report the exit status.
    let line = format!("trap : INT; {} shell --endpoint {at} {flags}", env!("CARGO_BIN_EXE_phoenixmldb-cluster"));
    let home = home.to_str().unwrap();
    let variables = [("HOME", home), ("XDG_CONFIG_HOME", home), ("XDG_STATE_HOME", home)];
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
    enter(&mut pty, "\x03", "orders>");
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
    enter(&mut pty, "\x03", "xquery>");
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
    enter(&mut pty, "\x1b[200~\\nothing\n\\use orders\x1b[201~\r", "lists the commands\nxquery>");
    enter(&mut pty, "\\begin\r", "xquery*>");
    assert!(quit(pty).text().contains("the open transaction was rolled back"));
}
