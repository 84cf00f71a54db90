//! Compiles a module without running it, for clients that store modules and endpoints.

use crate::compile::compiled::with_line_ends;
use crate::coordinator::QueryCoordinator;
use crate::request::QueryRequest;
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_coordinator::limits::QUERY_BYTES_MAX;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_types::boxed;
use phoenixmldb_xquery::interface::Interface;
use std::time::Duration;
use tokio::time::Instant;

impl QueryCoordinator {
    /// Describes a main or library module. Errors: its static errors, and those of the stored modules that it imports.
    #[boxed]
    pub async fn compile_module(&self, text: String, limit: Duration) -> Result<Interface, CoordinatorError> {
        if text.len() > QUERY_BYTES_MAX {
            return Err(CoordinatorError::TooLarge { what: "the module", bytes: text.len(), max: QUERY_BYTES_MAX });
        }
        let slot = self.admit(&text, limit).await?;
        let request = with_line_ends(QueryRequest { text, ..QueryRequest::default() });
        let modules = self.modules(&request, Instant::now() + limit);
        run_engine(move || {
            let _slot = slot;
            Interface::of(&request.text, &modules).map_err(|error| modules.explain(engine_error(&error, &request.text)))
        })
        .await?
    }
}
