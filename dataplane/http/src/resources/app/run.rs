//! Runs the query of an endpoint with the values of a request.

use super::retries::Retry;
use super::{Failure, Visit, errors};
use phoenixmldb_types::Code;

use crate::applications::folder::media_type_of;
use crate::auto_commit;
use crate::endpoints::arguments::{Arguments, with_xml_line_breaks};
use crate::endpoints::definition::{Definition, Origin};
use crate::endpoints::input::{Field, Input, cookies};
use crate::endpoints::output::Output;
use crate::endpoints::routing::Match;
use crate::endpoints::table::{Endpoint, Table};
use crate::headers;
use crate::media::{CSV, FORM};
use crate::services::Services;
use crate::sessions::{self, Session};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use futures::StreamExt;
use phoenixmldb_proto::local::{Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ExecuteRequest, QueryOptions, TransactionExecuteRequest, Variable, WriteId};
use phoenixmldb_xquery::web::{Invocation, Request};
use std::sync::{Arc, Mutex};

/// A query with everything that it needs.
pub(super) struct Call<'a> {
    endpoint: &'a Endpoint,
    definition: &'a Definition,
    invocation: Arc<Invocation>,
    services: Services,
    variables: Vec<Variable>,
    session: Option<Session>,
    pub(super) output: Output,
}

/// A session that a request has begun.
pub(super) struct BegunSession {
    id: String,
    pub(super) cookie: HeaderValue,
}

/// A committed update that only its sender can repeat.
struct PrivateWrite {
    id: WriteId,
    is_replayed: bool,
}

/// The cause must not invite a retry, which would repeat the update.
fn after_commit(cause: &Problem) -> Problem {
    let message = format!("the update was committed, but the session was not saved: {}", cause.error.message);
    Problem::new(Code::OutcomeUnknown, message).help("reload the page instead of repeating the request")
}

impl Visit {
    /// Code never sees the caller's credentials: whoever stores an endpoint could collect them.
    fn request(&self, endpoint: &Endpoint) -> Request {
        let headers = self.context.headers.iter();
        let headers = headers.filter(|(name, _)| ![header::AUTHORIZATION, header::PROXY_AUTHORIZATION].contains(name));
        let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let scheme = if self.context.services.is_tls() { "https" } else { "http" };
        let host =
            self.context.uri.authority().map(ToString::to_string).or(self.context.headers.get(header::HOST).map(text));
        Request {
            method: self.target.method.clone(),
            path: self.path.clone(),
            query: self.context.uri.query().map(str::to_owned),
            base_path: format!("{}{}/", self.root, endpoint.mount),
            parameters: self
                .context
                .parameters
                .iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            headers: headers.map(|(name, value)| (name.to_string(), text(value))).collect(),
            cookies: cookies(&self.context.headers),
            origin: format!("{scheme}://{}", host.unwrap_or_default()),
            client_address: self.context.services.client_address().map(|it| it.to_string()).unwrap_or_default(),
            media_type_of: Some(media_type_of),
            ..Request::default()
        }
    }

    fn weight_of(&self, media_type: &str) -> f32 {
        let mut ranges = self.target.accepted.iter();
        ranges.find(|(range, _)| range.eq_ignore_ascii_case(media_type)).map_or(0.0, |(_, weight)| *weight)
    }

