//! The terminal dashboard: the health, load, balance, security and queries of a cluster on four screens, and the same as text,
//! JSON and SVG.
//!
//! | file | what |
//! |---|---|
//! | [`model`], [`mod@update`], [`mod@view`] | what is on screen, how events change it, how it is drawn; all pure |
//! | [`event`], [`keys`] | events and keys, and the help about keys |
//! | [`attention`], [`history`] | problems with the command to type; the last 15 minutes |
//! | `format`, [`theme`] | numbers and texts that fit; colours by meaning |
//! | [`feed`], [`record`] | events from a cluster, or from a recording |
//! | [`statistics`] | query statistics, while their screen is open |
//! | [`terminal`] | draws frames and reads keys; restores the terminal on every exit |
//! | [`options`], [`limits`], [`error`] | the command line, bounds, and errors |
//!
//! The dashboard calls the cluster through the client, and changes nothing in it.

// Only the command line of this project imports this crate.
#![allow(missing_docs)]

pub mod attention;
pub mod error;
pub mod event;
pub mod feed;
pub mod format;
pub mod history;
pub mod keys;
pub mod limits;
pub mod model;
pub mod options;
pub mod record;
pub mod statistics;
pub mod terminal;
pub mod theme;
pub mod update;
pub mod view;

use event::Event;
use feed::{Sink, now_ms};
use model::Model;
use phoenixmldb_client::Client;
use phoenixmldb_types::boxed;
use phoenixmldb_types::clock::Clock;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use record::Record;
use std::io::Write;
use std::sync::Arc;
use theme::Palette;
use tokio::sync::{mpsc, watch};

pub use error::TuiError;
pub use options::{Options, Surroundings};

/// What the dashboard needs to run.
pub struct Start {
    /// Not used while a recording is shown.
    pub client: Client,
    pub options: Options,
    pub surroundings: Surroundings,
    /// The beginning of commands for this cluster: `phoenixmldb-cluster --endpoint …`.
    pub program: String,
    pub clock: Arc<dyn Clock>,
}

