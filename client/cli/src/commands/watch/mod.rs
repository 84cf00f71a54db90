//! `watch`: prints the change feed of a container.

mod cursor_file;
mod lines;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, Stdout, report};
use crate::values::moment;
use cursor_file::CursorFile;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::Client;
use phoenixmldb_client::changes::{ChangeFeed, WatchOptions, WatchStart};
use phoenixmldb_client::v1::{ChangeEvent, ListChangesRequest};
use phoenixmldb_status::format::span;
use std::path::PathBuf;
use std::time::Duration;

/// Most events in a page: enough that a backlog is not slowed by one round trip and one cursor write for each.
const PAGE_ENTRIES: u32 = 5_000;

/// Wait for an event with `--until`, in milliseconds. Nodes do not know the end, so it is noticed only between requests.
const UNTIL_WAIT_MS: u64 = 250;

/// Lag from which a feed without a backlog is reported as stalled, in milliseconds: longer than a failover takes.
const STALLED_MS: u64 = 10_000;

/// Print the changes to a container as they are committed
///
/// Each line has the time, the version, put or delete, and the document name. Once started, the command waits out failures
/// of the cluster; --timeout applies to each request.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster watch orders
  phoenixmldb-cluster watch orders --prefix 2026/ --where '/order[total = 12]'
  phoenixmldb-cluster watch orders --cursor-file orders.cursor --content --json
  phoenixmldb-cluster watch orders --since 2026-01-31T12:00:00Z --until now")]
pub(crate) struct Watch {
    /// Container name
    container: String,
    /// Start after a version, the timestamp of an export or backup, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", default_value = "now", value_parser = point)]
    since: Point,
    /// Resume after the event with this cursor, as printed by --json
    #[arg(long, value_name = "CURSOR", conflicts_with = "since", allow_hyphen_values = true)]
    after: Option<String>,
    /// Save the position in this file; if it exists, resume from it and ignore --since and --after
    #[arg(long, value_name = "FILE")]
    cursor_file: Option<PathBuf>,
    /// Print only changes to documents whose names start with this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// Print a put only if the new version matches this expression; every delete is printed
    #[arg(long = "where", value_name = "XPATH")]
    filter: Option<String>,
    /// Print the content of each put of up to 16 MiB; metadata and binary content need --json
    #[arg(long)]
    content: bool,
    /// Exit after the last change up to this point: now, a version or a time
    #[arg(long, value_name = "TIME", value_parser = point)]
    until: Option<Point>,
    /// Exit after this many events
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
}

#[derive(Clone, Copy)]
enum Point {
    Now,
    At(u64),
}

fn point(text: &str) -> Result<Point, String> {
    if text == "now" {
        return Ok(Point::Now);
    }
    moment(text)
        .map(Point::At)
        .map_err(|_| "expected now, a version, or a time such as 2026-01-31T12:00:00Z".to_owned())
}

impl Command for Watch {
    fn aim(&self) -> String {
        format!("watch {}", self.container)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let file = self.cursor_file.as_deref().map(CursorFile::open).transpose()?;
        let saved = file.as_ref().and_then(CursorFile::cursor);
        if let Some(path) = self.cursor_file.as_ref().filter(|_| saved.is_some()) {
            out.note(&format!("resuming from {}", path.display()));
        }
        let start = match (saved.or(self.after.as_deref()), self.since) {
            (Some(cursor), _) => WatchStart::After(cursor.to_owned()),
            (None, Point::Now) => WatchStart::Now,
            (None, Point::At(since)) => WatchStart::Since(since),
        };
        let until = Box::pin(self.last_timestamp(&client, &start)).await?;
        if let WatchStart::Since(since) = start {
            Box::pin(check_clocks(&client, Some(since))).await?;
        }
        let options = WatchOptions {
            start,
            prefix: self.prefix.clone(),
            filter: self.filter.clone().unwrap_or_default(),
            with_content: self.content,
            page_size: self.count.and_then(|count| u32::try_from(count).ok()).unwrap_or(u32::MAX).min(PAGE_ENTRIES),
            wait: until.is_some().then_some(Duration::from_millis(UNTIL_WAIT_MS)),
        };
        let mut feed = client.watch(&self.container, options).await?;
        if !out.is_quiet() {
            feed = feed.on_retry(|error| report(&format!("warning: {error}; retrying")));
        }
        self.follow(&out, feed, until, file).await?;
        Ok(Exit::Ok)
    }
}

impl Watch {
    /// The timestamp that `--until` stands for. Error: it precedes the start.
    async fn last_timestamp(&self, client: &Client, start: &WatchStart) -> Result<Option<u64>, CliError> {
        match self.until {
            None => Ok(None),
            Some(Point::Now) => {
                let request = ListChangesRequest { container: self.container.clone(), ..ListChangesRequest::default() };
                Ok(Some(client.list_changes(request).await?.complete_timestamp))
            }
            Some(Point::At(until)) if matches!(start, WatchStart::Since(since) if *since > until) => {
                Err(CliError::usage("--until is earlier than --since").next("phoenixmldb-cluster watch --help"))
            }
            Some(Point::At(until)) => {
                check_clocks(client, Some(until)).await.map_err(CliError::from).map(|()| Some(until))
            }
        }
    }

    async fn follow(
        &self,
        out: &Out,
        mut feed: ChangeFeed,
        until: Option<u64>,
        mut file: Option<CursorFile>,
    ) -> Result<(), CliError> {
        let is_due =
            |event: &&ChangeEvent| until.zip(event.change.as_ref()).is_none_or(|(end, change)| change.version <= end);
        let mut remaining = self.count.and_then(|count| usize::try_from(count).ok()).unwrap_or(usize::MAX);
        let mut was_stalled = false;
        loop {
            let page = feed.next_page().await?;
            let wanted = page.events.iter().take(remaining).take_while(is_due).count();
            let events = &page.events[..wanted];
            lines::print(out, events, self.content)?;
            // Nobody has received this page, so the saved cursor must stay before it.
            if !Stdout::has_reader() {
                return Ok(());
            }
            let is_cut = wanted < page.events.len();
            let cursor = if is_cut { events.last().map(|event| &event.cursor) } else { Some(&page.cursor) };
            if let Some((file, cursor)) = file.as_mut().zip(cursor) {
                file.save(cursor)?;
            }
            remaining -= wanted;
            if is_cut || remaining == 0 || until.is_some_and(|until| page.complete_timestamp >= until) {
                return Ok(());
            }
            let is_stalled = !page.more && page.lag_ms >= STALLED_MS;
            if is_stalled && !was_stalled {
                out.note(&format!(
                    "warning: the feed is {} behind; check: phoenixmldb-cluster status",
                    span(page.lag_ms)
                ));
            }
            was_stalled = is_stalled;
        }
    }
}
