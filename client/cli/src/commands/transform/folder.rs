//! Transforms all documents with a prefix, from one snapshot. A document that fails does not stop the others.

use super::directory::OutputDirectory;
use super::runner::{Runner, failure_of, folder_of, is_slow, report_warnings};
use crate::consistency::tell_age;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Out, report};
use crate::progress_line::ProgressLine;
use futures::StreamExt;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::{ClientError, Code};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::shell;
use std::time::Duration;
use tokio::time::Instant;

/// Documents that `transform` has in progress. Each occupies a core of a node, and holds all its results in memory here.
const CONCURRENT_TRANSFORMS_MAX: usize = 4;

/// A shorter run shows no progress.
const PROGRESS_DELAY: Duration = Duration::from_secs(2);

/// How the codes begin of errors that every document would repeat: static errors, invalid options, a missing parameter.
const STYLESHEET_ERRORS: [&str; 5] = ["XTSE", "XPST", "XQST", "FOXT", "XTDE0050"];

/// Whether other documents may still succeed.
fn concerns_one_document(error: &ClientError) -> bool {
    let ClientError::Refused { error, .. } = error else { return is_slow(error) };
    let code = error.get("xquery_code").unwrap_or_default();
    matches!(
        error.code,
        Code::QueryDynamic
            | Code::QueryLimit
            | Code::TooManyResults
            | Code::DeadlineExceeded
            | Code::TooLarge
            | Code::Overloaded
    ) && !STYLESHEET_ERRORS.iter().any(|start| code.starts_with(start))
}

pub(super) async fn run(
    out: &Out,
    mut runner: Runner<'_>,
    prefix: &str,
    mut directory: OutputDirectory<'_>,
) -> Result<Exit, CliError> {
    let consistency = runner.options.consistency();
    let at_timestamp = runner.options.at_timestamp;
    let options = ListOptions { prefix: prefix.to_owned(), consistency, at_timestamp, ..ListOptions::default() };
    let mut page = runner.client.list_documents_with(runner.container, options.clone()).await?;
    let read = page.read.take().unwrap_or_default();
    runner.options.at_timestamp = Some(read.read_timestamp);
    let runner = &runner;
    let (mut progress, begun) = (ProgressLine::new(out), Instant::now());
    let (mut attempted, mut failed) = (0, 0);
    loop {
        let parsed = page.documents.iter().filter(|info| info.media_type.is_empty());
        let calls = futures::stream::iter(parsed).map(|info| async move {
            let relative = info.name.strip_prefix(folder_of(prefix)).unwrap_or(&info.name);
            (&info.name, relative, runner.transform(&info.name, relative).await)
        });
        let mut outcomes = calls.buffered(CONCURRENT_TRANSFORMS_MAX);
        while let Some((name, relative, outcome)) = outcomes.next().await {
            if let Ok(transformed) = &outcome
                && !transformed.warnings.is_empty()
            {
                progress = ProgressLine::new(out);
                report_warnings(name, &transformed.warnings);
            }
            let failure = match outcome {
                Ok(transformed) => match directory.write(relative, transformed.results) {
                    Err(error) if error.exit != Exit::Refused => return Err(error),
                    written => written.err(),
                },
                Err(error) if concerns_one_document(&error) => Some(failure_of(error)),
                Err(error) => {
                    drop(progress);
                    return Box::pin(runner.report(error)).await;
                }
            };
            attempted += 1;
            if let Some(CliError { why, next, .. }) = failure {
                failed += 1;
                // Clears the line, which the message would otherwise continue.
                progress = ProgressLine::new(out);
                report(&format!("not transformed: {name}: {why}{}{next}", if next.is_empty() { "" } else { "; " }));
            } else if begun.elapsed() >= PROGRESS_DELAY {
                progress.show(&format!("{} transformed, up to {name}", plural(attempted - failed, "document")));
            }
        }
        drop(outcomes);
        if page.next_page_token.is_empty() {
            break;
        }
        let next = ListOptions { page_token: page.next_page_token, ..options.clone() };
        page = runner.client.list_documents_with(runner.container, next).await?;
    }
    drop(progress);
    tell_age(&read);
    if attempted == 0 {
        let error = CliError::new(Exit::Failed, "no XML or JSON documents were found");
        return Err(error.next(format!("phoenixmldb-cluster ls {}", shell::operands([runner.container]))));
    }
    directory.finish(out, failed)?;
    Ok(if failed > 0 { Exit::Partial } else { Exit::Ok })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_document_does_not_stop_the_others_but_a_lost_cluster_does() {
        let slow = ClientError::Timeout { after: Duration::from_secs(2), tried: Vec::new() };
        assert!(concerns_one_document(&slow));
        assert!(failure_of(slow).next.contains("--timeout"));
        assert!(!concerns_one_document(&ClientError::Unreachable { tried: Vec::new() }));
    }
}