    /// Binds the parameters. `bindings` are the variables of the template, or the properties of an error.
    pub(super) async fn prepare<'a>(
        &mut self,
        endpoint: &'a Endpoint,
        definition: &'a Definition,
        bindings: &[(String, String)],
        may_be_outdated: bool,
    ) -> Result<Call<'a>, Problem> {
        let empty = Input::empty();
        let input = self.input.as_ref().unwrap_or(&empty);
        let mut request = self.request(endpoint);
        let content_type = definition.serialization.content_type();
        let is_for_browsers = content_type.contains("html") || self.weight_of("text/html") > 0.0;
        let is_strict = !is_for_browsers && !endpoint.reads_request;
        let variables = Arguments { bindings, request: &request, input, is_strict }.bind(definition)?;
        if endpoint.reads_request {
            for (name, field) in input.fields.iter().flatten() {
                if let Field::Text(text) = field {
                    request.parameters.push((name.clone(), text.clone()));
                }
            }
            request.parameters.iter_mut().for_each(|(_, value)| *value = with_xml_line_breaks(value));
        }
        let mut session = None;
        if definition.has_session {
            let owner = endpoint.application.clone().unwrap_or_else(|| endpoint.source.document());
            let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
            let begun = self.begun_session.as_ref().map(|begun| begun.id.as_str());
            session = Some(Box::pin(Session::open(&self.context.catalog, &owner, begun, &mut request, now_ms)).await?);
        }
        let imports_as_caller = !definition.is_function && endpoint.call.role.is_none() && !endpoint.call.is_public;
        let invocation = Arc::new(Invocation {
            code: endpoint.code.clone(),
            may_be_outdated,
            imports_as_caller,
            needs_single_json: definition.is_function,
            request,
            session_change: Mutex::default(),
        });
        // An endpoint that declares text/csv may build the text itself, so it is never overridden.
        let offers_csv = definition.produces.is_empty() && !definition.serialization.may_omit;
        let output = Output {
            serialization: definition.serialization.clone(),
            is_csv: offers_csv && self.weight_of(CSV) > self.weight_of(content_type),
            is_function: definition.is_function,
            is_basex: definition.is_basex,
            is_committed: definition.is_updating,
            status: None,
        };
        let services = self.context.services.for_endpoint(&endpoint.call).with_invocation(invocation.clone());
        Ok(Call { endpoint, definition, invocation, services, variables, session, output })
    }

    /// The conditional headers that the endpoint can evaluate itself.
    fn conditions_of(endpoint: &Endpoint, definition: &Definition) -> Vec<String> {
        let is_read = |name: &&str| {
            let mut parameters = definition.parameters.iter();
            parameters.any(|it| it.origin == Origin::Header && it.name.eq_ignore_ascii_case(name))
                || endpoint.reads_request && definition.is_function
        };
        headers::CONDITIONS.into_iter().filter(is_read).map(str::to_owned).collect()
    }

    /// BaseX lets GET update. The port admits a GET that follows a link from another site, because others never do.
    fn check_not_linked(&self, definition: &Definition) -> Result<(), Problem> {
        let is_linked = self.context.headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate")
            && self.context.headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none");
        if definition.is_updating && self.context.method.is_safe() && is_linked {
            let problem = Problem::new(Code::PermissionDenied, "a link from another site cannot run an update");
            return Err(problem.help("open this address from the application itself, or from the address bar"));
        }
        Ok(())
    }

    async fn read_input(&mut self, endpoint: &Endpoint, definition: &Definition) -> Result<(), Problem> {
        if self.input.is_none() && !self.body.is_empty() {
            // A stranger must not be able to make the node hold a body.
            self.context.services.for_endpoint(&endpoint.call).authenticate().await?;
            self.input = Some(Input::read(&self.context.headers, &mut self.body).await?);
        }
        let wants_fields = definition.takes(Origin::Form)
            || definition.is_basex && self.target.content_type == FORM && !definition.takes(Origin::Body)
            || !definition.takes(Origin::Body) && (!definition.is_function || endpoint.reads_request);
        match self.input.as_mut().filter(|_| wants_fields) {
            Some(input) => input.parse_fields(&self.context.headers, &mut self.body).await,
            None => Ok(()),
        }
    }

    pub(super) async fn run<'a>(
        &mut self,
        table: &'a Table,
        Match { endpoint, bindings, produced }: Match<'a>,
        may_be_outdated: bool,
    ) -> Result<Response, Failure<'a>> {
        let failed = |problem| Failure::new(problem, Some(endpoint));
        let definition = table.runnable(endpoint, &self.context.catalog.access());
        let definition =
            definition.map_err(|problem| failed(problem.with_status(StatusCode::INTERNAL_SERVER_ERROR)))?;
        self.check_headers(&Self::conditions_of(endpoint, definition)).map_err(failed)?;
        self.check_not_linked(definition).map_err(failed)?;
        if let Err(problem) = self.read_input(endpoint, definition).await {
            // A body that has been read in part cannot be read again.
            let is_lost = self.input.is_none() && self.body.has_begun();
            return Err(Failure { is_verified: is_lost, ..failed(problem) });
        }
        let mut call = self.prepare(endpoint, definition, &bindings, may_be_outdated).await.map_err(failed)?;
        let serialization = &mut call.output.serialization;
        serialization.media_type = serialization.media_type.take().or(produced.map(str::to_owned));
        let outcome = Box::pin(self.execute(call)).await;
        outcome.map_err(|problem| {
            let is_verified = !errors::precedes_verification(&problem);
            Failure { is_verified, ..failed(errors::of_run(problem, endpoint)) }
        })
    }

    pub(super) async fn execute(&mut self, mut call: Call<'_>) -> Result<Response, Problem> {
        let session = call.session.take();
        let invocation = call.invocation.clone();
        let is_updating = call.definition.is_updating;
        let mut write = None;
        let outcome = self.evaluate(call, &mut write).await;
        // Outdated code is run again, and must leave no trace.
        if let Some(session) = session.filter(|_| !outcome.as_ref().is_err_and(errors::precedes_verification)) {
            let saved = Box::pin(self.save_session(session, &invocation, write)).await;
            saved.map_err(|problem| if is_updating && outcome.is_ok() { after_commit(&problem) } else { problem })?;
        }
        self.delivery.finish(outcome?).await
    }

    async fn save_session(
        &mut self,
        session: Session,
        invocation: &Invocation,
        write: Option<PrivateWrite>,
    ) -> Result<(), Problem> {
        let begun = match write {
            Some(PrivateWrite { id, is_replayed: true }) => session.begun_by(&id).await?,
            write => {
                let write_id = write.map(|write| write.id);
                session.save(invocation.take_session_change(), &invocation.request, write_id.as_ref()).await?
            }
        };
        if let Some(id) = begun
            && let Ok(cookie) = HeaderValue::try_from(sessions::cookie(&id, &invocation.request))
        {
            self.begun_session = Some(BegunSession { id, cookie });
        }
        Ok(())
    }

    async fn evaluate(&mut self, call: Call<'_>, write: &mut Option<PrivateWrite>) -> Result<Response, Problem> {
        let Call { endpoint, definition, invocation, services, mut variables, output, .. } = call;
        let context = &self.context.with_services(services);
        let query = definition.query();
        let options = output.is_csv.then(|| QueryOptions { method: "csv".to_owned(), ..QueryOptions::default() });
        if !definition.is_updating {
            let request = ExecuteRequest { query, variables, options, accepts_packed: true, ..Default::default() };
            let messages = context.services.execute(request).await?.into_inner().boxed();
            return output.respond(context, messages).await;
        }
        let retry = Retry::of(context, endpoint, definition, &invocation.request).await?;
        variables.extend(retry.as_ref().and_then(|retry| retry.digest.clone()));
        let step = Step::Execute(TransactionExecuteRequest { query, variables, options, ..Default::default() });
        let write_id = retry.as_ref().map(|retry| retry.write_id.clone());
        let script = Script { write_id, ..Script::single(step, definition.isolation) };
        let mut committed = auto_commit::run_with(&context.services, script).await?;
        let private = retry.as_ref().filter(|retry| retry.is_private());
        *write =
            private.map(|retry| PrivateWrite { id: retry.write_id.clone(), is_replayed: committed.commit.replayed });
        if committed.commit.replayed {
            drop(invocation.take_session_change());
        }
        let messages = futures::stream::iter(committed.take_messages()).map(Ok).boxed();
        let mut response = output.respond(context, messages).await?;
        if let Some(retry) = retry.filter(|_| committed.commit.replayed) {
            retry.check_replay(&response)?;
        }
        auto_commit::describe(&committed, &mut response);
        Ok(response)
    }
}
