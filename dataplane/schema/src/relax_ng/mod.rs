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
mod ids;
mod markup;
mod names;
mod restrictions;
mod run;
mod simplify;
mod syntax;
mod table;
mod tokens;

use crate::error::SchemaError;
use crate::findings::Findings;
use crate::limits::SPARE_SCHEMAS_MAX;
use crate::sources::Sources;
use grammar::Grammar;
use parking_lot::Mutex;
use phoenixmldb_xdm::{EventSink, QueryBudget};
use run::Run;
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

pub(crate) struct RelaxNg {
    grammar: Grammar,
    /// Copies of the grammar's table, with the transitions that earlier documents have needed.
    spares: Mutex<Vec<Table>>,
}

impl RelaxNg {
    pub(crate) fn compile(syntax: Syntax) -> Result<Self, SchemaError> {
        Ok(Self { grammar: Grammar::new(syntax)?, spares: Mutex::default() })
    }

    /// Validates the events that `send` produces.
    pub(crate) fn validate<T>(
        &self,
        budget: Option<&QueryBudget>,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> T {
        let spare = self.spares.lock().pop();
        let mut table = spare.unwrap_or_else(|| self.grammar.table.clone());
        let mut run = Run::new(&self.grammar, &mut table, budget, findings);
        let sent = send(&mut run);
        run.finish();
        let mut spares = self.spares.lock();
        if spares.len() < SPARE_SCHEMAS_MAX && !table.is_exhausted() && !table.is_crowded() {
            spares.push(table);
        }
        sent
    }
}
