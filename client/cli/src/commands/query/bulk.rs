//! `query --bulk`: runs an update in batches, shows its progress, and says how to resume it if it stops.

use super::flags::{Query, Source};
use crate::commands::backup::interruption::unless_interrupted;
use crate::commands::rm::documents;
use crate::commands::txn::Isolation;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, report};
use crate::progress_line::ProgressLine;
use crate::warnings::tell_warnings;
use phoenixmldb_client::v1::{BulkUpdate, BulkUpdateProgress, BulkUpdateState, Variable};
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_status::bulk_update::progress_json;
use serde_json::json;

/// Reports an error in the query itself, and returns the exit status. Error: the call failed for another reason.
pub(super) type Diagnose = fn(ClientError, &Source) -> Result<Exit, CliError>;

fn progress_text(progress: &BulkUpdateProgress) -> String {
    let BulkUpdateProgress { documents_processed, documents_changed, documents_remaining, .. } = progress;
    if progress.state() == BulkUpdateState::Selecting {
        // The first report precedes the search, and in a log it may remain the only one.
        return match documents_remaining {
            0 => "selecting documents".to_owned(),
            found => format!("selecting documents: {found} found so far"),
        };
    }
    let all = documents_processed + documents_remaining;
    format!("{documents_processed} of {all} documents processed, {documents_changed} changed")
}

/// What a user needs to know about an update that has stopped. A batch may have committed after the last report.
fn stopped_text(token: &str, last: &BulkUpdateProgress) -> String {
    let done = match last.last_document.as_str() {
        "" => "before it reported a committed batch".to_owned(),
        name => format!("after changing at least {}, up to {name}", documents(last.documents_changed)),
    };
    format!("the bulk update stopped {done}\nto continue it, repeat the command with --resume {token}")
}

struct BulkRun<'a> {
    out: &'a Out,
    client: &'a Client,
    update: &'a BulkUpdate,
    token: &'a str,
    batch_size: Option<u32>,
}

impl BulkRun<'_> {
    /// `last` keeps the latest progress, also if the future is dropped.
    async fn follow(&self, last: &mut Option<BulkUpdateProgress>) -> Result<BulkUpdateProgress, ClientError> {
        let mut line = (!self.out.json()).then(|| ProgressLine::new(self.out));
        let show = |progress: &BulkUpdateProgress| {
            let is_new = last.replace(progress.clone()).as_ref() != Some(progress);
            match &mut line {
                _ if progress.state() == BulkUpdateState::Complete => {}
                Some(line) => line.show(&progress_text(progress)),
                // The final line reports a failure of the output, which is not a reason to stop halfway.
                None if is_new => drop(self.out.value("BulkUpdate", &progress_json(self.token, progress))),
                None => {}
            }
        };
        self.client.run_bulk_update(self.update, self.token, self.batch_size, show).await
    }
}

pub(super) async fn run(
    query: &Query,
    global: &Global,
    variables: Vec<Variable>,
    source: &Source,
    diagnose: Diagnose,
) -> Result<Exit, CliError> {
    let out = global.out().map_err(|_| {
        CliError::usage("a bulk update prints its progress, not a result").next("use -o text or -o json")
    })?;
    // Unlike an interactive call, a long update should outlast a node that is cut off.
    let client = Client::new(global.options()?)?;
    let update = BulkUpdate {
        query: source.text.clone(),
        variables,
        default_container: query.cluster.container.clone(),
        shard_key: query.cluster.shard_key.clone(),
        start_after: query.bulk.start_after.clone().unwrap_or_default(),
        snapshot_isolation: query.cluster.isolation == Isolation::Snapshot,
    };
    let token = match &query.bulk.resume {
        Some(token) => token.clone(),
        None => match client.prepare_bulk_update(&update).await {
            Ok(prepared) => prepared.token,
            Err(error) => return diagnose(error, source),
        },
    };
    // Before the first change, because a process that is killed cannot print it later.
    match query.bulk.resume {
        Some(_) => {}
        None if out.json() => out.value("BulkUpdate", &json!({ "token": token, "state": "prepared" }))?,
        None => report(&format!("if this bulk update is interrupted, continue it with --resume {token}")),
    }
    let run = BulkRun { out: &out, client: &client, update: &update, token: &token, batch_size: query.bulk.batch_size };
    let mut last = None;
    let ended = unless_interrupted(Box::pin(async { Ok(run.follow(&mut last).await) })).await;
    let done = ended.as_ref().ok().and_then(|done| done.as_ref().ok());
    tell_warnings(done.or(last.as_ref()).map_or(&[], |progress| &progress.warnings));
    let failure = match ended {
        Ok(Ok(done)) if out.json() => return out.value("BulkUpdate", &progress_json(&token, &done)).map(|()| Exit::Ok),
        Ok(Ok(done)) => return out.line(&format!("{} changed", documents(done.documents_changed))).map(|()| Exit::Ok),
        Ok(Err(error)) if last.is_none() && !error.leaves_open() => return diagnose(error, source),
        Ok(Err(error)) => diagnose(error, source),
        Err(interruption) => Err(interruption.next(format!("repeat the command with --resume {token}"))),
    };
    report(&stopped_text(&token, &last.unwrap_or_default()));
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_that_has_just_begun_does_not_claim_to_be_empty() {
        let begun = BulkUpdateProgress { state: BulkUpdateState::Selecting.into(), ..Default::default() };
        assert_eq!(progress_text(&begun), "selecting documents");
        let later = BulkUpdateProgress { documents_remaining: 7, ..begun };
        assert_eq!(progress_text(&later), "selecting documents: 7 found so far");
    }

    #[test]
    fn a_stopped_update_names_its_last_document_and_its_token() {
        let last = BulkUpdateProgress { documents_changed: 2, last_document: "o2.xml".into(), ..Default::default() };
        assert_eq!(
            stopped_text("1-2-3", &last),
            "the bulk update stopped after changing at least 2 documents, up to o2.xml\n\
             to continue it, repeat the command with --resume 1-2-3"
        );
    }
}
