//! `AccessService` on the client port of every node. Reads what this node knows, and forwards changes to the control
//! leader. Passwords and keys are hashed here, so that no other node ever sees them.

use super::caller::check_encrypted;
use super::verbs::Verb;
use super::{backups, exported_access};
use crate::gate::keys::{new_key, random};
use crate::gate::passwords::Hashing;
use crate::limits::MAP_WAIT_MS_MAX;
use crate::security::provider_keys::ProviderKeys;
use crate::view::View;
use phoenixmldb_access::{Call, Caller, Grant, names, roles};
use phoenixmldb_oidc::{discovery, settings};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::access_service_server::AccessService;
use phoenixmldb_proto::admin::{
    AddUserRequest, AddUserResponse, AllowHostsRequest, AllowHostsResponse, ChangePasswordRequest,
    ChangePasswordResponse, CheckTokenRequest, CheckTokenResponse, CreateCertificateRequest, CreateCertificateResponse,
    CreateKeyRequest, CreateKeyResponse, ExportAccessRequest, ExportAccessResponse, GetAuthoritiesRequest,
    GetAuthoritiesResponse, GetSignInRequest, GetSignInResponse, ImportAccessRequest, ImportAccessResponse, KeyInfo,
    ListKeysRequest, ListKeysResponse, ListProvidersRequest, ListProvidersResponse, ListRolesRequest,
    ListRolesResponse, ListUsersRequest, ListUsersResponse, MapGroupRequest, MapGroupResponse, ProviderInfo,
    RemoveKeyRequest, RemoveKeyResponse, RemoveProviderRequest, RemoveProviderResponse, RemoveRoleRequest,
    RemoveRoleResponse, RemoveUserRequest, RemoveUserResponse, RequireLoginRequest, RequireLoginResponse, RoleInfo,
    SetProviderRequest, SetProviderResponse, SetRoleRequest, SetRoleResponse, SetUserRequest, SetUserResponse,
    UserInfo, WhoAmIRequest, WhoAmIResponse,
};
use phoenixmldb_state::access::{changed, left_out};
use phoenixmldb_state::{AccessChange, AccessRefusal, HostChange, ProviderChange};
use phoenixmldb_types::access::{Access, Hidden, Key};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::generation::COMPLETE_UPGRADE;
use phoenixmldb_types::provider::provider_of;
use phoenixmldb_types::{Code, Feature, Network, NodeName};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

pub(crate) struct AccessRpc {
    view: View,
    clock: Arc<dyn Clock>,
    hashing: Hashing,
    provider_keys: Arc<ProviderKeys>,
}

fn refused(refusal: &AccessRefusal) -> PublicError {
    PublicError::new(refusal.code(), refusal.to_string()).help(refusal.help())
}

/// The refusal of a call whose subject does not exist, which is status 404 over HTTP.
fn not_found(refusal: &AccessRefusal) -> PublicError {
    refused(refusal).with("missing", "true")
}

fn name(text: &str) -> Result<String, PublicError> {
    names::name(text)
        .map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()).help("correct the name"))
}

fn role_names(roles: &[String]) -> Result<BTreeSet<String>, PublicError> {
    roles.iter().map(|role| name(role)).collect()
}

fn invalid_provider(why: String) -> PublicError {
    PublicError::new(Code::InvalidArgument, why).help("phoenixmldb-cluster oidc add --help")
}

fn names_labels<'a>(grants: impl IntoIterator<Item = &'a String>) -> bool {
    grants.into_iter().any(|grant| Grant::parse(grant).is_ok_and(|grant| grant.names_labels()))
}

fn identity(access: &Access, caller: &Caller) -> WhoAmIResponse {
    let token = caller.token.as_deref().cloned().unwrap_or_default();
    WhoAmIResponse {
        user: caller.user.clone().unwrap_or_default(),
        roles: if access.is_open() { Vec::new() } else { Vec::from_iter(caller.roles(access)) },
        grants: caller.rights.grants().map(|grant| grant.to_string()).collect(),
        open: access.is_open(),
        login_required: access.requires_login,
        name: token.name,
        groups: Vec::from_iter(token.groups),
    }
}

impl AccessRpc {
    pub(crate) fn new(view: View, clock: Arc<dyn Clock>, provider_keys: Arc<ProviderKeys>) -> Self {
        Self { view, clock, hashing: Hashing::default(), provider_keys }
    }

    /// Refuses a change that a controller of the previous release could not decode, or would apply differently.
    fn require(&self, feature: Feature) -> Result<(), PublicError> {
        if self.view.known_map()?.generation < feature.generation() {
            return Err(PublicError::new(Code::Refused, feature.refusal()).help(COMPLETE_UPGRADE));
        }
        Ok(())
    }