/// Runs the dashboard: on the terminal, or without one as text on `out`. It is no error when the reader of `out` closes
/// its end.
#[boxed]
pub async fn run(start: Start, out: &mut (dyn Write + Send)) -> Result<(), TuiError> {
    let done = match (start.options.json, start.options.once || !start.surroundings.terminal) {
        (true, _) if start.options.watch => print_all(start, out).await,
        (true, _) => print_json(start, out).await,
        (false, true) => print_frame(start, out).await,
        (false, false) => interactive(start).await,
    };
    match done {
        Err(TuiError::Output(error)) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

impl Start {
    fn model(&self) -> Model {
        let mut model = Model::new(self.options.interval.0, now_ms(&*self.clock));
        model.open(self.options.screen);
        model.colors = self.surroundings.colors;
        model.palette = if model.colors { self.options.palette.unwrap_or_default() } else { Palette::Mono };
        model.ascii = self.options.ascii || !self.surroundings.utf8;
        model.program.clone_from(&self.program);
        model
    }

    /// One snapshot of the cluster, or all of the recording.
    async fn now(&self) -> Result<Vec<Record>, TuiError> {
        let records = match &self.options.replay {
            Some(file) => record::read(file)?.into_iter().map(|(_, record)| record).collect(),
            None => vec![Record::ClusterSnapshot(Arc::new(feed::snapshot(&self.client).await?))],
        };
        if let Some(mut file) = self.recording()? {
            for record in &records {
                file.write_all((record.line() + "\n").as_bytes()).map_err(TuiError::File)?;
            }
        }
        Ok(records)
    }

    /// `None` while a recording is shown.
    fn live_client(&self) -> Option<&Client> {
        self.options.replay.is_none().then_some(&self.client)
    }

    fn recording(&self) -> Result<Option<fs_err::File>, TuiError> {
        self.options.record.as_ref().map(|path| fs_err::File::create(path).map_err(TuiError::File)).transpose()
    }

    /// Sends events until the receiver is closed.
    async fn feed(&self, events: mpsc::Sender<Event>) -> Result<(), TuiError> {
        let sink = Sink::new(events, self.clock.clone(), self.recording()?);
        match &self.options.replay {
            Some(file) => feed::play(record::read(file)?, sink).await,
            None => feed::watch(self.client.clone(), self.options.interval.0, sink).await,
        }
    }
}

async fn interactive(start: Start) -> Result<(), TuiError> {
    let (events, feed) = mpsc::channel(limits::WAITING_ITEMS_MAX);
    // A recording that cannot be read is reported before the terminal is taken over.
    if let Some(file) = &start.options.replay {
        record::read(file)?;
    }
    let (want, wanted) = watch::channel(None);
    let fetch = |order| statistics::fetch(start.live_client(), order);
    let polling = Box::pin(statistics::poll(fetch, start.options.interval.0, wanted, events.clone()));
    tokio::select! {
        fed = start.feed(events) => fed,
        driven = terminal::drive(start.model(), feed, &want, &*start.clock) => driven,
        () = polling => Ok(()),
    }
}

/// Draws the model as on a terminal of this width, with as many lines as it needs.
#[must_use]
pub fn frame(model: &Model, columns: u16) -> Buffer {
    let area = Rect::new(0, 0, columns, view::lines_wanted(model, columns));
    let mut buffer = Buffer::empty(area);
    view::draw(model, area, &mut buffer);
    buffer
}

async fn print_frame(start: Start, out: &mut (dyn Write + Send)) -> Result<(), TuiError> {
    let mut model = start.model();
    for record in start.now().await? {
        let at_ms = now_ms(&*start.clock);
        update::update(
            &mut model,
            match record {
                Record::ClusterSnapshot(cluster) => Event::Seen { at_ms, cluster },
                Record::ClusterLost(lost) => Event::Lost { at_ms, reason: lost.reason },
            },
        );
    }
    if start.options.replay.is_some() {
        update::update(&mut model, Event::Ended);
    }
    if let Some(order) = model.wanted_statistics() {
        update::update(&mut model, Box::pin(statistics::fetch(start.live_client(), order)).await);
    }
    if let Some(file) = &start.options.svg {
        // A picture has colours and Unicode, whatever the terminal here can show.
        model.palette = start.options.palette.unwrap_or_default();
        model.ascii = start.options.ascii;
        let name = model.cluster().map_or("", |cluster| cluster.cluster_id.as_str());
        let picture = view::svg::picture(&frame(&model, start.options.width), &format!("Dashboard for {name}"));
        return fs_err::write(file, picture).map_err(TuiError::File);
    }
    model.interactive = false;
    print(out, &view::plain::text(&frame(&model, start.options.width)))
}

async fn print_json(start: Start, out: &mut (dyn Write + Send)) -> Result<(), TuiError> {
    let records = start.now().await?;
    let newest = records.iter().rev().find(|record| matches!(record, Record::ClusterSnapshot(_)));
    newest.map_or(Ok(()), |record| print(out, &(record.line() + "\n")))
}

async fn print_all(start: Start, out: &mut (dyn Write + Send)) -> Result<(), TuiError> {
    let (events, mut feed) = mpsc::channel(limits::WAITING_ITEMS_MAX);
    let clock = start.clock.clone();
    let printing = async {
        while let Some(event) = feed.recv().await {
            let record = match event {
                Event::Seen { cluster, .. } => Record::ClusterSnapshot(cluster),
                Event::Lost { reason, .. } => Record::ClusterLost(record::Lost { taken_ms: clock.wall_ms(), reason }),
                Event::Ended => break,
                Event::Key(_) | Event::Resized | Event::Statistics(_) | Event::Tick { .. } => continue,
            };
            print(out, &(record.line() + "\n"))?;
        }
        Ok(())
    };
    tokio::select! {
        fed = start.feed(events) => fed,
        printed = printing => printed,
    }
}

fn print(out: &mut (dyn Write + Send), text: &str) -> Result<(), TuiError> {
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(TuiError::Output)
}
