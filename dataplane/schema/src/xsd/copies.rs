//! Lets any thread validate with an XML Schema.
//!
//! Each thread keeps its own copies of the small schemas that it has used last, because handing every document to another thread
//! would soon cost more than compiling them. Large schemas have [threads of their own](super::pool).

use super::modules::Modules;
use super::original::{Original, Prepared, copies_bytes_max};
use super::pool::Pool;
use super::run::Terms;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::limits::{INTERNED_BYTES_MAX, SMALL_SCHEMA_BYTES_MAX, THREAD_SCHEMAS_MAX};
use phoenixmldb_xdm::EventSink;
use phoenixmldb_xdm::events::Discard;
use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

thread_local! {
    /// The most recently used is last.
    static COPIES: RefCell<Vec<ThreadCopy>> = const { RefCell::new(Vec::new()) };
}

/// The memory of all [`ThreadCopy`] values.
static COPIES_BYTES: AtomicUsize = AtomicUsize::new(0);

struct ThreadCopy {
    prepared: Option<Prepared>,
    original: Weak<Original>,
    bytes: usize,
}

impl Drop for ThreadCopy {
    fn drop(&mut self) {
        COPIES_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
        if let Some((prepared, original)) = self.prepared.take().zip(self.original.upgrade()) {
            original.take_back(prepared);
        }
    }
}

pub(crate) struct XmlSchema {
    original: Arc<Original>,
    /// `None` for a small schema.
    pool: Option<Arc<Pool>>,
}

impl XmlSchema {
    pub(crate) fn compile(modules: &Modules) -> Result<Self, SchemaError> {
        let original = Arc::new(Original::compile(modules)?);
        if original.bytes > SMALL_SCHEMA_BYTES_MAX {
            return Ok(Self { pool: Some(Pool::start(original.clone())?), original });
        }
        // Only the automata reveal some errors.
        original.take_back(original.copy()?);
        Ok(Self { original, pool: None })
    }

    /// Validates the events that `send` produces, and replaces `findings` with the result.
    pub(crate) fn validate<T>(
        &self,
        terms: Terms,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> T {
        let (sent, found) = match &self.pool {
            Some(pool) => pool.validate(terms, send),
            None => self.validate_here(terms, send),
        };
        match found {
            Ok(found) => *findings = found,
            Err(error) => findings.reject(&error.code, &error),
        }
        for violation in &mut findings.violations {
            violation.reason = self.original.documents.with_original_patterns(&violation.reason);
        }
        sent
    }

    fn validate_here<T>(
        &self,
        terms: Terms,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> (T, Result<Findings, SchemaError>) {
        let copy = match self.take_kept().map_or_else(|| self.make_copy(), Ok) {
            Ok(copy) => copy,
            Err(error) => return (send(&mut Discard), Err(error)),
        };
        let prepared = copy.prepared.as_ref().expect("a copy in use has its schema");
        let mut run = prepared.start(terms);
        let sent = send(&mut run);
        let findings = run.finish();
        if self.original.interned_bytes(prepared) <= INTERNED_BYTES_MAX {
            keep(copy);
        }
        (sent, Ok(findings))
    }

    fn take_kept(&self) -> Option<ThreadCopy> {
        COPIES.with_borrow_mut(|copies| {
            copies.retain(|copy| copy.original.strong_count() > 0);
            let at = copies.iter().position(|copy| copy.original.as_ptr() == Arc::as_ptr(&self.original))?;
            Some(copies.remove(at))
        })
    }

    fn make_copy(&self) -> Result<ThreadCopy, SchemaError> {
        let (prepared, bytes) = (self.original.copy()?, self.original.bytes);
        COPIES_BYTES.fetch_add(bytes, Ordering::Relaxed);
        Ok(ThreadCopy { prepared: Some(prepared), original: Arc::downgrade(&self.original), bytes })
    }
}

fn keep(copy: ThreadCopy) {
    let bytes_max = copies_bytes_max() / 4;
    COPIES.with_borrow_mut(|copies| {
        copies.push(copy);
        while copies.len() > THREAD_SCHEMAS_MAX
            || (!copies.is_empty() && COPIES_BYTES.load(Ordering::Relaxed) > bytes_max)
        {
            copies.remove(0);
        }
    });
}
