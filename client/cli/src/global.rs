//! The flags that every command has, and what commands make of them: an output, a confirmation, a client.

use crate::contexts::{Context, Target, target};
use crate::encryption::TlsFlags;
use crate::error::CliError;
use crate::exit::Exit;
use crate::login_flags::LoginFlags;
use crate::output::{Color, Out, Output};
use crate::values::duration;
use phoenixmldb_client::{Client, ClusterClientOptions, Tls};
use std::time::Duration;

/// Query and administer a PhoenixmlDb cluster.
#[derive(clap::Parser, Debug)]
#[command(
    name = "phoenixmldb-cluster",
    version = phoenixmldb_usage::version(),
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "\
Run 'phoenixmldb-cluster help COMMAND' for the options of a command, and
'phoenixmldb-cluster exit-codes' for the exit codes.

Examples:
  phoenixmldb-cluster status
  phoenixmldb-cluster put orders o1.xml order.xml
  phoenixmldb-cluster query \"count(collection('orders')//order)\"
  phoenixmldb-cluster shell"
)]
pub struct Global {
    /// Client addresses of one or more nodes, as host:port [env: PHOENIXMLDB_ENDPOINTS]
    #[arg(short, long, global = true, value_delimiter = ',')]
    pub(crate) endpoint: Vec<String>,
    /// Context to use instead of the current one [env: PHOENIXMLDB_CONTEXT]
    #[arg(long, global = true)]
    context: Option<String>,
    /// Output format; for query, the serialization method [default: text; query: xml]
    #[arg(short, long, global = true, value_enum)]
    output: Option<Output>,
    /// Same as --output json
    #[arg(long, global = true, conflicts_with = "output")]
    json: bool,
    /// Time limit for the command, such as 30s or 500ms
    #[arg(long, global = true, default_value = "30s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Print only results and errors
    #[arg(short, long, global = true)]
    quiet: bool,
    /// When to use color
    #[arg(long, global = true, value_enum, default_value = "auto")]
    color: Color,
    /// Skip confirmation prompts for irreversible actions
    #[arg(short, long, global = true)]
    pub(crate) yes: bool,
    /// Never prompt; fail if input or confirmation is required
    #[arg(long, global = true, conflicts_with = "yes")]
    pub(crate) no_input: bool,
    #[command(flatten)]
    pub(crate) tls: TlsFlags,
    #[command(flatten)]
    pub(crate) login: LoginFlags,
    // The whole grammar, which `completion` prints. `args` sets it, because it imports this file.
    #[arg(skip = clap::Command::default as fn() -> clap::Command)]
    pub(crate) grammar: fn() -> clap::Command,
}

impl Global {
    /// The kind of output that was asked for, if any was. A query takes it for its output method.
    pub(crate) fn output(&self) -> Option<Output> {
        if self.json { Some(Output::Json) } else { self.output }
    }

    /// Where results and notes go. Error: the output is a method that only queries have.
    pub(crate) fn out(&self) -> Result<Out, CliError> {
        Out::new(self.output(), self.quiet, self.color)
    }

    /// As [`Global::out`], for a query: it prints text, whatever its output method makes of the items.
    pub(crate) fn out_of_query(&self) -> Result<Out, CliError> {
        Out::new(None, self.quiet, self.color)
    }

    /// Client addresses of the cluster: from the flags, the environment, or the current context.
    pub(crate) fn nodes(&self) -> Result<Vec<String>, CliError> {
        Ok(self.target()?.0)
    }

    /// Client addresses of the cluster, and the context that has them, if they come from one.
    pub(crate) fn target(&self) -> Result<Target, CliError> {
        target(&self.endpoint, self.context.as_deref())
    }

    /// How clients reach these nodes, without saying who they are. `context` is the one that the nodes come from.
    pub(crate) fn unsigned_options(&self, nodes: Vec<String>, mut context: Context) -> ClusterClientOptions {
        self.tls.apply(&mut context);
        let (tls, request_timeout) = (context.tls.map(Tls::from), self.timeout);
        let allow_plain_passwords = self.login.allow_plain_passwords;
        ClusterClientOptions { nodes, request_timeout, tls, allow_plain_passwords, ..ClusterClientOptions::default() }
    }

    /// How clients reach the cluster, and as whom.
    pub(crate) fn options(&self) -> Result<ClusterClientOptions, CliError> {
        let (nodes, context) = self.target()?;
        let context = context.map(|(_, context)| context);
        let options = self.unsigned_options(nodes, context.clone().unwrap_or_default());
        Ok(ClusterClientOptions { credentials: self.credentials(context)?, ..options })
    }

    /// A client of the cluster. It connects with the first call.
    pub(crate) fn client(&self) -> Result<Client, CliError> {
        Ok(Client::new(self.options()?)?.without_quorum_retries())
    }

    /// Bounds a command that makes several calls: `--timeout` is the time of each call, and here of all of them
    /// together.
    pub(crate) async fn in_time(
        &self,
        command: impl Future<Output = Result<Exit, CliError>>,
    ) -> Result<Exit, CliError> {
        let late = || Err(CliError::new(Exit::Timeout, format!("no response within {} ms", self.timeout.as_millis())));
        tokio::time::timeout(self.timeout, command).await.unwrap_or_else(|_| late())
    }
}
