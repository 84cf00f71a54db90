//! Lets queries that differ only in compared literals share one compiled form. [`phoenixmldb_xquery::literals`] has the rules.

use crate::compile::compiled::CompiledQuery;
use crate::coordinator::QueryCoordinator;
use crate::limits::CACHED_QUERY_BYTES_MAX;
use crate::request::QueryRequest;
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_protocol::error::{CoordinatorError, byte_offset};
use phoenixmldb_xquery::literals::{Literals, Substitution, Template};
use phoenixmldb_xquery::syntax::locate;
use std::sync::Arc;
use tokio::time::Instant;

/// Moves the place of an error from the compiled text to the one that the client has sent.
pub(crate) fn as_written(
    mut error: CoordinatorError,
    substitution: Option<&Substitution>,
    request: &QueryRequest,
) -> CoordinatorError {
    if let CoordinatorError::Query { place: Some(place), module: None, .. } = &mut error
        && let Some(substitution) = substitution
    {
        let offset = substitution.written_offset(byte_offset(&substitution.text, *place) as usize);
        let written = locate(&request.text, offset, None);
        *place = (written.line, written.column);
    }
    error
}

impl QueryCoordinator {
    /// Compiles a query. Literals that have varied among its runs become variables, which are added to the request.
    pub(crate) async fn compiled_with_parameters(
        &self,
        request: &mut QueryRequest,
        deadline: Instant,
    ) -> Result<(CompiledQuery, Option<Substitution>), CoordinatorError> {
        if let Some(mut substitution) = self.substitution(request).await {
            std::mem::swap(&mut request.text, &mut substitution.text);
            let compiled = self.compiled(request, &substitution.text, deadline).await;
            std::mem::swap(&mut request.text, &mut substitution.text);
            // Any error is reported for the text of the client.
            if let Ok(compiled) = compiled {
                request.variables.append(&mut substitution.variables);
                return Ok((compiled, Some(substitution)));
            }
        }
        Ok((self.compiled(request, &request.text, deadline).await?, None))
    }

    async fn substitution(&self, request: &QueryRequest) -> Option<Substitution> {
        // Profiles and hints quote the query, and the other requests are not cached or never change.
        let is_exempt = request.profile || request.hints || request.invocation.is_some();
        let is_cached = !request.skips_optimizer && request.collation.is_none();
        if is_exempt || !is_cached || request.text.len() > CACHED_QUERY_BYTES_MAX {
            return None;
        }
        let literals = Literals::of(&request.text)?;
        let Some(mut template) = self.query_templates().get(literals.outline()) else {
            self.query_templates().put(literals.outline(), &Arc::new(Template::first(&literals)));
            return None;
        };
        if template.may_learn_from(&literals) {
            let text = request.text.clone();
            template = Arc::new(run_engine(move || template.after(&Literals::of(&text)?)).await.ok()??);
            self.query_templates().put(literals.outline(), &template);
        }
        template.substitute(&literals)
    }
}
