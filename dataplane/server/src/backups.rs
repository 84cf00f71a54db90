//! `BackupService`: this node writes and reads volumes with the code of `phoenixmldb-cluster backup` and `restore`.
//!
//! A task is a client within the node. Each of its calls passes the gate with the credentials of the caller, so it can do nothing
//! that the caller could not, and it stops when they are revoked. The node lends only its access to storage, within the limits of
//! [`Task::admit`].

use axum::Router;
use axum::http::{HeaderValue, header};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use phoenixmldb_backup::encryption::Identities;
use phoenixmldb_backup::job::{Activity, Cause, JobError, Observer, POLL, Tally};
use phoenixmldb_backup::limits::STALL_TIMEOUTS_MAX;
use phoenixmldb_backup::storage::Storage;
use phoenixmldb_backup::tasks::Context;
use phoenixmldb_backup::worker::{Destinations, Task, aborted};
use phoenixmldb_client::Client;
use phoenixmldb_memory::{Account, Shortage};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::backup_service_server::{BackupService, BackupServiceServer, SERVICE_NAME};
use phoenixmldb_proto::v1::{RunVolumeTaskRequest, RunVolumeTaskResponse};
use phoenixmldb_runtime::threads::{Runtime, as_background, checkpoint, spawn_dedicated};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_MAX;
use phoenixmldb_types::{Code, Connection, HashRange};
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::body::Body;
use tonic::{Request, Response, Status};
use tower::ServiceExt;

/// Responses that a caller has not read yet, in messages. Progress beyond that is dropped.
const RESPONSES_MAX: usize = 4;

/// Shortest time for which a task retries a request, in milliseconds: that of a caller who names none.
const PATIENCE_MS_MIN: u64 = 1_000;

/// Time between two reports of progress, in milliseconds: several fit into the shortest patience.
const PROGRESS_INTERVAL_MS: u64 = PATIENCE_MS_MIN / 4;

/// A request to a bucket ends by its timeout, not by a signal.
static NEVER_INTERRUPTED: AtomicBool = AtomicBool::new(false);

#[derive(Clone)]
pub(crate) struct BackupConfig {
    pub(crate) destinations: Destinations,
    /// For temporary files, which have no name.
    pub(crate) scratch_folder: PathBuf,
    pub(crate) tasks_max: usize,
}

struct BackupRpc {
    config: BackupConfig,
    calls: Router,
    slots: Mutex<Vec<Weak<Slot>>>,
}

/// Held by the thread of a task. A thread that hangs in its storage cannot be ended, so it keeps its slot after the caller has left.
struct Slot {
    activity: Activity,
    patience: Duration,
}

impl BackupRpc {
    /// Error: all slots are taken. Waiting for one is pointless if all their tasks hang.
    fn take_slot(&self, slot: Slot) -> Result<Arc<Slot>, PublicError> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|slot| slot.strong_count() > 0);
        if slots.len() < self.config.tasks_max {
            let slot = Arc::new(slot);
            slots.push(Arc::downgrade(&slot));
            return Ok(slot);
        }
        let hangs = |other: Arc<Slot>| other.activity.advanced_at().elapsed() > other.patience * STALL_TIMEOUTS_MAX;
        if slots.iter().all(|other| other.upgrade().is_some_and(hangs)) {
            let error = PublicError::new(Code::Refused, "its earlier volumes make no progress");
            return Err(error.help("check its access to the backup destinations"));
        }
        Err(overloaded("it is busy with other volumes"))
    }
}

fn overloaded(why: &str) -> PublicError {
    PublicError::new(Code::Overloaded, why).help("retry shortly, or use another node")
}

/// `calls` serves the requests of the tasks, behind the gate.
pub(crate) fn service(config: BackupConfig, calls: Router) -> Router {
    let service = BackupServiceServer::new(BackupRpc { config, calls, slots: Mutex::default() });
    Router::new().route_service(&format!("/{SERVICE_NAME}/{{*method}}"), service)
}

/// What the calls of a task inherit.
struct Caller {
    calls: Router,
    authorization: Option<HeaderValue>,
    connection: Option<Connection>,
    range: Option<HashRange>,
    activity: Activity,
}

impl Caller {
    fn client(self, patience: Duration) -> Client {
        let call = move |mut request: axum::http::Request<Body>| {
            request.headers_mut().extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
            let extensions = request.extensions_mut();
            self.connection.clone().map(|connection| extensions.insert(connection));
            self.range.map(|range| extensions.insert(range));
            // A task of its own, like any request, which ends when the client gives up.
            let mut running = JoinSet::new();
            running.spawn(Account::default().scope(self.calls.clone().oneshot(request)));
            let activity = self.activity.clone();
            async move {
                let ended = running.join_next().await;
                // A failed call counts too, because the task gives up by itself when its patience ends.
                activity.advance();
                match ended {
                    Some(Ok(Ok(response))) => response.map(Body::new),
                    Some(Err(_)) | None => Status::internal("the call failed; see the log of the node").into_http(),
                }
            }
            .boxed()
        };
        Client::local(Arc::new(call), patience)
    }
}

#[derive(Clone)]
struct Responses {
    sender: mpsc::Sender<Result<RunVolumeTaskResponse, Status>>,
    /// The documents and bytes that the task has last reported.
    progress: Arc<Mutex<RunVolumeTaskResponse>>,
}