    /// The normal name of a provider that exists.
    fn provider(&self, given: &str) -> Result<String, PublicError> {
        let name = given.trim().to_lowercase();
        match self.access()?.providers.contains_key(&name) {
            true => Ok(name),
            false => Err(not_found(&AccessRefusal::ProviderNotFound(name))),
        }
    }

    fn access(&self) -> Result<Arc<Access>, PublicError> {
        Ok(self.view.known_map()?.access.clone())
    }

    /// Has the control leader carry out a change, and waits until this node goes by it. Returns the nodes that did not hear
    /// of it in time.
    async fn change<T>(&self, request: &Request<T>, change: AccessChange) -> Result<Vec<String>, PublicError> {
        let call = request.extensions().get::<Call>();
        let user = call.and_then(|call| call.caller.user.clone());
        if let Some(call) = call {
            call.note(change.about());
        }
        let done = self.view.client.change_access(&change, user.as_deref().unwrap_or("operator")).await?;
        let mut map = self.view.map.clone();
        let is_known = map.wait_for(|map| map.as_ref().is_some_and(|map| map.version >= done.map_version));
        let known = tokio::time::timeout(Duration::from_millis(MAP_WAIT_MS_MAX), is_known).await;
        let own: Option<&NodeName> = known.is_err().then_some(&self.view.own);
        let mut missing = done.missing_nodes;
        if let Some(own) = own.map(ToString::to_string).filter(|own| !missing.contains(own)) {
            missing.push(own);
        }
        Ok(missing)
    }
}

#[phoenixmldb_types::boxed]
impl AccessService for AccessRpc {
    async fn who_am_i(&self, request: Request<WhoAmIRequest>) -> Result<Response<WhoAmIResponse>, Status> {
        let access = self.access()?;
        let caller = request.extensions().get::<Call>().map(|call| call.caller.clone());
        let caller =
            caller.ok_or_else(|| PublicError::new(Code::Internal, "the request has not been authenticated"))?;
        Ok(Response::new(identity(&access, &caller)))
    }

    async fn change_password(
        &self,
        request: Request<ChangePasswordRequest>,
    ) -> Result<Response<ChangePasswordResponse>, Status> {
        check_encrypted(&request)?;
        let access = self.access()?;
        let user = request.extensions().get::<Call>().and_then(|call| call.caller.user.clone());
        let known = user.and_then(|user| access.users.get_key_value(&user).map(|(name, user)| (name.clone(), user)));
        let Some((name, known)) = known else {
            let message = "log in as a user before changing a password";
            return Err(PublicError::new(Code::Unauthenticated, message).help("phoenixmldb-cluster login").into());
        };
        let ChangePasswordRequest { old_password, new_password } = request.get_ref();
        if !self.hashing.verify(old_password.clone(), known.password.as_ref(), || None).await? {
            let message = "the old password is wrong";
            return Err(PublicError::new(Code::Unauthenticated, message).help("phoenixmldb-cluster passwd").into());
        }
        let password = Some(self.hashing.hash(new_password.clone()).await?);
        let missing_nodes = self.change(&request, AccessChange::SetUser { name, password, roles: None }).await?;
        Ok(Response::new(ChangePasswordResponse { missing_nodes }))
    }

    async fn list_users(&self, _: Request<ListUsersRequest>) -> Result<Response<ListUsersResponse>, Status> {
        let access = self.access()?;
        let keys = |name: &str| access.keys.values().filter(|key| key.user == name).count();
        let users = access.users.iter().map(|(name, user)| UserInfo {
            name: name.clone(),
            roles: user.roles.iter().cloned().collect(),
            has_password: user.password.is_some(),
            keys: u32::try_from(keys(name)).unwrap_or(u32::MAX),
            since_ms: user.since_ms,
        });
        Ok(Response::new(ListUsersResponse { users: users.collect() }))
    }

    async fn add_user(&self, request: Request<AddUserRequest>) -> Result<Response<AddUserResponse>, Status> {
        let AddUserRequest { name: given, password, roles } = request.get_ref();
        let (name, roles) = (name(given)?, role_names(roles)?);
        let password = match password {
            Some(password) => {
                check_encrypted(&request)?;
                Some(self.hashing.hash(password.clone()).await?)
            }
            None => None,
        };
        let transaction_key = Hidden(random::<32>());
        let missing_nodes =
            self.change(&request, AccessChange::AddUser { name, password, roles, transaction_key }).await?;
        Ok(Response::new(AddUserResponse { missing_nodes }))
    }

