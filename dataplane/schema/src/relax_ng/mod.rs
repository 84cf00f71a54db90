//! RELAX NG, validated as a stream with derivatives.
//!
//! ```text
//!  tokens ─► compact ─► XML syntax ─► syntax (inclusions, names, datatypes) ─► simplify ─► restrictions ─► run
//!                                                                              └─ table ◄─ derivatives ◄─┘
//! ```
//!
//! Section numbers are those of the OASIS specification.

mod compact;
mod datatypes;
mod derivatives;
mod grammar;
mod markup;
mod names;
mod restrictions;
mod run;
mod simplify;
mod syntax;
mod table;
mod tokens;

use crate::checks::IgnoredIds;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::limits::{SPARE_GRAMMARS_BYTES_MAX, SPARE_SCHEMAS_MAX};
use crate::sources::Sources;
use grammar::Grammar;
use parking_lot::Mutex;
use phoenixmldb_xdm::{EventSink, QueryBudget};
use run::Run;
use std::sync::atomic::{AtomicUsize, Ordering};
use table::Table;

pub(crate) use syntax::Syntax;

pub(crate) const NAMESPACE: &str = "http://relaxng.org/ns/structure/1.0";

pub(crate) fn has_compact_name(uri: &str) -> bool {
    uri.rsplit_once('.').is_some_and(|(_, extension)| extension.eq_ignore_ascii_case("rnc"))
}

/// Whether the main document of a schema for XML is in RELAX NG.
pub(crate) fn is_used_by(uri: &str, sources: &mut Sources<'_>) -> Result<bool, SchemaError> {
    Ok(has_compact_name(uri) || sources.xml(uri)?.name().uri == NAMESPACE)
}

/// The memory of all [`Spare`] values.
static SPARES_BYTES: AtomicUsize = AtomicUsize::new(0);

/// A copy of a grammar's table, with the transitions that earlier documents have needed.
struct Spare {
    table: Table,
    bytes: usize,
}

impl Spare {
    /// `None` if the others leave no room for it.
    fn new(table: Table, grammar: &Grammar) -> Option<Self> {
        let spare = Self { bytes: grammar.table_bytes + table.bytes, table };
        (SPARES_BYTES.fetch_add(spare.bytes, Ordering::Relaxed) + spare.bytes <= SPARE_GRAMMARS_BYTES_MAX)
            .then_some(spare)
    }
}

impl Drop for Spare {
    fn drop(&mut self) {
        SPARES_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

pub(crate) struct RelaxNg {
    grammar: Grammar,
    spares: Mutex<Vec<Spare>>,
}

impl RelaxNg {
    pub(crate) fn compile(syntax: Syntax) -> Result<Self, SchemaError> {
        Ok(Self { grammar: Grammar::new(syntax)?, spares: Mutex::default() })
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.grammar.table_bytes
    }

    /// Validates the events that `send` produces.
    pub(crate) fn validate<T>(
        &self,
        budget: Option<&QueryBudget>,
        ignored: IgnoredIds,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> T {
        let spare = self.spares.lock().pop();
        let mut table = spare.map_or_else(|| self.grammar.table.clone(), |mut spare| std::mem::take(&mut spare.table));
        let mut run = Run::new(&self.grammar, &mut table, budget, ignored, findings);
        let sent = send(&mut run);
        run.finish();
        let mut spares = self.spares.lock();
        if spares.len() < SPARE_SCHEMAS_MAX && !table.is_exhausted() && !table.is_crowded() {
            spares.extend(Spare::new(table, &self.grammar));
        }
        sent
    }
}
