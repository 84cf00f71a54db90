//! The sessions of visitors. Each is a document that expires, so any node can serve the next request.

use crate::endpoints::catalog::Catalog;
use crate::endpoints::source::is_missing;
use crate::limits::{SESSION_COOKIES_MAX, SESSION_IDLE_MS_MAX, SESSION_RENEWAL_MS_MIN, SESSION_SAVES_MAX};
use crate::services::Services;
use crate::session_seal::{Seal, Unsealed};
use phoenixmldb_proto::ErrorClass;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ContainerSettings, CreateContainerRequest, DeleteDocumentRequest, GetDocumentRequest, PutDocumentRequest,
    UpdateContainerRequest, WriteId,
};
use phoenixmldb_types::units::period_text;
use phoenixmldb_types::{Code, MediaType};
use phoenixmldb_xquery::web::{Request, SessionChange};
use sha2::{Digest, Sha256};
use std::sync::Arc;

pub(crate) const SESSIONS_CONTAINER: &str = "xquery-sessions";

/// The name that servlet containers use, on which scripts and proxies of ported applications may rely.
const COOKIE: &str = "JSESSIONID";

/// A session as a request has found it.
struct Saved {
    text: String,
    version: u64,
    idle_ms: u64,
}

/// The document of one session.
#[derive(Clone)]
struct Slot {
    /// Its services have all permissions: the role of an application has none on the sessions of other visitors.
    catalog: Arc<Catalog>,
    application: String,
    id: String,
    now_ms: u64,
}

pub(crate) struct Session {
    slot: Slot,
    saved: Option<Saved>,
}

fn new_id() -> String {
    hex::encode(rand::random::<[u8; 24]>())
}

/// Creates the container of sessions, or completes an interrupted attempt to.
pub(crate) async fn prepare_container(services: &Services) -> Result<(), Problem> {
    let name = SESSIONS_CONTAINER.to_owned();
    let create = CreateContainerRequest { name: name.clone(), if_not_exists: true, ..Default::default() };
    // A new container can have only the sessions of concurrent requests. An older one may hold a user's documents.
    let confirm = services.create_container(create).await?.into_inner().created;
    let settings = Some(ContainerSettings { expire_after_ms: Some(SESSION_IDLE_MS_MAX), ..Default::default() });
    let request = UpdateContainerRequest { name, settings, confirm, ..Default::default() };
    match services.update_container(request).await.map_err(Problem::from) {
        Err(problem) if problem.error.class() == Some(ErrorClass::ConfirmationRequired) => {
            let period = period_text(SESSION_IDLE_MS_MAX);
            Err(problem.help(format!(
                "sessions are stored in this container; rename it, or confirm: phoenixmldb-cluster container set \
                 {SESSIONS_CONTAINER} --expire-after {period} --yes"
            )))
        }
        updated => updated.map(drop),
    }
}

/// The value of `Set-Cookie` for a session.
pub(crate) fn cookie(id: &str, request: &Request) -> String {
    let path = request.base_path.trim_matches('/');
    let secure = if request.origin.starts_with("https:") { "; Secure" } else { "" };
    format!("{COOKIE}={id}; Path=/{path}; SameSite=Lax; HttpOnly{secure}")
}

impl Slot {
    fn services(&self) -> &Services {
        &self.catalog.services
    }

    /// The name is a hash, so that neither a listing nor a backup reveals a cookie.
    fn document(&self) -> String {
        format!("{}/{}", self.application, hex::encode(Sha256::digest(&self.id)))
    }

    fn seal(&self) -> Seal {
        Seal::new(&self.catalog.access().transaction_key.0, &self.document(), &self.id)
    }

    async fn read(&self) -> Result<Option<Saved>, Problem> {
        let request = GetDocumentRequest {
            container: SESSIONS_CONTAINER.to_owned(),
            name: self.document(),
            ..Default::default()
        };
        let found = match self.services().get_document(request).await.map_err(Problem::from) {
            Err(problem) if is_missing(&problem) => return Ok(None),
            found => found?.into_inner(),
        };
        let info = found.document.unwrap_or_default();
        let saved = self.seal().open(&found.content).map(|Unsealed { text, written_ms }| Saved {
            text,
            version: info.version,
            idle_ms: self.now_ms.saturating_sub(written_ms),
        });
        Ok(saved.filter(|saved| saved.idle_ms <= SESSION_IDLE_MS_MAX))
    }

