//! Stores or deletes one module or endpoint.
//!
//! Unlike a deployment, such a change may break the endpoints that import a module: a script that replaces a module and
//! then its callers has no other way. The response names them.

use super::Author;
use super::approver::Approver;
use super::change::Change;
use crate::endpoints::catalog::{TABLE_AGE_MAX, compiling};
use crate::endpoints::source::{Source, SourceId};
use crate::endpoints::views;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{EndpointInfo, PutDocumentRequest, PutDocumentResponse};
use phoenixmldb_types::Code;

pub(crate) struct SingleChange {
    id: SourceId,
    change: Change,
    /// Why a module that is stored all the same does not compile.
    pub(crate) warning: Option<String>,
}

impl Author {
    async fn change(&self, id: SourceId, source: Option<Source>) -> Result<SingleChange, Problem> {
        let before = self.catalog.current().await?;
        let edits = [(id.clone(), source)].into();
        let change = compiling(move || Change::new(before, edits)).await?;
        Ok(SingleChange { id, change, warning: None })
    }

    /// Checks a new text. `allows_incomplete`: a fault is only a warning if storing other modules may remove it.
    pub(crate) async fn prepare_put(
        &self,
        id: SourceId,
        text: &str,
        allows_incomplete: bool,
    ) -> Result<SingleChange, Problem> {
        self.require(id.container(), Permissions::of(&[Permission::Put]))?;
        let mut single = self.change(id, Some(Source::new(text))).await?;
        let (access, caller) = (self.access.clone(), self.caller.clone());
        compiling(move || {
            if let Some(fault) = single.change.fault(&single.id) {
                let problem = if fault.source == single.id { fault.located_in("the text") } else { fault.to_problem() };
                if !allows_incomplete {
                    return Err(problem);
                }
                single.warning = Some(problem.error.message);
            }
            single.change.check_fits()?;
            single.change.approve(&access, &caller)?;
            Ok(single)
        })
        .await?
    }

    /// What deleting a source would break. The delete itself checks the permission.
    pub(crate) async fn prepare_delete(&self, id: SourceId) -> Result<Vec<EndpointInfo>, Problem> {
        if self.require(id.container(), Permissions::of(&[Permission::Delete])).is_err() {
            return Ok(Vec::new());
        }
        match self.change(id, None).await {
            Ok(single) => single.change.check_may_break(&self.access, &self.caller).map(|()| single.broken(self)),
            // Deleting is the way out of too much code.
            Err(problem) if matches!(problem.error.code, Code::TooLarge | Code::Refused) => Ok(Vec::new()),
            Err(problem) => Err(problem),
        }
    }
}

impl SingleChange {
    pub(crate) fn broken(&self, author: &Author) -> Vec<EndpointInfo> {
        self.change.broken().into_iter().map(|it| views::endpoint(&self.change.after, it, &author.access)).collect()
    }

    /// The endpoint of a main module.
    pub(crate) fn endpoint(&self, author: &Author, version: u64) -> EndpointInfo {
        let table = &self.change.after;
        let endpoint = table.endpoints.iter().find(|it| it.source == self.id && it.is_main_module());
        EndpointInfo { version, ..endpoint.map(|it| views::endpoint(table, it, &author.access)).unwrap_or_default() }
    }

    /// Stores the text with the conditions of `request`, and returns when it is in effect on every node.
    pub(crate) async fn put(
        &self,
        author: &Author,
        request: PutDocumentRequest,
    ) -> Result<PutDocumentResponse, Problem> {
        let container = self.id.container();
        let (name, content) = (self.id.document(), self.change.after.sources[&self.id].to_document(&self.id)?);
        let mut request = request;
        if matches!(self.id, SourceId::Module(_)) {
            let approver = Approver::new(&self.change.after, None, &author.access, &author.caller);
            if let Some(approvals) = approver.metadata(container, &name, content.as_bytes()) {
                request.metadata.get_or_insert_default().values.extend(approvals.values);
            }
        }
        let request = PutDocumentRequest { container: container.to_owned(), name, content: content.into(), ..request };
        let put = || async { Ok(author.services.put_document(request.clone()).await?.into_inner()) };
        let stored = author.creating(container, put).await?;
        if self.change.is_unnoticed() {
            tokio::time::sleep(TABLE_AGE_MAX).await;
        }
        Ok(stored)
    }
}
