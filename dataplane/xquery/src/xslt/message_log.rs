//! The messages and warnings of a transformation, and of those that it starts, for a caller that asks for them.

use crate::limits::{ERROR_MESSAGES_MAX, LOGGED_CHARACTERS_MAX, LOGGED_MESSAGES_MAX};
use phoenixmldb_xdm::error::Error;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Default)]
struct Messages {
    texts: Vec<String>,
    omitted: u64,
}

/// Clones share their messages.
#[derive(Clone, Default)]
pub(super) struct MessageLog(Arc<Mutex<Messages>>);

impl MessageLog {
    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }

    /// Returns the number of bytes that were kept.
    pub(super) fn push(&self, text: &str) -> u64 {
        let mut messages = self.messages();
        if messages.texts.len() == LOGGED_MESSAGES_MAX {
            messages.omitted += 1;
            return 0;
        }
        let text = match text.char_indices().nth(LOGGED_CHARACTERS_MAX) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text.to_owned(),
        };
        let bytes = text.len() as u64;
        messages.texts.push(text);
        bytes
    }

    pub(super) fn take(&self) -> Vec<String> {
        let Messages { mut texts, omitted } = std::mem::take(&mut *self.messages());
        texts.extend((omitted > 0).then(|| format!("further messages omitted: {omitted}")));
        texts
    }

    /// Stylesheets commonly describe a problem in several messages, and terminate with the last.
    pub(super) fn append_to(&self, error: &mut Error) {
        let mut texts = self.take();
        texts.pop_if(|last| *last == error.message);
        if !texts.is_empty() {
            let last = texts[texts.len().saturating_sub(ERROR_MESSAGES_MAX)..].join("; ");
            error.message = format!("{} (earlier messages: {last})", error.message);
        }
    }
}
