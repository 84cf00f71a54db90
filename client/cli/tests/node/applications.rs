//! The application service of a node that has the application `shop` and the broken endpoint `report`.

use super::{Answer, BEGUN_MS, DocumentNode};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::*;
use phoenixmldb_types::Code;
use tonic::{Request, Response, Status};

const STORED_MODULE: &str = "module namespace shop = 'urn:shop';\ndeclare variable $shop:tax := 7;\n";

fn resource_function(name: &str, path: &str) -> EndpointInfo {
    EndpointInfo {
        name: name.into(),
        version: 7,
        path: path.into(),
        template: path.into(),
        methods: vec!["GET".into(), "HEAD".into()],
        media_type: "text/html".into(),
        application: "shop".into(),
        module: "urn:shop".into(),
        role: "clerk".into(),
        is_public: true,
        ..EndpointInfo::default()
    }
}

fn routes() -> Vec<EndpointInfo> {
    vec![resource_function("shop.home", "/app/shop"), resource_function("shop.order", "/app/shop/{$id}")]
}

fn broken() -> EndpointInfo {
    let error = "function shop:total#0 is not declared".into();
    EndpointInfo { name: "report".into(), version: 7, path: "/app/report".into(), error, ..EndpointInfo::default() }
}

fn change(action: &str, kind: &str, name: &str) -> DeploymentChange {
    DeploymentChange { kind: kind.into(), name: name.into(), action: action.into(), ..DeploymentChange::default() }
}

fn not_found(kind: &str, name: &str) -> Status {
    let error = PublicError::new(Code::DocumentNotFound, format!("the {kind} {name:?} does not exist"));
    error.help(format!("phoenixmldb-cluster {kind} ls")).into()
}

/// The only static error is the variable `$nothing` on the first line.
fn static_error(source: &str) -> Option<PublicError> {
    let column = source.find("$nothing")? + 1;
    let error = PublicError::new(Code::QueryStatic, "variable $nothing is not declared");
    Some(error.with("xquery_code", "XPST0008").with("line", 1).with("column", column))
}

#[tonic::async_trait]
impl ApplicationServiceStub for DocumentNode {
    /// The application `stuck` never accepts its uploads, and `privileged` needs the permission `admin`.
    async fn deploy(&self, request: Request<DeployRequest>) -> Answer<DeployResponse> {
        let DeployRequest { name, files, dry_run, list_obstacles } = request.into_inner();
        if list_obstacles {
            let whole = Obstacle {
                file: "sum.xq".into(),
                message: "not supported".into(),
                is_warning: true,
                ..Default::default()
            };
            let placed =
                Obstacle { line: 1, column: 5, message: "not declared".into(), is_warning: false, ..whole.clone() };
            return Ok(Response::new(DeployResponse { obstacles: vec![whole, placed], ..Default::default() }));
        }
        if name == "privileged" {
            let error = PublicError::new(Code::PermissionDenied, "the role clerk is not yours");
            return Err(error.help("ask an administrator").with("needs", "admin").into());
        }
        let mut response = DeployResponse { path: "/app/shop".into(), endpoints: routes(), ..Default::default() };
        for ApplicationFile { path, content, .. } in files {
            let text = String::from_utf8_lossy(content.as_deref().unwrap_or_default()).into_owned();
            if let Some(error) = static_error(&text) {
                return Err(error.with("file", path).into());
            }
            if path.starts_with("static/") {
                response.changes.push(change("add", "static", &path));
                if !dry_run && (content.is_none() || name == "stuck") {
                    response.missing_files.push(path);
                }
            } else if path.ends_with(".xqm") && text != STORED_MODULE {
                let (before, after) = if dry_run { (STORED_MODULE.into(), text) } else { Default::default() };
                response.changes.push(DeploymentChange { before, after, ..change("change", "module", "urn:shop") });
                response.warnings.push("the role clerk does not exist".into());
            }
        }
        Ok(Response::new(DeployResponse { application: name, ..response }))
    }

    async fn undeploy(&self, request: Request<UndeployRequest>) -> Answer<DeployResponse> {
        let application = request.into_inner().name;
        if application != "shop" {
            return Err(not_found("application", &application));
        }
        let changes = vec![change("remove", "module", "urn:shop")];
        Ok(Response::new(DeployResponse { application, path: "/app/shop".into(), changes, ..Default::default() }))
    }

    async fn list_applications(&self, _: Request<ListApplicationsRequest>) -> Answer<ListApplicationsResponse> {
        let shop = ApplicationInfo {
            name: "shop".into(),
            path: "/app/shop".into(),
            version: 7,
            modified_ms: BEGUN_MS,
            modules: vec!["urn:shop".into()],
            endpoints: 2,
            static_files: 1,
        };
        Ok(Response::new(ListApplicationsResponse { applications: vec![shop] }))
    }

    async fn list_endpoints(&self, _: Request<ListEndpointsRequest>) -> Answer<ListEndpointsResponse> {
        Ok(Response::new(ListEndpointsResponse { endpoints: [vec![broken()], routes()].concat() }))
    }

    async fn get_endpoint(&self, request: Request<GetEndpointRequest>) -> Answer<GetEndpointResponse> {
        let name = request.into_inner().name;
        if name != "report" {
            return Err(not_found("endpoint", &name));
        }
        Ok(Response::new(GetEndpointResponse { endpoint: Some(broken()), source: "shop:total()\n".into() }))
    }

    async fn put_endpoint(&self, request: Request<PutEndpointRequest>) -> Answer<PutEndpointResponse> {
        let PutEndpointRequest { name, source } = request.into_inner();
        if let Some(error) = static_error(&source) {
            return Err(error.into());
        }
        let created = name != "report";
        let path = format!("/app/{name}");
        let endpoint = EndpointInfo { name, version: 8, path, methods: vec!["GET".into()], ..EndpointInfo::default() };
        Ok(Response::new(PutEndpointResponse { endpoint: Some(endpoint), created }))
    }

    async fn delete_endpoint(&self, request: Request<DeleteEndpointRequest>) -> Answer<DeleteEndpointResponse> {
        let DeleteEndpointRequest { name, if_exists } = request.into_inner();
        let deleted = name == "report";
        if !deleted && !if_exists {
            return Err(not_found("endpoint", &name));
        }
        Ok(Response::new(DeleteEndpointResponse { deleted }))
    }

    async fn put_module(&self, request: Request<PutModuleRequest>) -> Answer<PutModuleResponse> {
        let PutModuleRequest { source, allow_incomplete } = request.into_inner();
        let mut response = PutModuleResponse { namespace: "urn:shop".into(), ..PutModuleResponse::default() };
        if !source.contains("urn:later") {
            response.broken_endpoints.push(broken());
        } else if allow_incomplete {
            response.warning = "module urn:later is not stored".into();
        } else {
            return Err(PublicError::new(Code::QueryStatic, "module urn:later is not stored").into());
        }
        Ok(Response::new(response))
    }

    async fn delete_module(&self, _: Request<DeleteModuleRequest>) -> Answer<DeleteModuleResponse> {
        Ok(Response::new(DeleteModuleResponse { deleted: true, broken_endpoints: vec![broken()] }))
    }
}
