//! Reads the files of `deploy/observability`, and the table of metrics in the documentation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The path of a file or folder of the repository.
pub fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..").join(name).canonicalize().unwrap()
}

fn text(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap()
}

#[derive(Clone, Debug, Default)]
pub struct Alert {
    pub name: String,
    /// The comment above the rule.
    pub reason: String,
    /// `expr`, `for`, `severity`, `summary` and `description`.
    pub fields: BTreeMap<String, String>,
}

/// The alerts of `alerts.yml`. Reads the form in which that file is written, and not every form of YAML.
pub fn alerts() -> Vec<Alert> {
    let mut found: Vec<Alert> = Vec::new();
    let (mut reason, mut folded) = (String::new(), None);
    for line in text("deploy/observability/alerts.yml").lines() {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if let Some(comment) = line.strip_prefix('#') {
            reason += comment;
            continue;
        }
        if let Some(name) = line.strip_prefix("- alert: ") {
            found.push(Alert { name: name.to_owned(), reason: std::mem::take(&mut reason), ..Alert::default() });
            continue;
        }
        let Some(alert) = found.last_mut() else {
            reason.clear();
            continue;
        };
        // A value of several lines is indented more deeply than its name.
        if let Some((name, _)) = folded.as_ref().filter(|(_, at)| indent > *at) {
            let value: &mut String = alert.fields.entry(String::clone(name)).or_default();
            *value += &format!("{line} ");
            continue;
        }
        folded = None;
        match line.split_once(':').map(|(name, value)| (name.to_owned(), value.trim())) {
            Some((name, ">-")) => folded = Some((name, indent)),
            Some((name, value)) => drop(alert.fields.insert(name, value.trim_matches('\'').to_owned())),
            None => {}
        }
    }
    found
}

/// The queries of the dashboard.
pub fn dashboard() -> Vec<String> {
    let dashboard: serde_json::Value =
        serde_json::from_str(&text("deploy/observability/grafana/dashboard.json")).unwrap();
    let mut found = Vec::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().into_iter().flatten() {
            // Grafana fills these in.
            found.push(target["expr"].as_str().unwrap().replace("$__rate_interval", "5m"));
        }
    }
    found
}

/// The documented metrics by name, with type and labels. `metrics.rs` compares them with what a cluster exports.
pub fn metrics() -> BTreeMap<String, (String, BTreeSet<String>)> {
    let page = text("docs/reference/metrics.md");
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `phoenixmldb_")).map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let labels = cells[2].split(", ").filter(|label| !label.is_empty()).map(str::to_owned).collect();
        (format!("phoenixmldb_{}", cells[0].trim_end_matches('`')), (cells[1].to_owned(), labels))
    });
    rows.collect()
}
