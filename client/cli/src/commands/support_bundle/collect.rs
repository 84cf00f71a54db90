//! Asks the nodes. Every endpoint is asked separately, because the sides of a partition disagree.

use super::bundle::{Answers, EndpointAnswers};
use super::limits::CALL_MS_MAX;
use crate::error::CliError;
use futures::future::join_all;
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, RetryPolicy};
use std::time::Duration;

fn client_of(endpoint: &str, options: &ClusterClientOptions) -> Result<Client, CliError> {
    let timeout = options.request_timeout.min(Duration::from_millis(CALL_MS_MAX));
    Ok(Client::new(ClusterClientOptions {
        nodes: vec![endpoint.to_owned()],
        no_discovery: true,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        connect_timeout: timeout,
        request_timeout: timeout,
        ..options.clone()
    })?
    .without_quorum_retries())
}

async fn ask(endpoint: &str, client: &Client) -> EndpointAnswers {
    let (view, events) = tokio::join!(Box::pin(client.get_cluster()), Box::pin(client.list_events(0, 0)));
    EndpointAnswers { endpoint: endpoint.to_owned(), view, events }
}

/// Whether the fault is in the user's flags or permissions, and not in the cluster.
fn is_denied(error: &ClientError) -> bool {
    matches!(error.code(), Some(Code::Unauthenticated | Code::PermissionDenied | Code::TlsRequired))
}

/// Fails only if the options are invalid, or if no node has answered and one has rejected the caller.
pub(super) async fn collect(options: &ClusterClientOptions) -> Result<Answers, CliError> {
    let clients = options.nodes.iter().map(|endpoint| client_of(endpoint, options)).collect::<Result<Vec<_>, _>>()?;
    let endpoints = join_all(options.nodes.iter().zip(&clients).map(|(endpoint, client)| ask(endpoint, client))).await;
    let mut answers = Answers { endpoints, nodes: Vec::new() };
    let Some((index, cluster)) = answers.best_view() else {
        let mut errors = answers.endpoints.iter().filter_map(|answers| answers.view.as_ref().err());
        let denied = errors.find(|error| is_denied(error)).cloned();
        return denied.map_or(Ok(answers), |error| Err(error.into()));
    };
    let relay = &clients[index];
    let names: Vec<String> = cluster.nodes.iter().map(|node| node.name.clone()).collect();
    let diagnostics = join_all(names.iter().map(|name| Box::pin(relay.get_node_diagnostics(name)))).await;
    answers.nodes = names.into_iter().zip(diagnostics).collect();
    Ok(answers)
}
