//! Evaluates PromQL with `promtool`.

use phoenixmldb_cluster_tests::{left_to_ci, skipped};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Command;

pub type Labels = BTreeMap<String, String>;
pub type Sample = (String, Labels, f64);

/// The value of `time()` during an evaluation.
pub const NOW_SECONDS: u32 = 10 * 86_400;

/// Reports the current test as skipped outside CI, or if `promtool` does not run.
pub fn is_skipped() -> bool {
    if left_to_ci("promtool") {
        return true;
    }
    let version = Command::new("promtool").arg("--version").output();
    version.inspect_err(|error| skipped(&format!("promtool does not run here: {error}"))).is_err()
}

/// The labels of each series that an expression returns.
///
/// Without a server, `promtool` evaluates only unit tests. This runs one that expects nothing, and reads its failure report.
pub fn evaluate(expr: &str, samples: &[Sample]) -> Vec<Labels> {
    let series = samples.iter().filter(|(metric, ..)| expr.contains(metric)).map(|(metric, labels, value)| {
        let labels = Vec::from_iter(labels.iter().map(|(label, value)| format!("{label}={value:?}")));
        json!({ "series": format!("{metric}{{{}}}", labels.join(",")), "values": format!("_ {value}") })
    });
    let now = format!("{NOW_SECONDS}s");
    let test = json!({
        "interval": now,
        "input_series": Vec::from_iter(series),
        "promql_expr_test": [{ "expr": expr, "eval_time": now }],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "evaluation_interval": now, "tests": [test] }).to_string()).unwrap();
    let output = Command::new("promtool").args(["test", "rules"]).arg(file.path()).output().unwrap();
    if output.status.success() {
        return Vec::new();
    }
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let found = report.lines().find_map(|line| line.trim().strip_prefix("got: {"));
    let series = found.unwrap_or_else(|| panic!("{report}")).split('{').map(|series| {
        let labels = series.split_once('}').unwrap().0.split(", ").filter_map(|label| label.split_once('='));
        labels.map(|(label, value)| (label.to_owned(), value.trim_matches('"').to_owned())).collect()
    });
    series.collect()
}
