//! Signs a person in at an identity provider, and keeps their token fresh in the file of their context.

use crate::contexts::write;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::report;
use phoenixmldb_client::Credentials;
use phoenixmldb_client::admin_v1::SignInProvider;
use phoenixmldb_oidc::ProviderError;
use phoenixmldb_oidc::login::{PublicClient, Tokens};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// Longest wait for a person: time to find a second factor.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// Longest wait for a request on a connection. Browsers open connections that they never use.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(2);

/// Longest request of the browser, in bytes: the codes of some providers have several thousand, and cookies come on top.
const REQUEST_BYTES_MAX: u64 = 64 << 10;

/// Time before its expiry at which a token is refreshed, in milliseconds. Nodes accept it for another minute.
const REFRESH_AHEAD_MS: u64 = 5_000;

/// What `login --oidc` saves.
#[derive(Serialize, Deserialize)]
pub(crate) struct Session {
    client: PublicClient,
    pub(crate) tokens: Tokens,
}

fn failed(error: &ProviderError) -> CliError {
    CliError::new(Exit::Auth, error.to_string())
        .next("retry, or ask an administrator to check the client at the provider")
}

/// The path and query of a request. Its headers are read too, or closing the connection would discard the response.
async fn requested(stream: &mut TcpStream) -> Option<String> {
    let mut lines = BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines();
    let first = lines.next_line().await.ok()??;
    while !lines.next_line().await.ok()??.is_empty() {}
    first.strip_prefix("GET ")?.split(' ').next().map(str::to_owned)
}

async fn in_browser(client: &PublicClient, endpoint: &str, port: u16) -> Result<Tokens, CliError> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.map_err(|error| {
        CliError::new(Exit::Failed, format!("cannot listen on 127.0.0.1:{port}: {error}"))
            .next("use --callback-port or --device")
    })?;
    let address = listener.local_addr().map_err(|error| CliError::io(&error))?;
    let flow =
        client.begin_in_browser(endpoint, format!("http://{address}/callback")).map_err(|error| failed(&error))?;
    report(&format!("To log in, open this page in a browser on this machine:\n{}", flow.url));
    let opener = std::env::var_os("BROWSER")
        .unwrap_or_else(|| if cfg!(target_os = "macos") { "open" } else { "xdg-open" }.into());
    // Without a browser, the person opens the page.
    drop(
        std::process::Command::new(opener)
            .arg(&flow.url)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn(),
    );
    loop {
        let (mut stream, _) = listener.accept().await.map_err(|error| CliError::io(&error))?;
        let Ok(Some(target)) = timeout(REQUEST_WAIT_MAX, requested(&mut stream)).await else { continue };
        let outcome = client.finish_in_browser(&flow, &target).await;
        let (status, text) = match outcome {
            Some(_) => ("200 OK", "You can close this page, and return to the terminal."),
            None => ("404 Not Found", "This request does not belong to the login in progress."),
        };
        let response = format!("HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n{text}\n");
        drop(stream.write_all(response.as_bytes()).await);
        if let Some(tokens) = outcome {
            return tokens.map_err(|error| failed(&error));
        }
    }
}

async fn on_device(client: &PublicClient, endpoint: &str) -> Result<Tokens, ProviderError> {
    let mut flow = client.begin_on_device(endpoint).await?;
    report(&format!("To log in, open this page on any device, and confirm the code {}:\n{}", flow.user_code, flow.url));
    loop {
        tokio::time::sleep(flow.interval).await;
        if let Some(tokens) = client.poll(&mut flow).await? {
            return Ok(tokens);
        }
    }
}

impl Session {
    /// With the code flow, whose browser returns to this port, or with the device flow for `None`.
    pub(crate) async fn begin(provider: SignInProvider, port: Option<u16>) -> Result<Self, CliError> {
        let SignInProvider { name, client_id, token_endpoint, scopes, login_parameters, id_tokens, ca, .. } = provider;
        let client = PublicClient { client_id, token_endpoint, scopes, login_parameters, id_tokens, ca };
        let flow = async {
            match (port, provider.device_authorization_endpoint.as_str()) {
                (Some(port), _) => in_browser(&client, &provider.authorization_endpoint, port).await,
                (None, "") => Err(CliError::new(Exit::Refused, format!("identity provider {name} has no device flow"))
                    .next("omit --device")),
                (None, endpoint) => on_device(&client, endpoint).await.map_err(|error| failed(&error)),
            }
        };
        let late = |_| CliError::new(Exit::Timeout, "nobody logged in within 10 minutes").next("retry the command");
        let tokens = timeout(WAIT_MAX, flow).await.map_err(late)??;
        Ok(Self { client, tokens })
    }

    pub(crate) fn text(&self) -> String {
        serde_json::to_string(self).expect("a session has only text")
    }

    fn is_due(&self) -> bool {
        let now_ms = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or_default();
        self.tokens.expires_ms().is_some_and(|expires_ms| expires_ms <= now_ms + REFRESH_AHEAD_MS)
    }

    /// The saved session, refreshed if it is due. A provider may revoke a refresh token that is used twice, so commands take turns.
    async fn current(file: &Path) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let lock = std::fs::File::create(file.with_extension("lock"))?;
        let _held = tokio::task::spawn_blocking(move || lock.lock().map(|()| lock)).await??;
        let mut session: Self =
            serde_json::from_slice(&fs_err::read(file)?).map_err(|_| "the saved login is damaged")?;
        if session.is_due() {
            match session.client.refresh(&session.tokens).await {
                Ok(tokens) => session.tokens = tokens,
                // The node decides whether the old token is still good, and says how to log in again.
                Err(error) => report(&format!("warning: the login could not be refreshed: {error}")),
            }
            write(file, session.text().as_bytes())?;
        }
        Ok(session)
    }
}

/// The credentials of the session in a file.
pub(crate) fn credentials(file: PathBuf) -> Credentials {
    let shared = Arc::new((file, tokio::sync::Mutex::new(None::<(Session, tokio::time::Instant)>)));
    Credentials::token(move || {
        let shared = shared.clone();
        // In a task of its own: a call that times out must not lose a refresh token that the provider has already replaced.
        let refreshing = tokio::spawn(async move {
            let mut known = shared.1.lock().await;
            let pause = Duration::from_millis(REFRESH_AHEAD_MS);
            let (session, _) = match known.take().filter(|(session, at)| !session.is_due() || at.elapsed() < pause) {
                Some(fresh) => known.insert(fresh),
                None => known.insert((Session::current(&shared.0).await?, tokio::time::Instant::now())),
            };
            Ok::<_, Box<dyn Error + Send + Sync>>(session.tokens.bearer.clone())
        });
        async move { refreshing.await? }
    })
}