    /// A binary document costs no parsing and no columns.
    async fn write(&self, text: &str, if_version: Option<u64>) -> Result<(), Problem> {
        let request = PutDocumentRequest {
            container: SESSIONS_CONTAINER.to_owned(),
            name: self.document(),
            content: self.seal().close(text, self.now_ms, rand::random()).into(),
            media_type: MediaType::UNKNOWN.to_owned(),
            if_version,
            ..Default::default()
        };
        Ok(self.services().put_document(request).await.map(drop)?)
    }

    /// Applies a change to the current attributes. No request revives a session that another has closed.
    async fn merge(&self, change: &SessionChange) -> Result<(), Problem> {
        let mut attempts = 0;
        // The session is read again, because a change that repeats what the request has found may still undo another.
        while let Some(current) = self.read().await? {
            let Some(text) = change.applied_to(&current.text) else { break };
            if text == current.text && current.idle_ms < SESSION_RENEWAL_MS_MIN {
                break;
            }
            attempts += 1;
            match self.write(&text, Some(current.version)).await {
                Err(problem) if is_missing(&problem) => break,
                Err(problem) if problem.error.code == Code::VersionConflict && attempts < SESSION_SAVES_MAX => {}
                written => return written,
            }
        }
        Ok(())
    }

    async fn create(&self, text: &str) -> Result<(), Problem> {
        match self.write(text, None).await {
            Err(problem) if is_missing(&problem) => prepare_container(self.services()).await?,
            written => return written,
        }
        self.write(text, None).await
    }

    async fn delete(&self) -> Result<(), Problem> {
        let container = SESSIONS_CONTAINER.to_owned();
        let delete = DeleteDocumentRequest { container, name: self.document(), if_exists: true, ..Default::default() };
        Ok(self.services().delete_document(delete).await.map(drop)?)
    }

    /// Where the identifier of the session is kept that an update with this write id has begun. No cookie names it.
    fn of_write(&self, write_id: &WriteId) -> Self {
        let id = format!("{}.{}", hex::encode(&write_id.session), write_id.sequence);
        Self { application: format!("{}/retries", self.application), id, ..self.clone() }
    }
}

impl Session {
    /// Finds the session of a request, and adds it to the request. `begun` identifies one that an earlier run for the same
    /// request has begun.
    pub(crate) async fn open(
        catalog: &Arc<Catalog>,
        application: &str,
        begun: Option<&str>,
        request: &mut Request,
        now_ms: u64,
    ) -> Result<Self, Problem> {
        let slot = |id: String| Slot { catalog: catalog.clone(), application: application.to_owned(), id, now_ms };
        // Adopting an unknown identifier would let somebody else choose it.
        let mut session = Self { slot: slot(new_id()), saved: None };
        // Cookies of parent domains and of other applications can have the same name.
        let sent = request.cookies.iter().filter(|(name, id)| name == COOKIE && !id.is_empty());
        let sent = sent.map(|(_, id)| id.clone()).take(SESSION_COOKIES_MAX);
        for slot in Vec::from_iter(begun.map(str::to_owned).into_iter().chain(sent).map(slot)) {
            if let Some(saved) = slot.read().await? {
                session = Self { slot, saved: Some(saved) };
                break;
            }
        }
        request.session_id.clone_from(&session.slot.id);
        request.next_session_id = new_id();
        request.session = session.saved.as_ref().map(|saved| saved.text.clone());
        Ok(session)
    }

    /// The session that the first attempt of a repeated update has begun.
    pub(crate) async fn begun_by(&self, write_id: &WriteId) -> Result<Option<String>, Problem> {
        Ok(self.slot.of_write(write_id).read().await?.map(|saved| saved.text))
    }

    /// Saves what a request has changed. Returns the identifier of the session that it has begun, if any, which a retry with
    /// the same `write_id` gets too.
    pub(crate) async fn save(
        self,
        change: SessionChange,
        request: &Request,
        write_id: Option<&WriteId>,
    ) -> Result<Option<String>, Problem> {
        let Self { mut slot, mut saved } = self;
        if change.is_closed {
            if saved.take().is_some() {
                slot.delete().await?;
            }
            slot.id.clone_from(&request.next_session_id);
        }
        match (saved, change.new_session()) {
            (Some(_), _) if change.has_attributes() => slot.merge(&change).await?,
            // The page does not depend on the renewal, and a node without a quorum can still serve it.
            (Some(saved), _) if saved.idle_ms >= SESSION_RENEWAL_MS_MIN => {
                tokio::spawn(async move { slot.write(&saved.text, Some(saved.version)).await });
            }
            (None, Some(text)) => {
                slot.create(&text).await?;
                if let Some(write_id) = write_id {
                    slot.of_write(write_id).create(&slot.id).await?;
                }
                return Ok(Some(slot.id));
            }
            _ => {}
        }
        Ok(None)
    }
}
