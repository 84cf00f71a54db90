//! `/v1/users`, `/v1/roles`, `/v1/keys` and `/v1/providers`, and what a person needs in order to sign in.

use crate::body::RequestBody;
use crate::context::Context;
use crate::json::{self, without_nulls};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::admin::{
    AddUserRequest, CheckTokenRequest, CreateKeyRequest, GetSignInResponse, ListKeysRequest, ListProvidersRequest,
    ListRolesRequest, ListUsersRequest, MapGroupRequest, RemoveKeyRequest, RemoveProviderRequest, RemoveRoleRequest,
    RemoveUserRequest, SetProviderRequest, SetRoleRequest, SetUserRequest,
};
use phoenixmldb_proto::problem::Problem;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// Reads a message from the body. The member `in_path` comes from the path instead, and `required` must be present.
async fn read<T>(context: &Context, mut body: RequestBody, in_path: &[&str], required: &str) -> Result<T, Problem>
where
    T: Default + Serialize + DeserializeOwned,
{
    const WHAT: &str = "the request body";
    let given: Map<String, Value> = context.read_options(&mut body).await?;
    let members = json!(T::default());
    let known = members.as_object().into_iter().flat_map(Map::keys).map(String::as_str);
    let known = Vec::from_iter(known.filter(|name| !in_path.contains(name)));
    if let Some(unknown) = given.keys().find(|name| !known.contains(&name.as_str())) {
        return Err(json::unknown_member(WHAT, unknown, &known));
    }
    if !required.is_empty() && !given.contains_key(required) {
        return Err(Problem::invalid(format!("{WHAT} needs the member {required}")));
    }
    // The library's message could repeat a password.
    let is_wrong = |(name, value): &(&String, &Value)| serde_json::from_value::<T>(json!({ *name: value })).is_err();
    let wrong = given.iter().find(is_wrong).map(|(name, _)| name.clone()).unwrap_or_default();
    serde_json::from_value(given.into())
        .map_err(|_| Problem::invalid(format!("the member {wrong} of {WHAT} has the wrong type, or is out of range")))
}

fn respond(response: tonic::Response<impl Serialize>) -> Response {
    let mut response = json::ok(&without_nulls(json!(response.into_inner())));
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

fn created(response: tonic::Response<impl Serialize>) -> Response {
    let mut response = respond(response);
    *response.status_mut() = StatusCode::CREATED;
    response
}

fn problem(status: tonic::Status) -> Problem {
    let problem = Problem::from(status);
    if problem.error.get("missing").is_some() { problem.with_status(StatusCode::NOT_FOUND) } else { problem }
}

/// The user, role, key or provider in the path.
fn subject(context: &Context) -> String {
    context.container()
}

pub(crate) async fn list_users(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.list_users(ListUsersRequest {}).await?))
}

pub(crate) async fn add_user(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let request: AddUserRequest = read(&context, body, &[], "name").await?;
    Ok(created(context.services.add_user(request).await?))
}

pub(crate) async fn update_user(context: Context, body: RequestBody) -> Result<Response, Problem> {
    #[derive(Default, Serialize, serde::Deserialize)]
    struct Change {
        password: Option<String>,
        roles: Option<Vec<String>>,
    }

    let Change { password, roles } = read(&context, body, &[], "").await?;
    // The service would keep the roles.
    if roles.as_ref().is_some_and(Vec::is_empty) {
        return Err(
            Problem::invalid("roles must not be empty").help("assign a role without grants, or delete the user")
        );
    }
    let request = SetUserRequest { name: subject(&context), password, roles: roles.unwrap_or_default() };
    Ok(respond(context.services.set_user(request).await.map_err(problem)?))
}

pub(crate) async fn delete_user(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.remove_user(RemoveUserRequest { name: subject(&context) }).await.map_err(problem)?))
}

pub(crate) async fn list_roles(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.list_roles(ListRolesRequest {}).await?))
}

pub(crate) async fn put_role(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let request = SetRoleRequest { name: subject(&context), ..read(&context, body, &["name"], "grants").await? };
    Ok(respond(context.services.set_role(request).await?))
}

pub(crate) async fn delete_role(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.remove_role(RemoveRoleRequest { name: subject(&context) }).await.map_err(problem)?))
}

pub(crate) async fn list_keys(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let keys = context.services.list_keys(ListKeysRequest {}).await?.into_inner().keys;
    Ok(json::ok(&json!({ "keys": Value::from_iter(keys.iter().map(|key| without_nulls(json!(key)))) })))
}

pub(crate) async fn create_key(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let request: CreateKeyRequest = read(&context, body, &[], "user").await?;
    Ok(created(context.services.create_key(request).await?))
}

pub(crate) async fn delete_key(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.remove_key(RemoveKeyRequest { id: subject(&context) }).await.map_err(problem)?))
}

pub(crate) async fn list_providers(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(context.services.list_providers(ListProvidersRequest {}).await?))
}

pub(crate) async fn put_provider(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let request =
        SetProviderRequest { name: subject(&context), settings: Some(read(&context, body, &[], "issuer").await?) };
    Ok(respond(context.services.set_provider(request).await?))
}

pub(crate) async fn delete_provider(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(respond(
        context.services.remove_provider(RemoveProviderRequest { name: subject(&context) }).await.map_err(problem)?,
    ))
}

pub(crate) async fn map_group(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let given = read(&context, body, &["provider", "group"], "roles").await?;
    let request = MapGroupRequest { provider: subject(&context), group: context.name(), ..given };
    Ok(respond(context.services.map_group(request).await.map_err(problem)?))
}

pub(crate) async fn unmap_group(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let request = MapGroupRequest { provider: subject(&context), group: context.name(), roles: Vec::new() };
    Ok(respond(context.services.map_group(request).await.map_err(problem)?))
}

pub(crate) async fn check_token(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let request: CheckTokenRequest = read(&context, body, &[], "token").await?;
    Ok(respond(context.services.check_token(request).await?))
}

/// Passes no gate, because its callers have no credentials yet.
pub(crate) async fn sign_in(context: Context, _: RequestBody) -> Result<Response, Problem> {
    Ok(json::ok(&json!(GetSignInResponse::from(&*context.catalog.access()))))
}