    async fn set_user(&self, request: Request<SetUserRequest>) -> Result<Response<SetUserResponse>, Status> {
        let SetUserRequest { name: given, password, roles } = request.get_ref();
        let name = name(given)?;
        if !self.access()?.users.contains_key(&name) {
            return Err(not_found(&AccessRefusal::UserNotFound(name)).into());
        }
        let roles = if roles.is_empty() { None } else { Some(role_names(roles)?) };
        let password = match password {
            Some(password) => {
                check_encrypted(&request)?;
                Some(self.hashing.hash(password.clone()).await?)
            }
            None => None,
        };
        let missing_nodes = self.change(&request, AccessChange::SetUser { name, password, roles }).await?;
        Ok(Response::new(SetUserResponse { missing_nodes }))
    }

    async fn remove_user(&self, request: Request<RemoveUserRequest>) -> Result<Response<RemoveUserResponse>, Status> {
        let name = name(&request.get_ref().name)?;
        if !self.access()?.users.contains_key(&name) {
            return Err(not_found(&AccessRefusal::UserNotFound(name)).into());
        }
        let missing_nodes = self.change(&request, AccessChange::RemoveUser { name }).await?;
        Ok(Response::new(RemoveUserResponse { missing_nodes }))
    }

    async fn list_roles(&self, _: Request<ListRolesRequest>) -> Result<Response<ListRolesResponse>, Status> {
        let access = self.access()?;
        let role = |name: &str| RoleInfo {
            name: name.to_owned(),
            grants: roles::grants(&access, name).iter().map(ToString::to_string).collect(),
            built_in: roles::built_in(name).is_some(),
        };
        let built_in = roles::all_built_in().map(|(name, _)| role(name));
        let others = access.roles.keys().filter(|name| roles::built_in(name).is_none()).map(|name| role(name));
        Ok(Response::new(ListRolesResponse { roles: built_in.chain(others).collect() }))
    }

    async fn set_role(&self, request: Request<SetRoleRequest>) -> Result<Response<SetRoleResponse>, Status> {
        let SetRoleRequest { name: given, grants } = request.get_ref();
        if names_labels(grants) {
            self.require(Feature::Labels)?;
        }
        let change = AccessChange::SetRole { name: name(given)?, grants: grants.clone() };
        let missing_nodes = self.change(&request, change).await?;
        Ok(Response::new(SetRoleResponse { missing_nodes }))
    }

    async fn remove_role(&self, request: Request<RemoveRoleRequest>) -> Result<Response<RemoveRoleResponse>, Status> {
        let name = name(&request.get_ref().name)?;
        if !self.access()?.roles.contains_key(&name) && !roles::is_fixed(&name) {
            return Err(not_found(&AccessRefusal::RoleNotFound(name)).into());
        }
        let missing_nodes = self.change(&request, AccessChange::RemoveRole { name }).await?;
        Ok(Response::new(RemoveRoleResponse { missing_nodes }))
    }

    async fn list_keys(&self, _: Request<ListKeysRequest>) -> Result<Response<ListKeysResponse>, Status> {
        let access = self.access()?;
        let key = |(id, key): (&String, &Key)| KeyInfo {
            id: id.clone(),
            user: key.user.clone(),
            since_ms: key.since_ms,
            ends_ms: key.ends_ms,
        };
        Ok(Response::new(ListKeysResponse { keys: access.keys.iter().map(key).collect() }))
    }

    async fn create_key(&self, request: Request<CreateKeyRequest>) -> Result<Response<CreateKeyResponse>, Status> {
        check_encrypted(&request)?;
        let CreateKeyRequest { user, valid_ms } = request.get_ref();
        let (id, hash, whole) = new_key();
        let now_ms = self.clock.wall_ms();
        let ends_ms = valid_ms.map(|valid_ms| now_ms.saturating_add(valid_ms));
        let key = Key { user: name(user)?, hash: Hidden(hash), since_ms: now_ms, ends_ms };
        let missing_nodes = self.change(&request, AccessChange::AddKey { id: id.clone(), key }).await?;
        Ok(Response::new(CreateKeyResponse { id, key: whole, missing_nodes }))
    }

    async fn remove_key(&self, request: Request<RemoveKeyRequest>) -> Result<Response<RemoveKeyResponse>, Status> {
        let id = request.get_ref().id.trim().to_owned();
        if !self.access()?.keys.contains_key(&id) {
            return Err(not_found(&AccessRefusal::KeyNotFound(id)).into());
        }
        let missing_nodes = self.change(&request, AccessChange::RemoveKey { id }).await?;
        Ok(Response::new(RemoveKeyResponse { missing_nodes }))
    }

