//! Makes the copies of an XML Schema that validate documents.
//!
//! The library's schema interns the names of the documents that it validates, and so serves one thread at a time. Its automata
//! borrow it, and so cannot move to another thread. A copy that a thread gives up waits, without its automata, for the next one.

use super::compile::Documents;
use super::complexity;
use super::modules::Modules;
use super::run::Run;
use super::run::Terms;
use crate::error::SchemaError;
use crate::guard::compiling;
use crate::limits::{INTERNED_BYTES_MAX, SPARE_SCHEMAS_MAX, THREAD_SCHEMAS_BYTES_MAX};
use parking_lot::Mutex;
use xsd_schema::SchemaSet;
use xsd_schema::validation::{SchemaValidator, ValidationFlags};

self_cell::self_cell!(
    pub(super) struct Prepared {
        owner: SchemaSet,
        #[covariant]
        dependent: SchemaValidator,
    }
);

impl Prepared {
    pub(super) fn start(&self, terms: Terms) -> Run<'_> {
        Run::new(self.borrow_owner(), self.borrow_dependent(), terms)
    }
}

/// The memory that the copies of large schemas may take on this node.
pub(super) fn copies_bytes_max() -> usize {
    phoenixmldb_memory::request_bytes_max().min(THREAD_SCHEMAS_BYTES_MAX as u64) as usize
}

pub(super) struct Original {
    pub(super) documents: Documents,
    spares: Mutex<Vec<SchemaSet>>,
    /// Estimated memory of one copy.
    pub(super) bytes: usize,
    /// Memory of the schema's own names.
    names_bytes: usize,
}

impl Original {
    pub(super) fn compile(modules: &Modules) -> Result<Self, SchemaError> {
        let bytes = complexity::check(modules)?;
        let (documents, set) = Documents::checked(modules)?;
        Ok(Self { documents, bytes, names_bytes: set.name_table.heap_bytes(), spares: Mutex::new(vec![set]) })
    }

    pub(super) fn copy(&self) -> Result<Prepared, SchemaError> {
        let spare = self.spares.lock().pop();
        compiling(self.documents.uri(), || {
            let set = spare.map_or_else(|| self.documents.compile(), Ok)?;
            let copy = Prepared::new(set, |set| SchemaValidator::new(set, ValidationFlags::empty()));
            if let Some((key, reason)) = copy.borrow_dependent().content_model_failures().into_iter().min() {
                let set = copy.borrow_owner();
                let at = set.locate(set.arenas.complex_types[key].source.as_ref());
                return Err(self.documents.error(at.as_ref(), SchemaError::LIMIT, reason));
            }
            Ok(copy)
        })
    }

    /// The memory that the names of documents have added to a copy.
    pub(super) fn interned_bytes(&self, copy: &Prepared) -> usize {
        // A full table doubles.
        copy.borrow_owner().name_table.heap_bytes().saturating_sub(2 * self.names_bytes)
    }

    pub(super) fn take_back(&self, copy: Prepared) {
        if self.interned_bytes(&copy) <= INTERNED_BYTES_MAX {
            let set = copy.into_owner();
            let mut spares = self.spares.lock();
            if spares.len() < SPARE_SCHEMAS_MAX {
                spares.push(set);
            }
        }
    }
}
