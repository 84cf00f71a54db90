//! Runs the commands of the tutorial, the README and the guides, and compares their output with the page.
//!
//! Only ports and directories differ from what a reader types. `PHOENIXMLDB_GOLDEN=write` rewrites the outputs that differ.

use phoenixmldb_cluster_tests::{turn, within};
use phoenixmldb_local::{free_ports, sibling};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

/// The ports on the page. `free_ports` never returns them, so one replacement cannot undo another.
const PORTS: [&str; 6] = ["11001", "11002", "11003", "11101", "11102", "11103"];

/// Printed after each command, followed by its exit status.
const END: &str = "tutorial-exit-status=";

/// Commands that observe a changing cluster, which a reader repeats too: the end of the command, a text, and how often the
/// output contains that text once the cluster has settled.
const OBSERVATIONS: [(&str, &str, usize); 6] = [
    ("--wait healthy", "needs 2 more data nodes", 1),
    ("--wait balanced", "healthy (follower)", 2),
    ("--wait balanced", "(balanced)", 1),
    ("'any one node'", ": yes", 1),
    ("DOWN", "healthy", 2),
    ("tail -1", "(balanced)", 1),
];

/// A command of a `console` block with the output below it.
#[derive(Default)]
struct Step {
    /// The page between the previous step and this one.
    before: String,
    command: String,
    output: String,
}

impl Step {
    /// Whether the command continues on the next line, after a backslash or inside single quotes.
    fn is_unfinished(&self) -> bool {
        self.command.ends_with("\\\n") || !self.command.matches('\'').count().is_multiple_of(2)
    }
}

/// Splits the page into its steps and the text after the last one.
fn parse(page: &str) -> (Vec<Step>, String) {
    let (mut steps, mut text, mut in_console) = (Vec::<Step>::new(), String::new(), false);
    for line in page.split_inclusive('\n') {
        if line.starts_with("```") || !in_console {
            in_console = line == "```console\n";
            text.push_str(line);
        } else if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { before: std::mem::take(&mut text), command: command.to_owned(), ..Step::default() });
        } else {
            let step = steps.last_mut().unwrap();
            let part = if step.is_unfinished() { &mut step.command } else { &mut step.output };
            part.push_str(line);
        }
    }
    (steps, text)
}

/// Whether the page shows an error, in which case the command has to fail.
fn shows_error(output: &str) -> bool {
    output.starts_with("error: ") || output.starts_with("  x ")
}

/// Hides what varies between runs.
fn masked(output: &str) -> Vec<String> {
    let mask = |line: &str| {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        let at = |word: &str| words.iter().position(|found| *found == word);
        let varying = match words[..] {
            // The duration of an import or export.
            [_, "document" | "documents", ..] => at("ms;").map(|unit| vec![unit - 1]).unwrap_or_default(),
            ["committed", "at", _] => vec![2],
            // The transaction IDs in a conflict.
            ["error:", "cannot", "commit", _] => vec![3],
            ["why:", _, "was", "modified", "by", "transaction", _, ..] => vec![6],
            // Which node leads the control group.
            ["Leader:", "node1" | "node2" | "node3"] => vec![1],
            [_, "healthy", "(leader)" | "(follower)"] => vec![2],
            // The dashboard: the downtime, how the survivors share the leaders, and the lag.
            ["│", "!", _, "DOWN", _, _, _, _, "│"] => vec![4, 7],
            ["│", _, "healthy", _, _, _, "│"] => vec![3, 5],
            _ => Vec::new(),
        };
        if varying.is_empty() {
            return line.to_owned();
        }
        for index in varying {
            words[index] = "*";
        }
        words.join(" ")
    };
    output.lines().map(|line| mask(&without_timestamps(line))).collect()
}

/// Replaces every number of 13 or more digits, such as versions and times in the JSON of the HTTP API.
fn without_timestamps(line: &str) -> String {
    let runs = line.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let runs = runs.map(|run| if run.len() >= 13 && run[0].is_ascii_digit() { b"*" } else { run });
    String::from_utf8(runs.flatten().copied().collect()).unwrap()
}

/// A shell in its own process group. It kills that group when its input closes, even if the test itself is killed.
struct Shell {
    child: Child,
    output: BufReader<ChildStdout>,
    ports: Vec<String>,
}

impl Shell {
    fn start(root: &Path, home: &Path) -> Self {
        let binaries = sibling("phoenixmldb-server").unwrap().parent().unwrap().to_owned();
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap());
        let mut bash = Command::new("bash");
        bash.current_dir(root).process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        bash.env_clear().env("PATH", path).env("HOME", home).env("TMPDIR", home).env("LANG", "C.UTF-8");
        let mut child = bash.env("PHOENIXMLDB_BIND", "127.0.0.1").spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let ports = free_ports(PORTS.len()).unwrap().iter().map(u16::to_string).collect();
        let mut shell = Self { child, output, ports };
        shell.run("trap 'kill -KILL -- -$$' EXIT\n");
        shell
    }

    /// Returns whether the command succeeded, and its standard output and standard error.
    fn run(&mut self, command: &str) -> (bool, String) {
        let ports = || PORTS.iter().zip(&self.ports);
        let command = ports().fold(command.to_owned(), |text, (shown, used)| text.replace(*shown, used));
        // Without `disown`, the shell would report the killed server in the output of some later command.
        let script = format!("{{ {command}}} < /dev/null 2>&1; echo {END}$?; disown -a\n");
        self.child.stdin.as_mut().unwrap().write_all(script.as_bytes()).unwrap();
        let mut text = String::new();
        while !text.contains(END) {
            assert_ne!(self.output.read_line(&mut text).unwrap(), 0, "the shell exited at {command}{text}");
        }
        let (output, status) = text.split_once(END).unwrap();
        (status == "0\n", ports().fold(output.to_owned(), |text, (shown, used)| text.replace(used.as_str(), shown)))
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // `wait` closes the shell's input first.
        drop(self.child.wait());
    }
}

