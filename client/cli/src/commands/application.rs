//! `application`: lists and removes deployed applications.

use crate::applications::{change_count, change_table, deployment_value};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::{day, table};
use phoenixmldb_client::v1::{ApplicationInfo, DeployResponse, EndpointInfo};
use serde_json::{Value, json};

/// List or remove deployed applications
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster application ls
  phoenixmldb-cluster application rm shop")]
pub(crate) enum Application {
    /// List the deployed applications
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster application ls
  phoenixmldb-cluster application ls --json")]
    Ls,
    /// Remove the code and static files of an application, and keep its containers
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster application rm shop --dry-run
  phoenixmldb-cluster application rm shop --yes")]
    Rm {
        /// Application name, as shown by `application ls`
        name: String,
        /// Show what would be removed, without removing it
        #[arg(long)]
        dry_run: bool,
    },
}

impl Command for Application {
    fn aim(&self) -> String {
        match self {
            Self::Ls => "list applications".to_owned(),
            Self::Rm { name, .. } => format!("remove application {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        match self {
            Self::Ls => {
                let applications = client.list_applications().await?;
                list(&out, &applications)?;
                // The list is complete without the warnings, so a failure here does not fail the command.
                let endpoints = client.list_endpoints().await.unwrap_or_default();
                for warning in applications.iter().filter_map(|it| broken_warning(&it.name, &endpoints)) {
                    out.note(&warning);
                }
            }
            Self::Rm { name, dry_run } => {
                if !dry_run {
                    global.confirm("application", &name, "removes the application's code and static files")?;
                }
                tell_removal(&out, &client.undeploy(&name, dry_run).await?, dry_run)?;
            }
        }
        Ok(Exit::Ok)
    }
}

fn value(application: &ApplicationInfo) -> Value {
    json!({
        "name": application.name,
        "path": application.path,
        "version": application.version.to_string(),
        "modifiedMs": application.modified_ms,
        "modules": application.modules,
        "endpoints": application.endpoints,
        "staticFiles": application.static_files,
    })
}

fn list(out: &Out, applications: &[ApplicationInfo]) -> Result<(), CliError> {
    if out.json() {
        return out.value("ApplicationList", &applications.iter().map(value).collect::<Value>());
    }
    if applications.is_empty() {
        return out.line("no applications");
    }
    let mut rows = vec![["NAME", "PATH", "MODULES", "ENDPOINTS", "STATIC", "MODIFIED"].map(str::to_owned).to_vec()];
    rows.extend(applications.iter().map(|application| {
        vec![
            application.name.clone(),
            application.path.clone(),
            application.modules.len().to_string(),
            application.endpoints.to_string(),
            application.static_files.to_string(),
            day(application.modified_ms).unwrap_or_default(),
        ]
    }));
    out.text(&table(&rows))
}

/// Reports endpoints that cannot run, such as those with a role after a restore into another cluster.
fn broken_warning(application: &str, endpoints: &[EndpointInfo]) -> Option<String> {
    let EndpointInfo { error, role, .. } =
        endpoints.iter().find(|endpoint| endpoint.application == application && !endpoint.error.is_empty())?;
    let user = if role.is_empty() { String::new() } else { format!(", as a user who holds the role {role}") };
    Some(format!(
        "warning: application {application} has endpoints that cannot run: {error}\n\
         next: deploy it again{user}: phoenixmldb-cluster deploy FOLDER"
    ))
}

fn tell_removal(out: &Out, removal: &DeployResponse, dry_run: bool) -> Result<(), CliError> {
    let DeployResponse { application, changes, warnings, .. } = removal;
    if out.json() {
        out.value("Deployment", &deployment_value(removal, dry_run))?;
    } else {
        let outcome = match dry_run {
            true => format!("dry run: removing {application} would make {}", change_count(changes)),
            false => format!("removed {application}; its containers are kept"),
        };
        out.line(&format!("{}{outcome}", change_table(changes)))?;
    }
    for warning in warnings {
        out.note(&format!("warning: {warning}"));
    }
    Ok(())
}
