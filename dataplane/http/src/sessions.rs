//! The sessions of visitors. Each is a document that expires, so any node can serve the next request.

use crate::endpoints::source::is_missing;
use crate::limits::{SESSION_IDLE_MS_MAX, SESSION_RENEWAL_MS_MIN, SESSION_SAVES_MAX};
use crate::services::Services;
use phoenixmldb_access::hexadecimal;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ContainerSettings, CreateContainerRequest, DeleteDocumentRequest, GetDocumentRequest, PutDocumentRequest,
    UpdateContainerRequest,
};
use phoenixmldb_types::{Code, MediaType};
use phoenixmldb_xquery::web::{Request, SessionChange};
use sha2::{Digest, Sha256};

pub(crate) const SESSIONS_CONTAINER: &str = "xquery-sessions";

/// The name that servlet containers use, on which scripts and proxies of ported applications may rely.
const COOKIE: &str = "JSESSIONID";

/// A session as a request has found it.
struct Saved {
    text: String,
    version: u64,
    idle_ms: u64,
}

pub(crate) struct Session {
    /// With all permissions: the role of an application has none on the sessions of other visitors.
    services: Services,
    application: String,
    id: String,
    saved: Option<Saved>,
    now_ms: u64,
}

fn new_id() -> String {
    hexadecimal(&rand::random::<[u8; 24]>())
}

/// Creates the container of sessions, or completes an interrupted attempt to.
pub(crate) async fn prepare_container(services: &Services) -> Result<(), Problem> {
    let name = SESSIONS_CONTAINER.to_owned();
    let create = CreateContainerRequest { name: name.clone(), if_not_exists: true, ..Default::default() };
    services.containers().create_container(create).await?;
    let settings = Some(ContainerSettings { expire_after_ms: Some(SESSION_IDLE_MS_MAX), ..Default::default() });
    services.containers().update_container(UpdateContainerRequest { name, settings, call_id: None }).await?;
    Ok(())
}

impl Session {
    /// Finds the session of a request, and adds it to the request.
    pub(crate) async fn open(
        services: &Services,
        application: &str,
        request: &mut Request,
        now_ms: u64,
    ) -> Result<Self, Problem> {
        let id = request.cookies.iter().find(|(name, _)| name == COOKIE).map(|(_, id)| id.clone()).unwrap_or_default();
        let mut session =
            Self { services: services.clone(), application: application.to_owned(), id, saved: None, now_ms };
        if !session.id.is_empty() {
            session.saved = session.read().await?;
        }
        // Adopting an unknown identifier would let somebody else choose it.
        if session.saved.is_none() {
            session.id = new_id();
        }
        request.session_id.clone_from(&session.id);
        request.session = session.saved.as_ref().map(|saved| saved.text.clone());
        Ok(session)
    }

    /// The name is a hash, so that neither a listing nor a backup reveals a cookie.
    fn document(&self) -> String {
        format!("{}/{}", self.application, hexadecimal(&Sha256::digest(&self.id)))
    }

    async fn read(&self) -> Result<Option<Saved>, Problem> {
        let request = GetDocumentRequest {
            container: SESSIONS_CONTAINER.to_owned(),
            name: self.document(),
            ..Default::default()
        };
        let found = match self.services.documents().get_document(request).await.map_err(Problem::from) {
            Err(problem) if is_missing(&problem) => return Ok(None),
            found => found?.into_inner(),
        };
        let info = found.document.unwrap_or_default();
        let text = String::from_utf8_lossy(&found.content).into_owned();
        let saved = Saved { text, version: info.version, idle_ms: self.now_ms.saturating_sub(info.modified_ms) };
        Ok(Some(saved).filter(|saved| saved.idle_ms <= SESSION_IDLE_MS_MAX))
    }

    /// A binary document costs no parsing and no columns.
    async fn write(&self, text: &str, if_version: Option<u64>) -> Result<(), Problem> {
        let request = PutDocumentRequest {
            container: SESSIONS_CONTAINER.to_owned(),
            name: self.document(),
            content: text.to_owned().into(),
            media_type: MediaType::UNKNOWN.to_owned(),
            if_version,
            ..Default::default()
        };
        Ok(self.services.documents().put_document(request).await.map(drop)?)
    }

    /// Of concurrent requests the last one wins, but none revives a session that another has closed.
    async fn replace(&self, text: &str, mut version: u64) -> Result<(), Problem> {
        for _ in 1..SESSION_SAVES_MAX {
            match self.write(text, Some(version)).await {
                Err(problem) if problem.error.code == Code::VersionConflict || is_missing(&problem) => {}
                written => return written,
            }
            let Some(current) = self.read().await? else { return Ok(()) };
            version = current.version;
        }
        self.write(text, Some(version)).await
    }

    async fn create(&self, text: &str) -> Result<(), Problem> {
        match self.write(text, None).await {
            Err(problem) if is_missing(&problem) => prepare_container(&self.services).await?,
            written => return written,
        }
        self.write(text, None).await
    }

    /// Saves what a request has changed. Returns the value for `Set-Cookie` if a session has begun.
    pub(crate) async fn save(mut self, change: SessionChange, request: &Request) -> Result<Option<String>, Problem> {
        if change.is_closed && self.saved.take().is_some() {
            let container = SESSIONS_CONTAINER.to_owned();
            let delete =
                DeleteDocumentRequest { container, name: self.document(), if_exists: true, ..Default::default() };
            self.services.documents().delete_document(delete).await?;
            self.id = new_id();
        }
        match (self.saved.take(), change.text) {
            (Some(saved), Some(text)) if text != saved.text => self.replace(&text, saved.version).await?,
            // The page does not depend on the renewal, and a node without a quorum can still serve it.
            (Some(saved), _) if saved.idle_ms >= SESSION_RENEWAL_MS_MIN => {
                tokio::spawn(async move { self.write(&saved.text, Some(saved.version)).await });
            }
            (None, Some(text)) => {
                self.create(&text).await?;
                let path = request.base_path.trim_matches('/');
                let secure = if request.origin.starts_with("https:") { "; Secure" } else { "" };
                return Ok(Some(format!("{COOKIE}={}; Path=/{path}; SameSite=Lax; HttpOnly{secure}", self.id)));
            }
            _ => {}
        }
        Ok(None)
    }
}
