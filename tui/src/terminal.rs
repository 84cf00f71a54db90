//! The driver of the dashboard: passes keys, events and time to the model, and draws frames. It decides nothing.
//!
//! The terminal is restored on every exit: at the end, after an error, on a signal, and before a panic is reported. A
//! frame is drawn after a change, at most once in `REDRAW_MS_MIN`. On a quiet screen a key has its effect at once.

use crate::error::TuiError;
use crate::event::{Event, Key, Request};
use crate::feed::now_ms;
use crate::limits::REDRAW_MS_MIN;
use crate::model::{Feed, Model};
use crate::update::update;
use crate::view::view;
use crossterm::clipboard::CopyToClipboard;
use crossterm::event::{Event as Input, EventStream, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use futures::StreamExt;
use phoenixmldb_client::v1::QueryOrder;
use phoenixmldb_types::clock::Clock;
use ratatui::DefaultTerminal;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::Receiver;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

/// The terminal in raw mode, on its alternate screen.
pub struct Screen {
    terminal: DefaultTerminal,
}

impl Screen {
    /// Takes over the terminal, and installs a hook that restores it before a panic is reported.
    pub fn open() -> std::io::Result<Self> {
        Ok(Self { terminal: ratatui::try_init()? })
    }

    pub fn draw(&mut self, model: &Model) -> std::io::Result<()> {
        self.terminal.draw(|frame| view(model, frame)).map(|_| ())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // After a panic the hook has restored the terminal, and the report is on screen. Restoring it again would move
        // the cursor above the report.
        if !std::thread::panicking() {
            // An error means that the terminal is gone.
            drop(ratatui::try_restore());
        }
    }
}

/// Runs until the operator quits, or until a signal ends the program. `want` says which query statistics the screen needs.
///
/// Error: the terminal cannot be used.
pub async fn drive(
    mut model: Model,
    mut feed: Receiver<Event>,
    want: &watch::Sender<Option<QueryOrder>>,
    clock: &dyn Clock,
) -> Result<(), TuiError> {
    let redraw = Duration::from_millis(REDRAW_MS_MIN);
    let mut terminated = signal(SignalKind::terminate()).map_err(TuiError::Terminal)?;
    let mut hung_up = signal(SignalKind::hangup()).map_err(TuiError::Terminal)?;
    let mut screen = Screen::open().map_err(TuiError::Terminal)?;
    let mut input = EventStream::new();
    let mut pulse = tokio::time::interval(redraw);
    pulse.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut due = Some(Instant::now());
    let mut drawn = Instant::now();
    loop {
        let order = model.wanted_statistics();
        want.send_if_modified(|wanted| std::mem::replace(wanted, order) != order);
        let event = tokio::select! {
            read = input.next() => match read {
                Some(Ok(input)) => translate(&input),
                Some(Err(error)) => return Err(TuiError::Terminal(error)),
                None => return Ok(()),
            },
            Some(event) = feed.recv() => Some(event),
            _ = pulse.tick() => Some(Event::Tick { at_ms: now_ms(clock) }),
            _ = terminated.recv() => return Ok(()),
            _ = hung_up.recv() => return Ok(()),
            () = wait_until(due) => {
                screen.draw(&model).map_err(TuiError::Terminal)?;
                drawn = Instant::now();
                due = None;
                None
            }
        };
        let Some(event) = event else { continue };
        let before = ages(&model);
        let is_tick = matches!(event, Event::Tick { .. });
        match update(&mut model, event) {
            Some(Request::Quit) => return Ok(()),
            Some(Request::Copy(text)) => {
                crossterm::execute!(std::io::stdout(), CopyToClipboard::to_clipboard_from(text))
                    .map_err(TuiError::Terminal)?;
            }
            None => {}
        }
        // A tick alone changes only the ages on screen.
        if !is_tick || before != ages(&model) {
            due = due.or(Some(drawn + redraw));
        }
    }
}

async fn wait_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}

/// The ages on screen, in seconds: of the snapshot, and of the lost connection.
fn ages(model: &Model) -> (Option<u64>, Option<u64>) {
    let lost = match &model.feed {
        Feed::Lost { since_ms, .. } => Some(model.now_ms.saturating_sub(*since_ms) / 1000),
        Feed::Waiting | Feed::Live | Feed::Ended => None,
    };
    (model.stale_ms().map(|age| age / 1000), lost)
}

/// The event for an input of the terminal. `None`: it has no meaning here.
fn translate(input: &Input) -> Option<Event> {
    match input {
        Input::Resize(..) => Some(Event::Resized),
        Input::Key(KeyEvent { code, modifiers, kind, .. }) if *kind != KeyEventKind::Release => {
            let key = match code {
                KeyCode::Char('c') if modifiers.contains(KeyModifiers::CONTROL) => Key::Interrupt,
                KeyCode::Char(_) if modifiers.intersects(KeyModifiers::CONTROL | KeyModifiers::ALT) => return None,
                KeyCode::Char(c) => Key::Char(*c),
                KeyCode::Up => Key::Up,
                KeyCode::Down => Key::Down,
                KeyCode::Left => Key::Left,
                KeyCode::Right => Key::Right,
                KeyCode::Tab => Key::Tab,
                KeyCode::Enter => Key::Enter,
                KeyCode::Esc => Key::Esc,
                KeyCode::Backspace => Key::Backspace,
                _ => return None,
            };
            Some(Event::Key(key))
        }
        _ => None,
    }
}
