//! Authentication and authorization: users, roles, API keys and identity providers.

use crate::encryption::refuse;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::admin::access_service_client::AccessServiceClient;
use phoenixmldb_proto::admin::{
    AddUserRequest, AllowHostsRequest, ChangePasswordRequest, CheckTokenRequest, CheckTokenResponse,
    CreateCertificateRequest, CreateKeyRequest, CreateKeyResponse, ExportAccessRequest, ExportAccessResponse,
    GetAuthoritiesRequest, GetSignInRequest, ImportAccessRequest, ImportAccessResponse, KeyInfo, ListKeysRequest,
    ListProvidersRequest, ListRolesRequest, ListUsersRequest, MapGroupRequest, ProviderInfo, ProviderSettings,
    RemoveKeyRequest, RemoveProviderRequest, RemoveRoleRequest, RemoveUserRequest, RequireLoginRequest, RoleInfo,
    SetProviderRequest, SetRoleRequest, SetUserRequest, SignInProvider, UserInfo, WhoAmIRequest, WhoAmIResponse,
};
use phoenixmldb_tls::{fingerprint, new_key};
use std::time::Duration;

fn access(channel: Channel) -> AccessServiceClient<Channel> {
    AccessServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// Nodes that did not receive a change in time and still apply the previous state. Usually empty.
pub type MissingNodes = Vec<String>;

/// The certificate authority (CA) that signs the cluster's node certificates, as reported by a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Authority {
    /// The CA certificate in PEM format, for [`Tls::ca`](crate::Tls::ca).
    pub certificate: String,
    /// The certificate's SHA-256 fingerprint in hexadecimal, as shown by `phoenixmldb-cluster secure`.
    pub fingerprint: String,
}

