//! Nested expressions over unsorted and repeated nodes give the same result as in Saxon-HE, with and without the planner.

use crate::generated_queries::setting;
use phoenixmldb_differential::{Answer, Grammar, Model, Tally};
use phoenixmldb_scale::{is_long_run, left_to_ci, skipped};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// Where the Debian package installs it.
const SAXON_JAR: &str = "/usr/share/java/Saxon-HE.jar";

/// Nested loops make a few expressions take minutes. Those that exceed this limit are replaced.
const STEPS_MAX: u64 = 200_000;

const QUERIES_PER_DATA_SET: usize = 100;

/// One JVM that runs `Saxon.java`.
struct Saxon {
    process: Child,
    responses: BufReader<ChildStdout>,
}

impl Saxon {
    /// `None` without Saxon, or without a JDK to run a source file.
    fn start() -> Option<Self> {
        let modules = Command::new("java").arg("--list-modules").output().ok()?.stdout;
        (Path::new(SAXON_JAR).exists() && String::from_utf8_lossy(&modules).contains("jdk.compiler")).then_some(())?;
        let mut process = Command::new("java")
            .args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", SAXON_JAR])
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/Saxon.java"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let responses = BufReader::new(process.stdout.take().unwrap());
        Some(Self { process, responses })
    }

    fn ask(&mut self, fields: &[&str]) -> Answer {
        writeln!(self.process.stdin.as_mut().unwrap(), "{}", fields.join("\t")).unwrap();
        let mut line = String::new();
        self.responses.read_line(&mut line).unwrap();
        let mut fields = line.trim_end_matches('\n').split('\t');
        match fields.next() {
            Some("ok") => Ok(fields.map(str::to_owned).collect()),
            Some("error") => Err(fields.collect()),
            _ => panic!("unexpected response from Saxon: {line:?}"),
        }
    }
}

impl Drop for Saxon {
    fn drop(&mut self) {
        // Waiting closes the standard input, which ends the process.
        drop(self.process.wait());
    }
}

#[test]
fn nested_expressions_give_the_same_result_as_in_saxon() {
    if left_to_ci("Saxon") {
        return;
    }
    let Some(mut saxon) = Saxon::start() else {
        return skipped("needs the packages libsaxonhe-java and default-jdk-headless");
    };
    let queries: usize = setting("PHOENIXMLDB_QUERIES", if is_long_run() { 50_000 } else { 2_000 }).try_into().unwrap();
    let mut grammar = Grammar::new(setting("PHOENIXMLDB_SEED", 1));
    let mut model = Model::default();
    let mut plain = Tally::default();
    let mut planned = Tally::default();
    let mut too_costly = 0;
    // An expression on which Saxon fails proves nothing, and is replaced too.
    while [&plain, &planned].iter().all(|tally| tally.wants_more(queries + tally.errors.min(queries))) {
        let documents = grammar.documents();
        let mut request = vec!["documents"];
        for write in &documents {
            model.apply(write);
            request.extend([write.container, write.text.as_deref().unwrap()]);
        }
        saxon.ask(&request).unwrap();
        for _ in 0..QUERIES_PER_DATA_SET {
            let case = grammar.query();
            let Some(found) = model.answer_within(&case, STEPS_MAX) else {
                too_costly += 1;
                assert!(too_costly * 10 < queries, "{too_costly} expressions exceed a limit, such as: {case}");
                continue;
            };
            let expected = saxon.ask(&["query", &case.text]);
            plain.compare(&case, &expected, &found);
            planned.compare(&case, &expected, &model.planned_answer(&case).0);
        }
    }
    let Tally { queries, errors, empty, .. } = plain;
    println!("{queries} expressions: {errors} fail in Saxon, {empty} are empty; {too_costly} more were too costly");
    println!("{} differ without the planner, and {} with it", plain.differences.len(), planned.differences.len());
    // A failure of the first assertion must not hide the planner's differences.
    planned.differences.iter().for_each(|difference| println!("with the planner, {difference}"));
    plain.assert_agreement();
    planned.assert_agreement();
}
