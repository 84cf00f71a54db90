//! `/v1/applications`.

use super::sources::author;
use crate::body::RequestBody;
use crate::context::Context;
use crate::endpoints::views;
use crate::json;
use crate::limits::{APPLICATION_FILES_MAX, DEPLOY_BYTES_MAX};
use crate::media::{ContentType, JSON};
use crate::parameters::quoted;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ApplicationFile, Obstacle};
use phoenixmldb_types::Code;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deployment {
    files: Vec<File>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    path: String,
    text: Option<String>,
    base64: Option<String>,
    sha256: Option<String>,
}

impl File {
    fn into_message(self) -> Result<ApplicationFile, Problem> {
        let invalid = |rule: &str| Problem::invalid(format!("the file {} {rule}", quoted(&self.path)));
        let content = match (self.text, self.base64) {
            (Some(_), Some(_)) => return Err(invalid("has both text and base64")),
            (None, Some(base64)) => Some(STANDARD.decode(base64).map_err(|_| invalid("is not valid Base64"))?),
            (text, None) => text.map(String::into_bytes),
        };
        Ok(ApplicationFile {
            path: self.path,
            content: content.map(Into::into),
            sha256: self.sha256.unwrap_or_default(),
        })
    }
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let applications = views::applications(&*author(&context).await?.visible_table().await?);
    Ok(json::ok(&json!({ "applications": applications.iter().map(views::application_json).collect::<Value>() })))
}

pub(crate) async fn deploy(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    kind.require(&context.method, &[JSON])?;
    let author = author(&context).await?;
    author.require_deploy()?;
    let text = body.read_text_up_to(DEPLOY_BYTES_MAX, &kind).await?;
    if json::count_values(&text) > 8 * APPLICATION_FILES_MAX {
        return Err(Problem::new(
            Code::TooLarge,
            format!("an application can have at most {APPLICATION_FILES_MAX} files"),
        ));
    }
    let Deployment { files } = json::parse(&text, "the request body")?;
    let files = files.into_iter().map(File::into_message).collect::<Result<_, _>>()?;
    if context.parameters.flag("listObstacles")? {
        let report = author.list_obstacles(context.name(), files).await?;
        let mut view = views::deployment_json(&report);
        view["obstacles"] = report.obstacles.iter().map(Obstacle::to_json).collect();
        return Ok(json::ok(&view));
    }
    let deployed = author.deploy(context.name(), files, context.parameters.flag("dryRun")?).await?;
    Ok(json::ok(&views::deployment_json(&deployed)))
}

pub(crate) async fn undeploy(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let removed = author(&context).await?.undeploy(&context.name(), context.parameters.flag("dryRun")?).await?;
    Ok(json::ok(&views::deployment_json(&removed)))
}
