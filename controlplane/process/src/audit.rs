//! The audit log of a node, `audit.log` in its folder: who has changed something that others depend on, and who was refused.
//!
//! A thread of its own writes the lines, so that no request waits for the disk, except those of admins: they get their
//! answer when their line is on it.

use crate::limits::{AUDIT_FILE_BYTES_MAX, AUDIT_FILES_MAX, AUDIT_SYNC_MS_MAX, AUDIT_WAITING_MAX};
use phoenixmldb_access::audit::{End, Entry};
use phoenixmldb_types::clock::Clock;
use std::fs::{File, OpenOptions};
use std::io::{Error, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;
use tokio::sync::oneshot;

/// The newest file; older ones have a number behind their name.
const FILE: &str = "audit.log";

/// An entry, and who waits until it is on the disk.
struct Line {
    entry: Entry,
    written: Option<oneshot::Sender<()>>,
}

#[derive(Default)]
struct State {
    /// The last line could not be written.
    is_broken: AtomicBool,
    lost: AtomicU64,
}

/// The log. Cheap to clone. Its thread ends with the last clone.
#[derive(Clone)]
pub(crate) struct AuditLog {
    lines: SyncSender<Line>,
    state: Arc<State>,
}

impl AuditLog {
    /// The log in a node's folder. The file is opened with the first line, so an open cluster has none.
    pub(crate) fn new(folder: &Path, clock: Arc<dyn Clock>) -> Self {
        let (lines, receiver) = sync_channel(AUDIT_WAITING_MAX);
        let state = Arc::<State>::default();
        let writer = Writer { folder: folder.to_owned(), file: None, end: End::default() };
        let shared = state.clone();
        let begun = std::thread::Builder::new()
            .name("audit".to_owned())
            .spawn(move || writer.run(&receiver, &shared, clock.as_ref()));
        if let Err(error) = begun {
            tracing::error!(%error, "cannot start the audit log thread; administrative requests are rejected");
            state.is_broken.store(true, Ordering::Relaxed);
        }
        Self { lines, state }
    }

    /// Whether the last line could not be written.
    pub(crate) fn is_broken(&self) -> bool {
        self.state.is_broken.load(Ordering::Relaxed)
    }

    /// Lines that could not be written since the start.
    pub(crate) fn lost_total(&self) -> u64 {
        self.state.lost.load(Ordering::Relaxed)
    }

    fn send(&self, line: Line) {
        if self.lines.try_send(line).is_err() {
            self.state.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn add(&self, entry: Entry) {
        self.send(Line { entry, written: None });
    }

    /// Adds an entry, and waits until it is on the disk, but not for ever.
    pub(crate) async fn add_durably(&self, entry: Entry) {
        let (sender, written) = oneshot::channel();
        self.send(Line { entry, written: Some(sender) });
        drop(tokio::time::timeout(Duration::from_millis(2 * AUDIT_SYNC_MS_MAX), written).await);
    }
}

/// The file that is written, and where its log ends.
struct Writer {
    folder: PathBuf,
    /// With its length. `None`: it is not open.
    file: Option<(File, u64)>,
    end: End,
}

/// Opens the newest file, and finds where it ends. Cuts off a last line that a crash has left incomplete.
fn open(path: &Path) -> Result<(File, u64, Option<End>), Error> {
    let mut file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
    file.set_len(whole as u64)?;
    file.seek(SeekFrom::End(0))?;
    let last = String::from_utf8_lossy(&text[..whole]).lines().last().map(str::to_owned);
    Ok((file, whole as u64, last.and_then(|last| End::after(&last))))
}

impl Writer {
    fn path(&self, number: usize) -> PathBuf {
        self.folder.join(if number == 0 { FILE.to_owned() } else { format!("{FILE}.{number}") })
    }

    /// Makes room for a new file: each older one gets the next number, and the oldest is gone.
    fn rotate(&mut self) -> Result<(), Error> {
        self.file = None;
        for number in (0..AUDIT_FILES_MAX - 1).rev() {
            match fs_err::rename(self.path(number), self.path(number + 1)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn write(&mut self, entry: &Entry) -> Result<(), Error> {
        if self.file.as_ref().is_some_and(|(_, bytes)| *bytes >= AUDIT_FILE_BYTES_MAX) {
            self.rotate()?;
        }
        let (mut file, bytes) = match self.file.take() {
            Some(open) => open,
            None => {
                let (file, bytes, end) = open(&self.path(0))?;
                // The lines of a new file go on from those of the one before.
                self.end = end.unwrap_or_else(|| std::mem::take(&mut self.end));
                (file, bytes)
            }
        };
        let mut end = self.end.clone();
        let line = end.append(entry);
        // After an error a part of the line may be there. It is cut off when the file is opened again.
        file.write_all(line.as_bytes())?;
        (self.file, self.end) = (Some((file, bytes + line.len() as u64)), end);
        Ok(())
    }

    fn sync(&self) -> Result<(), Error> {
        self.file.as_ref().map_or(Ok(()), |(file, _)| file.sync_data())
    }

    /// Writes what comes, until nobody is left to send anything.
    fn run(mut self, lines: &Receiver<Line>, state: &State, clock: &dyn Clock) {
        let interval = Duration::from_millis(AUDIT_SYNC_MS_MAX);
        let (mut is_unsynced, mut synced_at) = (false, clock.monotonic());
        loop {
            let mut next = match lines.recv_timeout(interval) {
                Ok(line) => Some(line),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => break,
            };
            // Who waits for a line that cannot be written hears of it only once the log counts as broken.
            let (mut awaited, mut unwritten, mut failure) = (Vec::new(), Vec::new(), None);
            while let Some(Line { entry, written }) = next {
                match self.write(&entry) {
                    Ok(()) => {
                        is_unsynced = true;
                        awaited.extend(written);
                    }
                    Err(error) => {
                        state.lost.fetch_add(1, Ordering::Relaxed);
                        unwritten.extend(written);
                        failure = Some(error);
                    }
                }
                next = lines.try_recv().ok();
            }
            if is_unsynced && (!awaited.is_empty() || clock.monotonic().saturating_sub(synced_at) >= interval) {
                match self.sync() {
                    Ok(()) => {
                        (is_unsynced, synced_at) = (false, clock.monotonic());
                        for written in awaited {
                            // Fails if the caller has gone.
                            let _ = written.send(());
                        }
                    }
                    Err(error) => failure = Some(error),
                }
            }
            match failure {
                Some(error) if !state.is_broken.swap(true, Ordering::Relaxed) => {
                    tracing::error!(
                        %error,
                        "cannot write the audit log; administrative requests are rejected until it is writable"
                    );
                }
                Some(_) => {}
                None if is_unsynced || !state.is_broken.load(Ordering::Relaxed) => {}
                // Tries by itself, because nothing that would be logged is let in meanwhile.
                None => match self.write(&Entry { call: "the log is written again".to_owned(), ..Entry::default() }) {
                    Ok(()) => state.is_broken.store(false, Ordering::Relaxed),
                    Err(error) => tracing::debug!(%error, "the audit log still cannot be written"),
                },
            }
        }
        // The process ends, and there is nobody left to tell.
        drop(self.sync());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_access::audit::verify;
    use phoenixmldb_types::clock::SystemClock;

    fn entry(call: &str) -> Entry {
        Entry { call: call.to_owned(), ..Entry::default() }
    }

    #[tokio::test]
    async fn the_log_goes_on_after_a_crash_in_the_middle_of_a_line() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        for call in ["one", "two"] {
            let log = AuditLog::new(folder.path(), Arc::new(SystemClock));
            log.add_durably(entry(call)).await;
            let text = std::fs::read_to_string(&file).unwrap();
            std::fs::write(&file, text + "{\"number\":9,\"bef").unwrap();
        }
        let log = AuditLog::new(folder.path(), Arc::new(SystemClock));
        log.add_durably(entry("three")).await;
        let text = std::fs::read_to_string(&file).unwrap();
        assert_eq!(verify(&text).unwrap().0, 3, "{text}");
        assert!(!log.is_broken() && log.lost_total() == 0);
    }

    #[test]
    fn lines_of_a_new_file_go_on_from_those_of_the_old_one() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = Writer { folder: folder.path().to_owned(), file: None, end: End::default() };
        writer.write(&entry("one")).unwrap();
        writer.rotate().unwrap();
        writer.write(&entry("two")).unwrap();
        let read = |number| std::fs::read_to_string(writer.path(number)).unwrap();
        assert!(read(1).contains("one") && read(0).contains("two"));
        assert_eq!(verify(&(read(1) + &read(0))).unwrap().1.number, 2);
    }

    #[tokio::test]
    async fn a_log_that_cannot_be_written_says_so() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(FILE)).unwrap();
        let log = AuditLog::new(folder.path(), Arc::new(SystemClock));
        log.add_durably(entry("one")).await;
        assert!(log.is_broken() && log.lost_total() == 1);
    }
}
