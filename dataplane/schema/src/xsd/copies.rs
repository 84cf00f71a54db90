//! Lets any thread validate with an XML Schema.
//!
//! The library's schema interns the names of the documents that it validates, and so serves one thread at a time. Its automata
//! borrow it, and so cannot move to another thread. Each thread therefore keeps its own copies of the schemas that it has used
//! last. A copy that a thread gives up waits, without its automata, for the next thread.

use super::compile::Documents;
use super::complexity;
use super::modules::Modules;
use super::run::Run;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::guard::compiling;
use crate::limits::{INTERNED_BYTES_MAX, SPARE_SCHEMAS_MAX, THREAD_SCHEMAS_BYTES_MAX, THREAD_SCHEMAS_MAX};
use parking_lot::Mutex;
use phoenixmldb_xdm::events::Discard;
use phoenixmldb_xdm::{EventSink, QueryBudget};
use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use xsd_schema::SchemaSet;
use xsd_schema::validation::{SchemaValidator, ValidationFlags};

self_cell::self_cell!(
    struct Prepared {
        owner: SchemaSet,
        #[covariant]
        dependent: SchemaValidator,
    }
);

fn prepare(set: SchemaSet) -> Prepared {
    Prepared::new(set, |set| SchemaValidator::new(set, ValidationFlags::empty()))
}

thread_local! {
    /// The most recently used is last.
    static COPIES: RefCell<Vec<ThreadCopy>> = const { RefCell::new(Vec::new()) };
}

/// The memory of all [`ThreadCopy`] values.
static COPIES_BYTES: AtomicUsize = AtomicUsize::new(0);

struct ThreadCopy {
    prepared: Option<Prepared>,
    spares: Weak<Mutex<Vec<SchemaSet>>>,
    bytes: usize,
}

impl Drop for ThreadCopy {
    fn drop(&mut self) {
        COPIES_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
        if let Some((prepared, spares)) = self.prepared.take().zip(self.spares.upgrade()) {
            let set = prepared.into_owner();
            let mut spares = spares.lock();
            if spares.len() < SPARE_SCHEMAS_MAX {
                spares.push(set);
            }
        }
    }
}

pub(crate) struct XmlSchema {
    documents: Documents,
    spares: Arc<Mutex<Vec<SchemaSet>>>,
    /// Held while a copy is made. That cannot be interrupted, so a crowd must not make many at once.
    copying: Mutex<()>,
    /// Estimated memory of one copy.
    bytes: usize,
    /// Memory of the schema's own names.
    names_bytes: usize,
}

impl XmlSchema {
    pub(crate) fn compile(modules: &Modules) -> Result<Self, SchemaError> {
        let bytes = complexity::check(modules)?;
        let documents = Documents::new(modules);
        let prepared = prepare(documents.compile()?);
        let set = prepared.borrow_owner();
        if let Some((key, reason)) = prepared.borrow_dependent().content_model_failures().into_iter().min() {
            let at = set.locate(set.arenas.complex_types[key].source.as_ref());
            return Err(documents.error(at.as_ref(), SchemaError::LIMIT, reason));
        }
        let names_bytes = set.name_table.heap_bytes();
        let spares = Arc::new(Mutex::new(vec![prepared.into_owner()]));
        Ok(Self { documents, spares, copying: Mutex::default(), bytes, names_bytes })
    }

    /// Validates the events that `send` produces.
    pub(crate) fn validate<T>(
        &self,
        budget: Option<&QueryBudget>,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> T {
        let kept = self.take_kept();
        let turn = kept.is_none().then(|| self.copying.lock());
        // The request may have run out of time or memory while it waited.
        if let Some(Err(error)) = budget.filter(|_| turn.is_some()).map(QueryBudget::probe) {
            drop(turn);
            findings.abort(error);
            return send(&mut Discard);
        }
        let copy = kept.map_or_else(|| self.make_copy(), Ok);
        drop(turn);
        let mut copy = match copy {
            Ok(copy) => copy,
            Err(error) => {
                findings.reject(&error.code, &error);
                return send(&mut Discard);
            }
        };
        let prepared = copy.prepared.as_ref().expect("a copy in use has its schema");
        let mut run = Run::new(prepared.borrow_owner(), prepared.borrow_dependent(), budget, findings);
        let sent = send(&mut run);
        run.finish();
        for violation in &mut findings.violations {
            violation.reason = self.documents.with_original_patterns(&violation.reason);
        }
        // A full table doubles.
        if prepared.borrow_owner().name_table.heap_bytes() > 2 * self.names_bytes + INTERNED_BYTES_MAX {
            copy.prepared = None;
        } else {
            keep(copy);
        }
        sent
    }

    fn take_kept(&self) -> Option<ThreadCopy> {
        COPIES.with_borrow_mut(|copies| {
            copies.retain(|copy| copy.spares.strong_count() > 0);
            let at = copies.iter().position(|copy| copy.spares.as_ptr() == Arc::as_ptr(&self.spares))?;
            Some(copies.remove(at))
        })
    }

    fn make_copy(&self) -> Result<ThreadCopy, SchemaError> {
        let spare = self.spares.lock().pop();
        let prepared =
            compiling(self.documents.uri(), || spare.map_or_else(|| self.documents.compile(), Ok).map(prepare))?;
        COPIES_BYTES.fetch_add(self.bytes, Ordering::Relaxed);
        Ok(ThreadCopy { prepared: Some(prepared), spares: Arc::downgrade(&self.spares), bytes: self.bytes })
    }
}

fn keep(copy: ThreadCopy) {
    let bytes_max = phoenixmldb_memory::request_bytes_max().min(THREAD_SCHEMAS_BYTES_MAX as u64) as usize;
    COPIES.with_borrow_mut(|copies| {
        copies.push(copy);
        while copies.len() > THREAD_SCHEMAS_MAX
            || (!copies.is_empty() && COPIES_BYTES.load(Ordering::Relaxed) > bytes_max)
        {
            copies.remove(0);
        }
    });
}
