//! `container validate --summary`: counts the findings of each rule, by the element, attribute or key that they concern.

use super::limits::{SUMMARY_NAME_CHARS_MAX, SUMMARY_ROWS_MAX};
use crate::error::CliError;
use crate::output::{Out, one_line};
use crate::table::table;
use phoenixmldb_client::v1::ValidationReport;
use phoenixmldb_status::format::plural;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Rule {
    warning: bool,
    code: String,
    at: String,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    rule: Rule,
    count: usize,
    documents: usize,
    /// The first finding, with the name of its document.
    example: String,
}

#[derive(Default)]
pub(super) struct Summary {
    rows: BTreeMap<Rule, Row>,
    /// Findings for which no row was left.
    unlisted: usize,
    /// Documents with more violations than the server reports.
    truncated: usize,
}

fn shortened(text: &str) -> String {
    text.chars().take(SUMMARY_NAME_CHARS_MAX).collect()
}

/// The last name in a path or JSON Pointer, without positions. An attribute keeps its element.
fn last_name(path: &str) -> String {
    let names = path.rsplit('/').map(|step| step.split('[').next().unwrap_or_default());
    let mut names = names.filter(|name| !name.bytes().all(|byte| byte.is_ascii_digit()));
    match (names.next(), names.next()) {
        (Some(attribute), Some(element)) if attribute.starts_with('@') => format!("{element}/{attribute}"),
        (name, _) => name.unwrap_or("/").to_owned(),
    }
}

impl Summary {
    pub(super) fn add(&mut self, report: &ValidationReport) {
        self.truncated += usize::from(report.truncated);
        let mut seen = BTreeSet::new();
        let violations = report.violations.iter().map(|finding| (finding, false));
        for (finding, warning) in violations.chain(report.warnings.iter().map(|finding| (finding, true))) {
            let rule = Rule { warning, code: shortened(&finding.code), at: shortened(&last_name(&finding.path)) };
            if self.rows.len() == SUMMARY_ROWS_MAX && !self.rows.contains_key(&rule) {
                self.unlisted += 1;
                continue;
            }
            let row = self.rows.entry(rule.clone()).or_insert_with(|| Row {
                rule: rule.clone(),
                count: 0,
                documents: 0,
                example: format!("{}: {}", report.name, finding.reason),
            });
            row.count += 1;
            row.documents += usize::from(seen.insert(rule));
        }
    }

    /// Violations before warnings, and the most frequent first.
    fn sorted(&self) -> Vec<&Row> {
        let mut rows: Vec<&Row> = self.rows.values().collect();
        rows.sort_by_key(|row| (row.rule.warning, std::cmp::Reverse(row.count)));
        rows
    }

    fn text(&self) -> String {
        let mut lines = vec![["COUNT", "DOCUMENTS", "RULE", "AT", "EXAMPLE"].map(str::to_owned).to_vec()];
        for Row { rule, count, documents, example } in self.sorted() {
            let code = if rule.warning { format!("{} (warning)", rule.code) } else { rule.code.clone() };
            let texts = [code.as_str(), rule.at.as_str(), example.as_str()].map(one_line);
            lines.push([count.to_string(), documents.to_string()].into_iter().chain(texts).collect());
        }
        table(&lines)
    }

    pub(super) fn print(&self, out: &Out) -> Result<(), CliError> {
        if out.json() {
            self.sorted().iter().try_for_each(|row| out.value("ValidationRule", row))?;
        } else if !self.rows.is_empty() {
            out.text(&self.text())?;
        }
        if self.truncated > 0 {
            out.note(&format!("note: further violations in {} were not counted", plural(self.truncated, "document")));
        }
        if self.unlisted > 0 {
            let findings = plural(self.unlisted, "finding");
            out.note(&format!("note: the summary ends at {SUMMARY_ROWS_MAX} rows, and omits {findings}"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::v1::SchemaViolation;

    fn finding(code: &str, path: &str) -> SchemaViolation {
        SchemaViolation { code: code.into(), path: path.into(), reason: "a\nb".into(), ..Default::default() }
    }

    fn report(name: &str, violations: Vec<SchemaViolation>) -> ValidationReport {
        ValidationReport { name: name.into(), violations, ..Default::default() }
    }

    #[test]
    fn findings_are_counted_by_rule_and_name_whatever_their_position() {
        let mut summary = Summary::default();
        let first = vec![finding("type", "/o/item/@n"), finding("type", "/o/item[2]/@n"), finding("required", "")];
        summary.add(&report("a", first));
        let warnings = vec![finding("type", "/tags/12")];
        summary.add(&ValidationReport { warnings, ..report("b", vec![finding("type", "/p/item[7]/@n")]) });
        assert_eq!(
            summary.text(),
            "COUNT  DOCUMENTS  RULE            AT       EXAMPLE\n\
             3      2          type            item/@n  a: a\\nb\n\
             1      1          required        /        a: a\\nb\n\
             1      1          type (warning)  tags     b: a\\nb\n"
        );
    }

    #[test]
    fn keys_that_are_data_do_not_grow_the_summary() {
        let mut summary = Summary::default();
        for key in (0..SUMMARY_ROWS_MAX + 5).chain([0]) {
            summary.add(&report("a", vec![finding("type", &format!("/k{key}{}", "x".repeat(200)))]));
        }
        assert_eq!((summary.rows.len(), summary.unlisted, summary.sorted()[0].count), (SUMMARY_ROWS_MAX, 5, 2));
        assert_eq!(summary.sorted()[0].rule.at.len(), SUMMARY_NAME_CHARS_MAX);
    }
}
