//! What the commands for applications, endpoints and modules share: their output, and their errors.

use crate::diagnostic::Problem;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::read_text;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::ClientError;
use phoenixmldb_client::v1::{DeployResponse, DeploymentChange, EndpointInfo, EndpointParameter};
use phoenixmldb_types::shell;
use serde_json::{Value, json};
use similar::TextDiff;
use std::path::Path;
use std::time::Duration;

/// Longest search for the shortest diff of one file. After that, the diff is correct but longer.
pub(crate) const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the file of one module or endpoint.
pub(crate) fn read_source(file: &Path) -> Result<String, CliError> {
    let name = file.display().to_string();
    if file != Path::new("-") && file.is_dir() {
        let next = format!("to store all files in it, run: phoenixmldb-cluster deploy {}", shell::path(file));
        return Err(CliError::new(Exit::Failed, format!("{name} is a directory")).next(next));
    }
    read_text(file, &name)
}

/// A file that the server has compiled, under the name that the user knows.
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) text: String,
}

/// Reports an XQuery error with its place, or returns any other error. `find` gets the file that the server names.
pub(crate) fn report_rejection(
    error: ClientError,
    find: impl FnOnce(Option<&str>) -> Option<SourceFile>,
) -> Result<Exit, CliError> {
    if let ClientError::Refused { error: public, .. } = &error
        && let Some(code) = public.get("xquery_code")
        && let Some(line) = public.get("line").and_then(|line| line.parse().ok())
        && let Some(column) = public.get("column").and_then(|column| column.parse().ok())
        && let Some(file) = find(public.get("file"))
    {
        let problem = Problem::new(code, public.message.as_str()).help(public.help.as_str());
        problem.at(&file.name, &file.text, line, column).report();
        return Ok(CliError::from(error).exit);
    }
    Err(error.into())
}

/// Warns about endpoints that a change of a module has broken.
pub(crate) fn warn_of_broken(out: &Out, endpoints: &[EndpointInfo]) {
    for endpoint in endpoints {
        out.note(&format!("warning: endpoint {} no longer works: {}", endpoint.name, endpoint.error));
    }
}

/// The path under which users call an endpoint.
pub(crate) fn route(endpoint: &EndpointInfo) -> &str {
    if endpoint.template.is_empty() { &endpoint.path } else { &endpoint.template }
}

pub(crate) fn endpoint_table(endpoints: &[EndpointInfo]) -> String {
    let has_errors = endpoints.iter().any(|endpoint| !endpoint.error.is_empty());
    let head = ["NAME", "METHODS", "PATH", "ROLE", "PUBLIC", if has_errors { "ERROR" } else { "" }];
    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let row = |endpoint: &EndpointInfo| {
        vec![
            endpoint.name.clone(),
            or_dash(endpoint.methods.join(",")),
            route(endpoint).to_owned(),
            or_dash(endpoint.role.clone()),
            if endpoint.is_public { "yes" } else { "no" }.to_owned(),
            endpoint.error.replace('\n', " "),
        ]
    };
    table(&std::iter::once(head.map(str::to_owned).to_vec()).chain(endpoints.iter().map(row)).collect::<Vec<_>>())
}

/// Adds those of the members that are not empty to an object.
fn with_texts(mut object: Value, members: &[(&str, &String)]) -> Value {
    for (name, text) in members.iter().filter(|(_, text)| !text.is_empty()) {
        object[*name] = json!(text);
    }
    object
}

pub(crate) fn endpoint_value(endpoint: &EndpointInfo) -> Value {
    let parameter = |parameter: &EndpointParameter| {
        let always = json!({ "name": parameter.name, "type": parameter.r#type, "required": parameter.required });
        with_texts(always, &[("source", &parameter.source)])
    };
    let always = json!({
        "name": endpoint.name,
        "version": endpoint.version.to_string(),
        "path": endpoint.path,
        "methods": endpoint.methods,
        "mediaType": endpoint.media_type,
        "parameters": endpoint.parameters.iter().map(parameter).collect::<Value>(),
        "public": endpoint.is_public,
    });
    let optional = [
        ("template", &endpoint.template),
        ("application", &endpoint.application),
        ("module", &endpoint.module),
        ("role", &endpoint.role),
        ("error", &endpoint.error),
    ];
    with_texts(always, &optional)
}

pub(crate) fn deployment_value(deployment: &DeployResponse, dry_run: bool) -> Value {
    let change = |change: &DeploymentChange| {
        let always = json!({ "kind": change.kind, "name": change.name, "action": change.action });
        with_texts(always, &[("before", &change.before), ("after", &change.after)])
    };
    json!({
        "application": deployment.application,
        "path": deployment.path,
        "dryRun": dry_run,
        "changes": deployment.changes.iter().map(change).collect::<Value>(),
        "endpoints": deployment.endpoints.iter().map(endpoint_value).collect::<Value>(),
        "warnings": deployment.warnings,
    })
}

/// One line for each change, followed by an empty line.
pub(crate) fn change_table(changes: &[DeploymentChange]) -> String {
    let row = |change: &DeploymentChange| vec![change.action.clone(), change.kind.clone(), change.name.clone()];
    if changes.is_empty() { String::new() } else { table(&changes.iter().map(row).collect::<Vec<_>>()) + "\n" }
}

/// The unified diff of each changed text, each followed by an empty line. Only a dry run has texts.
pub(crate) fn diffs(changes: &[DeploymentChange]) -> String {
    let diff = |change: &DeploymentChange| {
        let name = format!("{} {}", change.kind, change.name);
        let lines = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&change.before, &change.after);
        format!("{}\n", lines.unified_diff().header(&format!("{name} (stored)"), &format!("{name} (new)")))
    };
    changes.iter().filter(|change| change.action == "change" && change.before != change.after).map(diff).collect()
}

pub(crate) fn change_count(changes: &[DeploymentChange]) -> String {
    match changes.len() {
        1 => "1 change".to_owned(),
        count => format!("{count} changes"),
    }
}
