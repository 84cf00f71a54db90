//! Serves the static files of applications.

use super::{Failure, Visit};
use crate::applications::folder::media_type_of;
use crate::endpoints::application::{INDEX_FILE, STATIC_CONTAINER, static_document};
use crate::endpoints::output::allow_compression;
use crate::endpoints::source::SourceId;
use crate::endpoints::table::{StaticFile, Table};
use crate::resources::{documents, with_header};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::DocumentExistsRequest;
use phoenixmldb_types::{Code, MediaType};
use std::sync::Arc;

/// The headers of a stored document that also describe the file. Its date does not: a file can return to older content.
const KEPT_HEADERS: [HeaderName; 4] =
    [header::ACCEPT_RANGES, header::CONTENT_LENGTH, header::CONTENT_RANGE, header::ETAG];

impl Visit {
    /// Fails if the application has been deployed or removed since the table was read.
    pub(super) async fn check_record(&mut self, table: &Table, application: &str) -> Result<(), Problem> {
        let id = SourceId::Application(application.to_owned());
        let request =
            DocumentExistsRequest { container: id.container().to_owned(), name: id.document(), ..Default::default() };
        let stored = self.context.catalog.services.document_exists(request).await?.into_inner().document;
        if stored.map(|info| info.version) == Some(table.sources[&id].version) {
            return Ok(());
        }
        Err(Problem::new(Code::VersionConflict, "the application has changed"))
    }

    async fn read_file(
        &mut self,
        table: &Table,
        found: &StaticFile,
        may_be_outdated: bool,
    ) -> Result<Response, Problem> {
        let StaticFile { application, file } = found;
        let reader = self.context.catalog.services.clone();
        if may_be_outdated {
            self.check_record(table, application).await?;
        }
        let is_directory = file.ends_with(INDEX_FILE) && self.target.path.last().is_none_or(|last| last != INDEX_FILE);
        if is_directory && !self.path.ends_with('/') {
            // Relative links in the page would miss their directory.
            let query = self.context.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            let redirect = StatusCode::TEMPORARY_REDIRECT.into_response();
            return Ok(with_header(redirect, header::LOCATION, &format!("{}/{query}", self.path)));
        }
        let document = static_document(application, &table.applications[application].files[file]);
        let mut context = self.context.with_services(reader).for_document(STATIC_CONTAINER, document);
        context.headers.remove(header::IF_MODIFIED_SINCE);
        let mut response = documents::read(context).await?;
        let kept =
            KEPT_HEADERS.into_iter().filter_map(|name| Some((name.clone(), response.headers().get(name)?.clone())));
        *response.headers_mut() = kept.collect::<HeaderMap>();
        let media_type = media_type_of(file).unwrap_or(MediaType::UNKNOWN);
        allow_compression(&mut response, media_type);
        let charset =
            if media_type.starts_with("text/") && !media_type.ends_with("xml") { "; charset=utf-8" } else { "" };
        let response = with_header(response, header::CONTENT_TYPE, &format!("{media_type}{charset}"));
        self.delivery.finish(response).await
    }

    pub(super) async fn serve_file<'a>(
        &mut self,
        table: &'a Table,
        file: &StaticFile,
        may_be_outdated: bool,
    ) -> Result<Response, Failure<'a>> {
        let audience = Arc::new(table.applications[&file.application].static_call(&file.application));
        let admitted = self.context.services.for_endpoint(&audience).authenticate().await;
        let served = match admitted {
            Ok(_) => self.read_file(table, file, may_be_outdated).await,
            Err(problem) => Err(problem),
        };
        served.map_err(|problem| Failure { audience: Some(audience), ..Failure::new(problem, None) })
    }
}
