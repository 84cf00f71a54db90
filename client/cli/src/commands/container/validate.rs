//! `container validate`: checks stored documents, and prints the findings as they arrive, or their summary.

use super::summary::Summary;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use crate::progress_line::ProgressLine;
use phoenixmldb_backup::job::patient;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ValidationReport;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::shell;
use serde_json::json;

fn print(out: &Out, report: &ValidationReport) -> Result<(), CliError> {
    if out.json() {
        return out.value("ValidationReport", &report.to_json());
    }
    let name = &report.name;
    report.violations.iter().try_for_each(|place| out.line(&format!("{name}: {place}")))?;
    if report.truncated {
        out.line(&format!("{name}: further violations are not shown"))?;
    }
    report.warnings.iter().try_for_each(|place| out.line(&format!("{name}: warning: {place}")))
}

pub(super) async fn run(
    out: &Out,
    client: &Client,
    name: &str,
    prefix: &str,
    mut after: String,
    mut summary: Option<Summary>,
) -> Result<Exit, CliError> {
    let client = patient(client).await?;
    let whole = if prefix.is_empty() && after.is_empty() { client.get_container(name).await.ok() } else { None };
    let of = whole.map(|container| format!(" of {}", container.documents)).unwrap_or_default();
    let mut progress = ProgressLine::new(out);
    let (mut checked, mut invalid) = (0, 0);
    loop {
        let page = match client.validate_documents(name, prefix, &after).await {
            Ok(page) => page,
            Err(error) if checked == 0 => return Err(error.into()),
            Err(error) => {
                // The repeated command counts only the rest.
                progress.suspend(|| summary.iter().try_for_each(|summary| summary.print(out)))?;
                return Err(CliError::from(error)
                    .next(format!("repeat the command with {}", shell::option("--start-after", &after))));
            }
        };
        match &mut summary {
            Some(summary) => page.reports.iter().for_each(|report| summary.add(report)),
            None => progress.suspend(|| page.reports.iter().try_for_each(|report| print(out, report)))?,
        }
        checked += page.checked;
        invalid += page.reports.iter().filter(|report| !report.violations.is_empty()).count();
        after = page.next_after;
        if after.is_empty() {
            break;
        }
        progress.show(&format!("{checked}{of} documents checked, {invalid} invalid"));
    }
    drop(progress);
    if let Some(summary) = summary {
        summary.print(out)?;
    }
    if out.json() {
        out.value("Validation", &json!({ "container": name, "checked": checked, "invalid": invalid }))?;
    } else {
        out.line(&format!("{} checked, {invalid} invalid", plural(checked as usize, "document")))?;
    }
    Ok(if invalid == 0 { Exit::Ok } else { Exit::Failed })
}