    async fn create_certificate(
        &self,
        request: Request<CreateCertificateRequest>,
    ) -> Result<Response<CreateCertificateResponse>, Status> {
        let CreateCertificateRequest { user, key } = request.get_ref();
        let user = name(user)?;
        let verb = Verb::new(&request, "access", format!("key certificate {user}"));
        let client = &self.view.client;
        let certificate = verb.carry_out(client, client.certify_user(&user, key.clone())).await?.certificate;
        Ok(Response::new(CreateCertificateResponse { certificate }))
    }

    async fn require_login(
        &self,
        request: Request<RequireLoginRequest>,
    ) -> Result<Response<RequireLoginResponse>, Status> {
        let required = request.get_ref().required;
        let call = request.extensions().get::<Call>();
        if required && call.is_none_or(|call| call.caller.user.is_none()) {
            // Otherwise a wrong password would only be noticed when nobody can undo the step.
            let message = "log in first, to confirm that an administrator can authenticate";
            return Err(PublicError::new(Code::Refused, message).help("phoenixmldb-cluster login").into());
        }
        let missing_nodes = self.change(&request, AccessChange::RequireLogin { required }).await?;
        Ok(Response::new(RequireLoginResponse { missing_nodes }))
    }

    async fn allow_hosts(&self, request: Request<AllowHostsRequest>) -> Result<Response<AllowHostsResponse>, Status> {
        let AllowHostsRequest { networks, remove } = request.get_ref();
        let invalid = |why| PublicError::new(Code::InvalidArgument, why).help("phoenixmldb-cluster allow --help");
        let parsed: Result<BTreeSet<Network>, String> = networks.iter().map(|text| text.parse()).collect();
        let parsed = parsed.map_err(invalid)?;
        if parsed.is_empty() {
            return Err(invalid("at least one address or network is required".to_owned()).into());
        }
        self.require(Feature::SecureDefaults)?;
        if let Some(call) = request.extensions().get::<Call>() {
            parsed.iter().for_each(|network| call.note(&network.to_string()));
        }
        let change = if *remove { HostChange::Disallow(parsed) } else { HostChange::Allow(parsed) };
        let missing_nodes = self.change(&request, AccessChange::Hosts(change)).await?;
        Ok(Response::new(AllowHostsResponse { missing_nodes }))
    }

    async fn export_access(
        &self,
        request: Request<ExportAccessRequest>,
    ) -> Result<Response<ExportAccessResponse>, Status> {
        let map = self.view.known_map()?;
        let visible = exported_access::visible_to(&backups::admitted(&request)?.caller, &map.access);
        if exported_access::has_passwords(&visible) {
            check_encrypted(&request)?;
        }
        Ok(Response::new(ExportAccessResponse {
            access: exported_access::write(&visible)?.into(),
            settings: exported_access::settings(&map.settings),
            tls_required: map.security.level == phoenixmldb_types::SecurityLevel::Clients,
        }))
    }

    async fn import_access(
        &self,
        request: Request<ImportAccessRequest>,
    ) -> Result<Response<ImportAccessResponse>, Status> {
        let (backup, before) = (exported_access::read(&request.get_ref().access)?, self.access()?);
        if exported_access::has_hashes(&backup) {
            check_encrypted(&request)?;
        }
        if names_labels(backup.roles.values().flatten()) {
            self.require(Feature::Labels)?;
        }
        if !backup.providers.is_empty() || !backup.former_issuers.is_empty() {
            self.require(Feature::Providers)?;
        }
        let left_out: Vec<String> = left_out(&before, &backup).into_iter().cloned().collect();
        let users = u32::try_from(backup.users.len() - left_out.len()).unwrap_or(u32::MAX);
        let change = AccessChange::Import { access: Access { transaction_key: Hidden(random::<32>()), ..backup } };
        let missing_nodes = match request.get_ref().dry_run {
            true => changed(&before, &change, 0)
                .map(|_| Vec::new())
                .map_err(|refusal| phoenixmldb_controller::controller::refused(&refusal))?,
            false => self.change(&request, change).await?,
        };
        // The containers appear in a later map than their protection, so no node serves them without it.
        let finish = request.get_ref().finish.clone().filter(|_| !request.get_ref().dry_run);
        let finished = finish.is_some();
        if let Some(finish) = finish {
            self.view.client.mark_restore(&finish.mark.unwrap_or_default(), Some(finish.restored_timestamp)).await?;
        }
        Ok(Response::new(ImportAccessResponse { missing_nodes, users, left_out, finished }))
    }