impl Client {
    /// Returns the identity and permissions of this client.
    pub async fn who_am_i(&self) -> Result<WhoAmIResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(WhoAmIRequest {});
            async move { Ok(access(channel).who_am_i(request).await?.into_inner()) }
        })
        .await
    }

    /// Changes the password of this client's user. The client keeps sending the old password, so create a new client
    /// afterwards.
    ///
    /// Errors: `UNAUTHENTICATED` if the old password is wrong; `INVALID_ARGUMENT` if the new one is too short.
    pub async fn change_password(&self, old: &str, new: &str) -> Result<MissingNodes, ClientError> {
        let message = ChangePasswordRequest { old_password: old.to_owned(), new_password: new.to_owned() };
        self.run_once(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).change_password(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Lists all users.
    pub async fn list_users(&self) -> Result<Vec<UserInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListUsersRequest {});
            async move { Ok(access(channel).list_users(request).await?.into_inner().users) }
        })
        .await
    }

    /// Creates a user. A user without a password cannot use password authentication. The first user must have the
    /// `admin` role.
    ///
    /// Errors: `REFUSED` if the user already exists; `INVALID_ARGUMENT` if a role does not exist.
    pub async fn add_user(
        &self,
        name: &str,
        password: Option<&str>,
        roles: Vec<String>,
    ) -> Result<MissingNodes, ClientError> {
        let message = AddUserRequest { name: name.to_owned(), password: password.map(str::to_owned), roles };
        self.run_once(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).add_user(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Changes a user's password, roles, or both. If no roles are given, the roles are unchanged.
    pub async fn set_user(
        &self,
        name: &str,
        password: Option<&str>,
        roles: Vec<String>,
    ) -> Result<MissingNodes, ClientError> {
        let message = SetUserRequest { name: name.to_owned(), password: password.map(str::to_owned), roles };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).set_user(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Removes a user and all of the user's API keys.
    pub async fn remove_user(&self, name: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveUserRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_user(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Lists all roles and their permissions.
    pub async fn list_roles(&self) -> Result<Vec<RoleInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListRolesRequest {});
            async move { Ok(access(channel).list_roles(request).await?.into_inner().roles) }
        })
        .await
    }

    /// Replaces a role's grants, such as `put,query:orders*`. Creates the role if it does not exist.
    pub async fn set_role(&self, name: &str, grants: Vec<String>) -> Result<MissingNodes, ClientError> {
        let message = SetRoleRequest { name: name.to_owned(), grants };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).set_role(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Removes a role. The role must not be assigned to any user.
    pub async fn remove_role(&self, name: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveRoleRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_role(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Lists all API keys, without their secrets.
    pub async fn list_keys(&self) -> Result<Vec<KeyInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListKeysRequest {});
            async move { Ok(access(channel).list_keys(request).await?.into_inner().keys) }
        })
        .await
    }

    /// Creates an API key that authenticates as `user`. The key is returned only once, in this response.
    pub async fn create_key(&self, user: &str, valid: Option<Duration>) -> Result<CreateKeyResponse, ClientError> {
        let valid_ms = valid.map(|valid| u64::try_from(valid.as_millis()).unwrap_or(u64::MAX));
        let message = CreateKeyRequest { user: user.to_owned(), valid_ms };
        self.run_once(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).create_key(request).await?.into_inner()) }
        })
        .await
    }

    /// Creates a client certificate that authenticates as `user`, as an alternative to an API key. The certificate is
    /// valid for one year, provided that the user still exists. Returns the certificate and its private key in PEM
    /// format, for use with [`Tls`](crate::Tls). The private key never leaves this process.
    ///
    /// Errors: `REFUSED` if TLS between nodes is not enabled.
    pub async fn create_certificate(&self, user: &str) -> Result<String, ClientError> {
        let (key, public) = new_key().map_err(|error| ClientError::Options(refuse(error)))?;
        let message = CreateCertificateRequest { user: user.to_owned(), key: public.into() };
        let certificate = self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(access(channel).create_certificate(request).await?.into_inner().certificate) }
        });
        Ok(certificate.await? + &key)
    }

    /// Revokes an API key by its public ID.
    pub async fn remove_key(&self, id: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveKeyRequest { id: id.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_key(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Lists the identity providers, with their mapped groups.
    pub async fn list_providers(&self) -> Result<Vec<ProviderInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListProvidersRequest {});
            async move { Ok(access(channel).list_providers(request).await?.into_inner().providers) }
        })
        .await
    }

    /// Adds an OpenID Connect provider, or replaces its settings.
    ///
    /// Errors: `REFUSED` if its keys cannot be fetched, or the name belongs to another issuer.
    pub async fn set_provider(&self, name: &str, settings: ProviderSettings) -> Result<MissingNodes, ClientError> {
        let message = SetProviderRequest { name: name.to_owned(), settings: Some(settings) };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).set_provider(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Removes an identity provider, whose tokens are rejected from then on.
    pub async fn remove_provider(&self, name: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveProviderRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_provider(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Replaces the roles of a provider's group, or of all its users for `*`. Without roles, the mapping is removed.
    pub async fn map_group(
        &self,
        provider: &str,
        group: &str,
        roles: Vec<String>,
    ) -> Result<MissingNodes, ClientError> {
        let message = MapGroupRequest { provider: provider.to_owned(), group: group.to_owned(), roles };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).map_group(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Reports whom a token identifies, or why it is rejected. With a provider, the token must be from that one.
    pub async fn check_token(&self, token: &str, provider: Option<&str>) -> Result<CheckTokenResponse, ClientError> {
        let message = CheckTokenRequest { token: token.to_owned(), provider: provider.unwrap_or_default().to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).check_token(request).await?.into_inner()) }
        })
        .await
    }

    /// Lists the providers through which people can sign in. Requires no authentication.
    pub async fn get_sign_in(&self) -> Result<Vec<SignInProvider>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetSignInRequest {});
            async move { Ok(access(channel).get_sign_in(request).await?.into_inner().providers) }
        })
        .await
    }

    /// Enables or disables mandatory authentication. Only an authenticated client can enable it.
    pub async fn require_login(&self, required: bool) -> Result<MissingNodes, ClientError> {
        self.run(None, |channel| {
            let request = self.request(RequireLoginRequest { required });
            async move { Ok(access(channel).require_login(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Adds trusted hosts, from which requests need no credentials, or removes them. Each is an IP address or a network in CIDR
    /// notation.
    pub async fn allow_hosts(&self, networks: &[String], remove: bool) -> Result<MissingNodes, ClientError> {
        let message = AllowHostsRequest { networks: networks.to_vec(), remove };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).allow_hosts(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Exports all users, roles and API keys for [`Client::import_access`]. An administrator's export contains password hashes, so
    /// keep it secret. Other callers receive what [`Client::export_configuration`] describes.
    ///
    /// Errors: `REFUSED` if the export has hashes and the connection is neither encrypted nor local.
    pub async fn export_access(&self) -> Result<Vec<u8>, ClientError> {
        Ok(self.export_configuration().await?.access.to_vec())
    }

    /// Exports the access control and the settings for a backup. It needs `monitor`. Users, roles and API keys are included for a
    /// user who also has `get` on all containers, and password hashes for an administrator.
    pub async fn export_configuration(&self) -> Result<ExportAccessResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ExportAccessRequest {});
            async move { Ok(access(channel).export_access(request).await?.into_inner()) }
        })
        .await
    }

    /// Atomically imports the output of [`Client::export_access`]. Existing users are unchanged. If authentication was
    /// required at the time of the export, it is required afterwards. With `dry_run`, the import is only validated.
    ///
    /// Errors: `REFUSED` if a role exists with different permissions; `INVALID_ARGUMENT` if the data is not a valid
    /// export.
    pub async fn import_access(&self, exported: &[u8], dry_run: bool) -> Result<ImportAccessResponse, ClientError> {
        self.import_access_with(ImportAccessRequest { access: exported.to_vec().into(), dry_run, finish: None }).await
    }

    /// Like [`Client::import_access`], and can end a restore in the same call.
    pub async fn import_access_with(&self, message: ImportAccessRequest) -> Result<ImportAccessResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).import_access(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns the cluster's newest CA, or `None` if it has none. Requires no authentication. Over an unverified
    /// connection the response can be forged, so check the fingerprint before you trust it.
    pub async fn get_authority(&self) -> Result<Option<Authority>, ClientError> {
        const ENDS: &str = "-----END CERTIFICATE-----";
        let all = self.run(None, |channel| {
            let request = self.request(GetAuthoritiesRequest {});
            async move { Ok(access(channel).get_authorities(request).await?.into_inner().authorities) }
        });
        // The fingerprint is that of the first one, and vouches for no other.
        let Some(certificate) = all.await?.split_once(ENDS).map(|(first, _)| format!("{first}{ENDS}\n")) else {
            return Ok(None);
        };
        let fingerprint = fingerprint(&certificate).map_err(|error| ClientError::Options(refuse(error)))?;
        Ok(Some(Authority { certificate, fingerprint }))
    }
}