impl Responses {
    /// Sends a response after each interval in which the task has made progress.
    async fn report(self, activity: Activity) {
        let mut reported = activity.advanced_at();
        loop {
            tokio::time::sleep(Duration::from_millis(PROGRESS_INTERVAL_MS)).await;
            if std::mem::replace(&mut reported, activity.advanced_at()) != reported {
                drop(self.sender.try_send(Ok(self.progress.lock().unwrap_or_else(PoisonError::into_inner).clone())));
            }
        }
    }
}

impl Observer for Responses {
    fn note(&self, text: &str) {
        tracing::info!("{text}");
    }

    fn warn(&self, text: &str) {
        tracing::warn!("{text}");
    }

    fn progress(&self, Tally { documents, bytes, .. }: Tally) {
        *self.progress.lock().unwrap_or_else(PoisonError::into_inner) =
            RunVolumeTaskResponse { documents, bytes, ..RunVolumeTaskResponse::default() };
    }
}

fn refusal(code: Code, error: JobError) -> Status {
    PublicError::new(code, error.why).help(error.next).into()
}

/// Reading an archive does not wait for anything, so this is where other work gets its turn, and where memory is checked.
fn before_read() -> std::io::Result<()> {
    checkpoint();
    phoenixmldb_memory::check().map_err(|shortage| std::io::Error::other(shortage.to_string()))
}

async fn until_short_of_memory() -> JobError {
    loop {
        if let Some(shortage) = phoenixmldb_memory::cancellation() {
            let cause = if matches!(shortage, Shortage::Crowded { .. }) { Cause::Unhealthy } else { Cause::Failed };
            return JobError::new(cause, shortage.to_string()).next("give the nodes more memory, or omit --via-nodes");
        }
        tokio::time::sleep(POLL).await;
    }
}

struct Work {
    task: Task,
    config: BackupConfig,
    client: Client,
    storage: Storage,
    responses: Responses,
}

impl Work {
    /// Returns the last response, unless the caller has left.
    async fn run(&self) -> Option<Result<RunVolumeTaskResponse, Status>> {
        let Self { task, config, client, storage, responses } = self;
        let context = Context { client, storage, observer: responses };
        if let Err(error) = task.admit(&config.destinations, context).await {
            let code = match &error.cause {
                Cause::Auth => Code::PermissionDenied,
                Cause::Client(error) => error.code().unwrap_or(Code::ShardUnavailable),
                _ => Code::Refused,
            };
            return Some(Err(refusal(code, error)));
        }
        let tasks_max = u32::try_from(config.tasks_max).unwrap_or(u32::MAX);
        let first = RunVolumeTaskResponse { tasks_max, reports_progress: true, ..RunVolumeTaskResponse::default() };
        responses.sender.send(Ok(first)).await.ok()?;
        // A task of its own, because this one blocks its thread.
        let mut reports = JoinSet::new();
        reports.spawn(responses.clone().report(storage.activity().clone()));
        let outcome = tokio::select! {
            outcome = task.run(context) => outcome,
            error = until_short_of_memory() => aborted(error),
            () = responses.sender.closed() => return None,
        };
        Some(Ok(RunVolumeTaskResponse { outcome, ..RunVolumeTaskResponse::default() }))
    }
}

#[phoenixmldb_types::boxed]
impl BackupService for BackupRpc {
    type RunVolumeTaskStream = BoxStream<'static, Result<RunVolumeTaskResponse, Status>>;

    async fn run_volume_task(
        &self,
        request: Request<RunVolumeTaskRequest>,
    ) -> Result<Response<Self::RunVolumeTaskStream>, Status> {
        let (metadata, mut extensions, message) = request.into_parts();
        let task = Task::parse(&message.task).map_err(|error| refusal(Code::InvalidArgument, error))?;
        let mut identities = Identities::default();
        if !message.identities.is_empty() {
            identities.add(&message.identities).map_err(|error| refusal(Code::InvalidArgument, error.into()))?;
        }
        let patience = Duration::from_millis(message.patience_ms.clamp(PATIENCE_MS_MIN, REQUEST_DEADLINE_MS_MAX));
        let storage =
            Storage::new(identities, patience, &NEVER_INTERRUPTED).confined(&self.config.scratch_folder, before_read);
        let slot = self.take_slot(Slot { activity: storage.activity().clone(), patience })?;
        let caller = Caller {
            calls: self.calls.clone(),
            authorization: metadata.into_headers().remove(header::AUTHORIZATION),
            connection: extensions.remove(),
            range: task.range(),
            activity: storage.activity().clone(),
        };
        let (sender, mut receiver) = mpsc::channel(RESPONSES_MAX);
        let work = Work {
            task,
            config: self.config.clone(),
            client: caller.client(patience),
            storage,
            responses: Responses { sender, progress: Arc::default() },
        };
        let runtime = Runtime::current();
        let run = move || {
            let last = as_background(|| runtime.block_on(Account::default().scope(work.run())));
            let sender = work.responses.sender.clone();
            // The caller sends its next task as soon as it has the response.
            drop((work, slot));
            runtime.handle().spawn(async move { sender.send(last?).await.ok() });
        };
        spawn_dedicated("volume".to_owned(), run).map_err(|_| overloaded("it cannot start a thread"))?;
        Ok(Response::new(futures::stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()))
    }
}