#[tokio::test]
async fn the_tutorial_shows_the_real_output_of_its_commands() {
    follow("docs/start/tutorial.md", 30).await;
}

#[tokio::test]
async fn the_readme_shows_the_real_output_of_its_commands() {
    follow("README.md", 7).await;
}

#[tokio::test]
async fn the_http_page_shows_the_real_output_of_its_commands() {
    follow("docs/develop/http.md", 20).await;
}

#[tokio::test]
async fn the_endpoints_page_shows_the_real_output_of_its_commands() {
    follow("docs/develop/endpoints.md", 10).await;
}

#[tokio::test]
async fn the_applications_page_shows_the_real_output_of_its_commands() {
    follow("docs/develop/applications.md", 8).await;
}

#[tokio::test]
async fn the_xslt_page_shows_the_real_output_of_its_commands() {
    follow("docs/develop/xslt.md", 10).await;
}

#[tokio::test]
async fn the_samples_page_shows_the_real_output_of_its_commands() {
    follow("docs/samples/README.md", 6).await;
}

#[tokio::test]
async fn the_recipes_page_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/recipes.md", 25).await;
}

#[tokio::test]
async fn the_structure_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/structure.md", 1).await;
}

#[tokio::test]
async fn the_hints_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/hints.md", 8).await;
}

#[tokio::test]
async fn the_json_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/json.md", 20).await;
}

#[tokio::test]
async fn the_documents_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/documents.md", 10).await;
}

#[tokio::test]
async fn the_queries_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/queries.md", 10).await;
}

#[tokio::test]
async fn the_shell_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/shell.md", 3).await;
}

#[tokio::test]
async fn the_import_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/import-export.md", 6).await;
}

#[tokio::test]
async fn the_csv_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/csv.md", 5).await;
}

#[tokio::test]
async fn the_full_text_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/full-text-search.md", 6).await;
}

#[tokio::test]
async fn the_vector_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/vector-search.md", 10).await;
}

#[tokio::test]
async fn the_data_modeling_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/data-modeling.md", 28).await;
}

#[tokio::test]
async fn the_validation_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/validation.md", 4).await;
}

#[tokio::test]
async fn the_transactions_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/transactions.md", 12).await;
}

#[tokio::test]
async fn the_indexes_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/indexes.md", 5).await;
}

#[tokio::test]
async fn the_marklogic_guide_shows_the_real_output_of_its_commands() {
    follow_with_samples("docs/develop/from-marklogic.md", 15).await;
}

async fn follow(page: &str, steps_min: usize) {
    follow_after("", page, steps_min).await;
}

async fn follow_with_samples(page: &str, steps_min: usize) {
    follow_after(include_str!("../../../docs/samples/README.md"), page, steps_min).await;
}

/// Runs the `console` blocks of the text `setup`, whose output is ignored, and then those of a page, in one shell.
async fn follow_after(setup: &str, page: &str, steps_min: usize) {
    let _turn = turn().await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let path = root.join(page);
    let is_writing = std::env::var("PHOENIXMLDB_GOLDEN").is_ok_and(|mode| mode == "write");
    let (steps, rest) = parse(&std::fs::read_to_string(&path).unwrap());
    assert!(steps.len() >= steps_min, "only {} commands were found", steps.len());

    let home = tempfile::tempdir().unwrap();
    let mut shell = Shell::start(&root, home.path());
    for Step { command, .. } in parse(setup).0 {
        let (succeeded, text) = shell.run(&command);
        assert!(succeeded, "$ {command}{text}");
    }
    let mut page = String::new();
    for Step { before, command, output } in steps {
        let awaited: Vec<_> = OBSERVATIONS.iter().filter(|(end, ..)| command.trim_end().ends_with(end)).collect();
        let mut seen = String::new();
        within(Duration::from_secs(120), &command, || {
            let (succeeded, text) = shell.run(&command);
            if text != seen {
                eprint!("$ {command}{text}");
            }
            seen = text;
            let is_accepted = succeeded != shows_error(&output) && (is_writing || masked(&seen) == masked(&output));
            assert!(is_accepted || !awaited.is_empty(), "$ {command}--- page\n{output}--- seen\n{seen}");
            let is_settled = awaited.iter().all(|(_, text, count)| seen.matches(*text).count() == *count);
            std::future::ready(is_accepted && is_settled)
        })
        .await;
        let shown = if masked(&seen) == masked(&output) { output } else { seen };
        page.extend([before.as_str(), "$ ", command.as_str(), shown.as_str()]);
    }
    if is_writing {
        std::fs::write(path, page + &rest).unwrap();
    }
}
