//! Runs the `grpcurl` examples of `docs/develop/grpc.md` against a single node, and compares their output with the page.

use phoenixmldb_cluster_tests::{left_to_ci, ok, single, skipped, turn};
use std::path::Path;
use std::process::{Command, Output};

/// The address in the examples. The test replaces its port with that of its own node.
const DOCUMENTED_ADDRESS: &str = "127.0.0.1:5432";

/// The code blocks of one language, in the order of the page.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    page.split(fence.as_str()).skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

fn bash(directory: &Path, script: &str) -> Output {
    let mut command = Command::new("bash");
    command.args(["-euo", "pipefail", "-c", script]).current_dir(directory);
    tokio::task::block_in_place(|| command.output().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_grpcurl_examples_print_the_documented_output() {
    if left_to_ci("grpcurl and jq") {
        return;
    }
    let _turn = turn().await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    if !bash(&root, "command -v grpcurl && command -v jq").status.success() {
        return skipped("grpcurl or jq is missing");
    }
    let page = std::fs::read_to_string(root.join("docs/develop/grpc.md")).unwrap();
    // The TLS example needs a secured cluster and names another host, so it is not run.
    let examples: Vec<&str> = blocks(&page, "sh").into_iter().filter(|block| !block.contains("-cacert")).collect();
    let outputs = blocks(&page, "text");
    assert!(!examples.is_empty(), "the page has plaintext examples");
    assert_eq!(examples.len(), outputs.len(), "every plaintext example shows its output");
    let script = examples.concat();
    for line in script.lines().filter(|line| line.contains("grpcurl")) {
        assert!(line.contains(DOCUMENTED_ADDRESS), "this example would not call the test's node: {line}");
    }

    let folder = tempfile::tempdir().unwrap();
    let (node, _) = single(folder.path()).await;
    let printed = ok(&bash(&root, &script.replace(DOCUMENTED_ADDRESS, &node.client)));
    assert_eq!(printed, outputs.concat());
}
