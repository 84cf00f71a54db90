//! `events`: what happened in the cluster, as a list, or as a stream that goes on.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, Stdout};
use crate::table::table;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::Event;
use std::time::Duration;

/// Time between two calls for new events: the cluster itself needs four seconds to notice that a node is gone.
const POLL: Duration = Duration::from_millis(500);

/// Show the cluster event log
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster events --follow
  phoenixmldb-cluster events --after 120 --json")]
pub(crate) struct Events {
    /// Show only events after this event ID
    #[arg(long, default_value_t = 0)]
    after: u64,
    /// Stream new events until interrupted; with --json, one object per line
    #[arg(short, long)]
    follow: bool,
}

impl Command for Events {
    fn aim(&self) -> String {
        "list events".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        if self.follow {
            return follow(&out, &client, self.after).await;
        }
        let events = client.list_events(self.after, 0).await?;
        if out.json() {
            out.value("EventList", &events)?
        } else {
            out.text(&rows(&events))?
        }
        Ok(Exit::Ok)
    }
}

/// A time as RFC 3339, in UTC.
fn time(ms: u64) -> String {
    let at = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    at.map_or_else(|| format!("{ms} ms"), |at| format!("{at:.3}"))
}

fn rows(events: &[Event]) -> String {
    let row = |event: &Event| {
        vec![event.id.to_string(), time(event.time_ms), event.level.clone(), event.subject.clone(), event.text.clone()]
    };
    table(&events.iter().map(row).collect::<Vec<_>>())
}

/// Ends when it is interrupted or its reader has gone. While the cluster cannot be reached the reason is noted, once for each reason.
async fn follow(out: &Out, client: &Client, mut after: u64) -> Result<Exit, CliError> {
    let mut noted = String::new();
    while Stdout::has_reader() {
        match client.list_events(after, 0).await {
            Ok(events) => {
                noted.clear();
                after = events.last().map_or(after, |event| event.id);
                if out.json() {
                    events.iter().try_for_each(|event| out.value("Event", event))?;
                } else {
                    out.text(&rows(&events))?;
                }
            }
            Err(error) => {
                let why = CliError::from(error).why;
                if why != noted {
                    out.note(&why);
                    noted = why;
                }
            }
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(Exit::Ok)
}