    async fn list_providers(
        &self,
        _: Request<ListProvidersRequest>,
    ) -> Result<Response<ListProvidersResponse>, Status> {
        let providers =
            self.access()?.providers.iter().map(|(name, provider)| ProviderInfo::new(name, provider)).collect();
        Ok(Response::new(ListProvidersResponse { providers }))
    }

    async fn set_provider(
        &self,
        request: Request<SetProviderRequest>,
    ) -> Result<Response<SetProviderResponse>, Status> {
        self.require(Feature::Providers)?;
        let SetProviderRequest { name, settings } = request.get_ref().clone();
        let name = names::name(&name)
            .map_err(|error| invalid_provider(error.to_string().replace("user or role", "provider")))?;
        let settings = settings::complete(settings.unwrap_or_default().into()).map_err(invalid_provider)?;
        let set = |discovery| AccessChange::Provider {
            name: name.clone(),
            change: ProviderChange::Set(Box::new((settings.clone(), discovery))),
        };
        // Only an administrator may make a node send a request, and a cluster without users has none.
        changed(&*self.access()?, &set(Default::default()), 0)
            .map_err(|refusal| phoenixmldb_controller::controller::refused(&refusal))?;
        let discovery = discovery::discover(&settings).await.map_err(|error| {
            PublicError::new(Code::Refused, error.0)
                .help("check the issuer, and that every node can reach it; for a private CA, use oidc add --ca-file")
        })?;
        Ok(Response::new(SetProviderResponse { missing_nodes: self.change(&request, set(discovery)).await? }))
    }

    async fn remove_provider(
        &self,
        request: Request<RemoveProviderRequest>,
    ) -> Result<Response<RemoveProviderResponse>, Status> {
        let change =
            AccessChange::Provider { name: self.provider(&request.get_ref().name)?, change: ProviderChange::Remove };
        Ok(Response::new(RemoveProviderResponse { missing_nodes: self.change(&request, change).await? }))
    }

    async fn map_group(&self, request: Request<MapGroupRequest>) -> Result<Response<MapGroupResponse>, Status> {
        let MapGroupRequest { provider, group, roles } = request.get_ref();
        let (name, roles) = (self.provider(provider)?, role_names(roles)?);
        let invalid = |why: String| invalid_provider(why).help("phoenixmldb-cluster oidc ls");
        settings::check_text("a group", group).map_err(invalid)?;
        // A misspelled group must not look as if it had lost its roles.
        let is_mapped = self.access()?.providers.get(&name).is_some_and(|it| it.mappings.contains_key(group));
        if group.is_empty() || roles.is_empty() && !is_mapped {
            return Err(invalid(format!("identity provider {name} has no group {group:?}"))
                .with("missing", "true")
                .into());
        }
        let change = AccessChange::Provider { name, change: ProviderChange::Map { group: group.clone(), roles } };
        Ok(Response::new(MapGroupResponse { missing_nodes: self.change(&request, change).await? }))
    }

    async fn check_token(&self, request: Request<CheckTokenRequest>) -> Result<Response<CheckTokenResponse>, Status> {
        check_encrypted(&request)?;
        let CheckTokenRequest { token, provider } = request.get_ref();
        let expected = (!provider.is_empty()).then(|| self.provider(provider)).transpose()?;
        let access = self.access()?;
        let rejected =
            |reason: String, help: String| CheckTokenResponse { reason, help, ..CheckTokenResponse::default() };
        Ok(Response::new(match self.provider_keys.verify(token.trim(), &access).await {
            Ok(caller) => match provider_of(caller.shown())
                .filter(|found| expected.as_deref().is_some_and(|name| name != *found))
            {
                Some(other) => {
                    rejected(format!("the token is from provider {other}"), format!("check it against {other}"))
                }
                None => CheckTokenResponse {
                    accepted: true,
                    caller: Some(identity(&access, &caller)),
                    ..CheckTokenResponse::default()
                },
            },
            Err(rejection) => rejected(rejection.to_string(), rejection.help()),
        }))
    }

    async fn get_sign_in(&self, _: Request<GetSignInRequest>) -> Result<Response<GetSignInResponse>, Status> {
        Ok(Response::new(GetSignInResponse::from(&*self.access()?)))
    }

    async fn get_authorities(
        &self,
        _: Request<GetAuthoritiesRequest>,
    ) -> Result<Response<GetAuthoritiesResponse>, Status> {
        let authorities = self.view.known_map()?.security.node_authorities.concat();
        Ok(Response::new(GetAuthoritiesResponse { authorities }))
    }
}
