//! Changes to the stored code, for the HTTP API and for `ApplicationService`.

mod approver;
mod change;
mod containers;
pub(crate) mod deploy;
pub(crate) mod folder;
mod obstacles;
mod schemas;
pub(crate) mod service;
pub(crate) mod single;

use crate::endpoints::catalog::Catalog;
use crate::endpoints::source::{self, SourceId};
use crate::endpoints::table::Table;
use crate::services::Services;
use phoenixmldb_access::{Caller, Permissions};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{CreateContainerRequest, ListDocumentsRequest};
use phoenixmldb_types::xquery_module::ENDPOINTS_CONTAINER;
use phoenixmldb_types::{Access, Code};
use std::sync::Arc;

/// A caller who reads or changes the stored code.
pub(crate) struct Author {
    /// With the caller's credentials.
    pub(crate) services: Services,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) access: Arc<Access>,
    caller: Arc<Caller>,
}

impl Author {
    pub(crate) async fn new(services: &Services, catalog: &Arc<Catalog>) -> Result<Self, Problem> {
        let identity = services.authenticate().await?;
        let access = catalog.access();
        let user = Some(identity.user).filter(|user| !user.is_empty());
        let token = phoenixmldb_access::Token {
            name: identity.name,
            groups: identity.groups.into_iter().collect(),
            ends_ms: None,
        };
        let caller =
            if identity.open { Caller::unrestricted() } else { Arc::new(Caller::with_token(&access, user, token)) };
        Ok(Self { services: services.clone(), catalog: catalog.clone(), access, caller })
    }

    /// The catalog ignores permissions, so they are checked before anything in it is shown or named in an error.
    fn require(&self, container: &str, needed: Permissions) -> Result<(), Problem> {
        self.caller.check_container_right(container, needed).map_err(|denied| {
            Problem::new(Code::PermissionDenied, denied.to_string()).help(denied.help()).with("needs", denied.grant())
        })
    }

    /// The table, if the caller may list the endpoints. To a caller without any grant on them, there are none.
    pub(crate) async fn visible_table(&self) -> Result<Arc<Table>, Problem> {
        let request = ListDocumentsRequest { container: ENDPOINTS_CONTAINER.to_owned(), ..Default::default() };
        if self.caller.rights.on(ENDPOINTS_CONTAINER).is_empty() {
            return Ok(Arc::default());
        }
        // For its refusal, and for the audit log.
        source::list_page(&self.services, request).await?;
        self.require(ENDPOINTS_CONTAINER, Permissions::of(&[phoenixmldb_access::Permission::Get]))?;
        self.catalog.current().await
    }

    /// The source of the endpoint of this name. That of a function is its module.
    pub(crate) async fn source_of_endpoint(&self, name: &str) -> Result<SourceId, Problem> {
        let Err(invalid) = SourceId::endpoint(name) else { return SourceId::endpoint(name) };
        let table = self.visible_table().await?;
        match table.endpoints.iter().find(|endpoint| endpoint.name == name) {
            Some(endpoint) => Ok(endpoint.source.clone()),
            None if name.contains('.') => Err(SourceId::Endpoint(name.to_owned()).not_found()),
            None => Err(invalid),
        }
    }

    async fn create_container(&self, name: &str) -> Result<(), Problem> {
        let create = CreateContainerRequest { name: name.to_owned(), if_not_exists: true, ..Default::default() };
        self.services.create_container(create).await?;
        Ok(())
    }

    /// Runs a write, and repeats it after creating its container. Only the first write needs the permission for that.
    async fn creating<T, F: Future<Output = Result<T, Problem>>>(
        &self,
        container: &str,
        write: impl Fn() -> F,
    ) -> Result<T, Problem> {
        match write().await {
            Err(problem) if problem.error.code == Code::ContainerNotFound => {
                self.create_container(container).await?;
                write().await
            }
            written => written,
        }
    }
}
