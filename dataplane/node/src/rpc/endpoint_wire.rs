//! Carries the rights, the code and the request of an endpoint to the node that runs its update.

use super::wire::invalid;
use crate::limits::FORWARDED_CODE_BYTES_MAX;
use phoenixmldb_access::EndpointCall;
use phoenixmldb_proto::internal::{self, ForwardedEndpoint, ForwardedInvocation, NamedText};
use phoenixmldb_xquery::web::{CodeVersion, EndpointCode, Invocation, Request};
use std::sync::Arc;
use tonic::Status;

/// The media type with which the HTTP API serves a file of this name.
pub type MediaTypeOf = fn(&str) -> Option<&'static str>;

/// A session and the files of an application stay with the node that has received the request.
pub(super) fn may_forward(Invocation { code, request, .. }: &Invocation) -> bool {
    let code_bytes: usize = code.modules.values().map(|text| text.len()).sum();
    request.session_id.is_empty() && code.files.is_none() && code_bytes <= FORWARDED_CODE_BYTES_MAX
}

pub(super) fn call_to_wire(EndpointCall { names, role, is_public }: &EndpointCall) -> ForwardedEndpoint {
    ForwardedEndpoint { names: names.clone(), role: role.clone(), is_public: *is_public }
}

pub(super) fn call_from_wire(ForwardedEndpoint { names, role, is_public }: ForwardedEndpoint) -> EndpointCall {
    EndpointCall { names, role, is_public }
}

fn named(name: &str, text: &str) -> NamedText {
    NamedText { name: name.to_owned(), text: text.to_owned() }
}

pub(super) fn invocation_to_wire(invocation: &Invocation) -> ForwardedInvocation {
    let Invocation { code, request, .. } = invocation;
    let pairs = |pairs: &[(String, String)]| pairs.iter().map(|(name, text)| named(name, text)).collect();
    let version = |CodeVersion { container, document, version }: &CodeVersion| internal::CodeVersion {
        container: container.clone(),
        document: document.clone(),
        version: *version,
    };
    ForwardedInvocation {
        code_digest: code.digest.to_vec().into(),
        modules: code.modules.iter().map(|(namespace, text)| named(namespace, text)).collect(),
        imports_as_caller: invocation.imports_as_caller,
        needs_single_json: invocation.needs_single_json,
        method: request.method.clone(),
        path: request.path.clone(),
        query: request.query.clone(),
        base_path: request.base_path.clone(),
        parameters: pairs(&request.parameters),
        headers: pairs(&request.headers),
        cookies: pairs(&request.cookies),
        origin: request.origin.clone(),
        client_address: request.client_address.clone(),
        unverified_versions: code.versions.iter().filter(|_| invocation.may_be_outdated).map(version).collect(),
    }
}

pub(super) fn invocation_from_wire(
    wire: ForwardedInvocation,
    media_type_of: MediaTypeOf,
) -> Result<Invocation, Status> {
    let pairs = |pairs: Vec<NamedText>| pairs.into_iter().map(|pair| (pair.name, pair.text)).collect();
    let version = |internal::CodeVersion { container, document, version }| CodeVersion { container, document, version };
    let code = EndpointCode {
        versions: wire.unverified_versions.into_iter().map(version).collect(),
        digest: wire.code_digest[..].try_into().map_err(|error| invalid("code_digest", error))?,
        modules: wire.modules.into_iter().map(|module| (module.name, module.text.into())).collect(),
        ..EndpointCode::default()
    };
    let request = Request {
        method: wire.method,
        path: wire.path,
        query: wire.query,
        base_path: wire.base_path,
        parameters: pairs(wire.parameters),
        headers: pairs(wire.headers),
        cookies: pairs(wire.cookies),
        origin: wire.origin,
        client_address: wire.client_address,
        media_type_of: Some(media_type_of),
        ..Request::default()
    };
    Ok(Invocation {
        may_be_outdated: !code.versions.is_empty(),
        code: Arc::new(code),
        imports_as_caller: wire.imports_as_caller,
        needs_single_json: wire.needs_single_json,
        request,
        session_change: std::sync::Mutex::default(),
    })
}
