//! `deploy`: makes the cluster match the folder of an application.

use crate::applications::{
    SourceFile, change_count, change_table, deployment_value, diffs, endpoint_table, report_rejection, route,
};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::progress_line::ProgressLine;
use bytesize::ByteSize;
use phoenixmldb_client::applications::{Application, Remaining, SkipReason, Skipped};
use phoenixmldb_client::v1::{DeployResponse, EndpointInfo, Obstacle};
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_import::from_json;
use phoenixmldb_xdm::input::decode_text;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Skipped paths that a note names for each reason. A folder of tools can have thousands; `--json` lists them all.
const SKIPPED_SHOWN_MAX: usize = 10;

/// Places that the migration report shows for one cause. A ported application can have hundreds.
const SAME_OBSTACLES_SHOWN_MAX: usize = 5;

/// Deploy an application from a folder
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster deploy shop
  phoenixmldb-cluster deploy shop --dry-run
  phoenixmldb-cluster deploy shop --name store --json

The folder contains XQuery files, and optionally application.json, static/ and
data/. Code and static files change atomically, and those that the folder no
longer has are removed. Hidden files are skipped, and symbolic links are
followed only to files within the folder.")]
pub(crate) struct Deploy {
    /// Folder of the application
    folder: PathBuf,
    /// Application name, if application.json has none [default: the name of the folder]
    #[arg(long)]
    name: Option<String>,
    /// Check the application and show the changes, with a diff of the code, without making them
    #[arg(long)]
    dry_run: bool,
}

impl Command for Deploy {
    fn aim(&self) -> String {
        format!("deploy {}", self.folder.display())
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let mut application = Application::read(&self.folder)?;
        if let Some(name) = &self.name {
            check_name(&application, name)?;
            application.name.clone_from(name);
        }
        tell_skipped(&out, &application.skipped);
        let outcome = if self.dry_run {
            client.deploy_dry_run(&application).await
        } else {
            let mut line = ProgressLine::new(&out);
            client.deploy_with_progress(&application, |remaining| line.show(&progress(remaining))).await
        };
        if self.dry_run && matches!(&outcome, Err(ClientError::Refused { .. })) {
            // The error that follows is enough if they cannot be listed.
            self.report(&out, &client.deployment_obstacles(&application).await.unwrap_or_default())?;
        }
        let deployment = match outcome {
            Ok(deployment) => deployment,
            Err(error) => return report_rejection(error, |path| self.source(&application, path?)),
        };
        let url = url(&client, &deployment);
        if out.json() {
            let skipped = |it: &Skipped| json!({ "path": it.path, "reason": it.reason.to_string() });
            let mut value = deployment_value(&deployment, self.dry_run);
            value["url"] = json!(url);
            value["skipped"] = application.skipped.iter().map(skipped).collect();
            out.value("Deployment", &value)?;
        } else {
            out.text(&self.summary(&deployment, &url))?;
        }
        for warning in &deployment.warnings {
            out.note(&format!("warning: {warning}"));
        }
        Ok(Exit::Ok)
    }
}

impl Deploy {
    fn source(&self, application: &Application, path: &str) -> Option<SourceFile> {
        let text = decode_text(application.source(path)?, None).ok()?;
        Some(SourceFile { name: self.folder.join(path).display().to_string(), text })
    }

    fn report(&self, out: &Out, obstacles: &[Obstacle]) -> Result<(), CliError> {
        if obstacles.is_empty() {
            return Ok(());
        }
        if out.json() {
            return out.value("ObstacleList", &obstacles.iter().map(Obstacle::to_json).collect::<Value>());
        }
        let mut causes: BTreeMap<&str, usize> = BTreeMap::new();
        for Obstacle { file, line, column, message, is_warning } in obstacles {
            let count = causes.entry(message).or_default();
            *count += 1;
            if *count <= SAME_OBSTACLES_SHOWN_MAX {
                let place = if *line == 0 { String::new() } else { format!(":{line}:{column}") };
                let severity = if *is_warning { "warning" } else { "error" };
                out.text(&format!("{}{place}: {severity}: {message}\n", self.folder.join(file).display()))?;
            }
        }
        for (message, count) in causes.into_iter().filter(|(_, count)| *count > SAME_OBSTACLES_SHOWN_MAX) {
            out.text(&format!("{count} places in all, which --json lists: {message}\n"))?;
        }
        let warnings = obstacles.iter().filter(|obstacle| obstacle.is_warning).count();
        out.line(&format!("errors: {}, warnings: {warnings}", obstacles.len() - warnings))
    }

    fn summary(&self, deployment: &DeployResponse, url: &str) -> String {
        let DeployResponse { application, changes, endpoints, .. } = deployment;
        let routes = if endpoints.is_empty() { String::new() } else { endpoint_table(endpoints) + "\n" };
        let outcome = if changes.is_empty() {
            format!("{application} is up to date: {url}")
        } else if self.dry_run {
            format!("dry run: deploying {application} would make {}", change_count(changes))
        } else {
            format!("deployed {application} with {}: {url}", change_count(changes))
        };
        format!("{}{}{routes}{outcome}\n", change_table(changes), diffs(changes))
    }
}

/// The manifest's name takes precedence, so a different `--name` would replace an application that was not meant.
fn check_name(application: &Application, name: &str) -> Result<(), CliError> {
    // The server explains what is wrong with an invalid manifest.
    let manifest = application.source(Application::MANIFEST).and_then(|text| from_json::<Value>(text).ok());
    match manifest.as_ref().and_then(|manifest| manifest["name"].as_str()) {
        Some(declared) if declared != name => {
            let why = format!("--name is {name:?}, but {} has the name {declared:?}", Application::MANIFEST);
            Err(CliError::usage(why).next("omit --name, or remove the name from the file"))
        }
        _ => Ok(()),
    }
}

fn tell_skipped(out: &Out, skipped: &[Skipped]) {
    let mut by_reason: BTreeMap<SkipReason, Vec<&str>> = BTreeMap::new();
    for Skipped { path, reason } in skipped {
        by_reason.entry(*reason).or_default().push(path);
    }
    for (reason, paths) in by_reason {
        let (shown, others) = paths.split_at(paths.len().min(SKIPPED_SHOWN_MAX));
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        out.note(&format!("skipped ({reason}): {}{others}", shown.join(", ")));
    }
}

fn progress(Remaining { files, bytes }: Remaining) -> String {
    format!("uploading: {files} {} ({}) left", if files == 1 { "file" } else { "files" }, ByteSize(bytes))
}

/// The shortest route that a browser can open without parameters, or else the root of the application.
fn url(client: &Client, deployment: &DeployResponse) -> String {
    let opens = |endpoint: &&EndpointInfo| {
        endpoint.methods.iter().any(|method| method == "GET")
            && !route(endpoint).contains('{')
            && !endpoint.parameters.iter().any(|parameter| parameter.required)
    };
    let root = format!("{}/", deployment.path.trim_end_matches('/'));
    let shortest = deployment.endpoints.iter().filter(opens).map(route).min_by_key(|path| path.len());
    // Relative links on the start page need the final slash.
    let path = shortest.filter(|path| *path != deployment.path).unwrap_or(&root);
    let options = client.options();
    let scheme = if options.tls.is_some() { "https" } else { "http" };
    format!("{scheme}://{}{path}", options.nodes.first().map_or("", String::as_str))
}
