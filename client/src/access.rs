//! Calls about who may use the cluster: users, roles, keys.

use crate::encryption::refuse;
use crate::sign_in::Channel;
use crate::{Client, ClientError};
use phoenixmldb_proto::admin::access_service_client::AccessServiceClient;
use phoenixmldb_proto::admin::{
    AddUserRequest, ChangePasswordRequest, CreateCertificateRequest, CreateKeyRequest, CreateKeyResponse,
    ExportAccessRequest, GetAuthoritiesRequest, ImportAccessRequest, ImportAccessResponse, KeyInfo, ListKeysRequest,
    ListRolesRequest, ListUsersRequest, RemoveKeyRequest, RemoveRoleRequest, RemoveUserRequest, RequireLoginRequest,
    RoleInfo, SetRoleRequest, SetUserRequest, UserInfo, WhoAmIRequest, WhoAmIResponse,
};
use phoenixmldb_tls::{fingerprint, new_key};
use std::time::Duration;

fn access(channel: Channel) -> AccessServiceClient<Channel> {
    AccessServiceClient::new(channel)
}

/// Nodes that did not hear of a change in time, and still go by what held before. Mostly none.
pub type MissingNodes = Vec<String>;

/// The authority that signs the nodes of a cluster, as a node has told it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Authority {
    /// Its certificate in PEM form, for [`Tls::ca`](crate::Tls::ca).
    pub certificate: String,
    /// The SHA-256 of that certificate, in hexadecimal digits, as `phoenixmldb-cluster secure` shows it.
    pub fingerprint: String,
}

impl Client {
    /// Who this client is to the cluster, and what it may do.
    pub async fn who_am_i(&self) -> Result<WhoAmIResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(WhoAmIRequest {});
            async move { Ok(access(channel).who_am_i(request).await?.into_inner()) }
        })
        .await
    }

    /// Gives the user of this client another password. The client itself goes on with the old one, so make a new client.
    ///
    /// Refusals: `UNAUTHENTICATED`, when the old password is wrong; `INVALID_ARGUMENT`, when the new one is too short.
    pub async fn change_password(&self, old: &str, new: &str) -> Result<MissingNodes, ClientError> {
        let message = ChangePasswordRequest { old_password: old.to_owned(), new_password: new.to_owned() };
        self.run_once(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).change_password(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// All users.
    pub async fn list_users(&self) -> Result<Vec<UserInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListUsersRequest {});
            async move { Ok(access(channel).list_users(request).await?.into_inner().users) }
        })
        .await
    }

    /// Adds a user. Without a password the user signs in with keys only. The first user has to have the role `admin`.
    ///
    /// Refusals: `REFUSED`, when there is a user of this name; `INVALID_ARGUMENT`, when there is no such role.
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

    /// Gives a user another password, other roles, or both. Without roles they stay.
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

    /// Removes a user with all keys.
    pub async fn remove_user(&self, name: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveUserRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_user(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// All roles, with what they allow.
    pub async fn list_roles(&self) -> Result<Vec<RoleInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListRolesRequest {});
            async move { Ok(access(channel).list_roles(request).await?.into_inner().roles) }
        })
        .await
    }

    /// Gives a role these grants, and no others: `put,query:orders*`. A new role is created.
    pub async fn set_role(&self, name: &str, grants: Vec<String>) -> Result<MissingNodes, ClientError> {
        let message = SetRoleRequest { name: name.to_owned(), grants };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).set_role(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Removes a role that no user has.
    pub async fn remove_role(&self, name: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveRoleRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_role(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// All keys, without what is secret in them.
    pub async fn list_keys(&self) -> Result<Vec<KeyInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListKeysRequest {});
            async move { Ok(access(channel).list_keys(request).await?.into_inner().keys) }
        })
        .await
    }

    /// Makes a key, with which programs sign in as a user. Only this answer has the key.
    pub async fn create_key(&self, user: &str, valid: Option<Duration>) -> Result<CreateKeyResponse, ClientError> {
        let valid_ms = valid.map(|valid| u64::try_from(valid.as_millis()).unwrap_or(u64::MAX));
        let message = CreateKeyRequest { user: user.to_owned(), valid_ms };
        self.run_once(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).create_key(request).await?.into_inner()) }
        })
        .await
    }

    /// Makes a certificate, with which programs sign in as a user instead of a key. It holds for a year, and as long as there is
    /// the user. Returns it with its key, in PEM form, as [`Tls`](crate::Tls) takes both. The key never leaves this process.
    ///
    /// Refusal: `REFUSED`, while nodes do not encrypt what they send each other.
    pub async fn create_certificate(&self, user: &str) -> Result<String, ClientError> {
        let (key, public) = new_key().map_err(|error| ClientError::Options(refuse(error)))?;
        let message = CreateCertificateRequest { user: user.to_owned(), key: public.into() };
        let certificate = self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(access(channel).create_certificate(request).await?.into_inner().certificate) }
        });
        Ok(certificate.await? + &key)
    }

    /// Removes a key, by the part of it that is no secret.
    pub async fn remove_key(&self, id: &str) -> Result<MissingNodes, ClientError> {
        let message = RemoveKeyRequest { id: id.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).remove_key(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// Refuses callers without a login from now on, or lets them in again. Only a client that has signed in may refuse them.
    pub async fn require_login(&self, required: bool) -> Result<MissingNodes, ClientError> {
        self.run(None, |channel| {
            let request = self.request(RequireLoginRequest { required });
            async move { Ok(access(channel).require_login(request).await?.into_inner().missing_nodes) }
        })
        .await
    }

    /// All users, roles and keys, for [`Client::import_access`]. The hashes of passwords are in it: keep it as a secret.
    ///
    /// Refusal: `REFUSED`, over a connection that others can read.
    pub async fn export_access(&self) -> Result<Vec<u8>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ExportAccessRequest {});
            async move { Ok(access(channel).export_access(request).await?.into_inner().access.to_vec()) }
        })
        .await
    }

    /// Adds what [`Client::export_access`] gave, all or nothing. Users that the cluster has stay as they are, and logins are
    /// required afterwards if they were then. With `dry_run` it is only checked.
    ///
    /// Refusals: `REFUSED`, when a role allows something else here; `INVALID_ARGUMENT`, when the bytes are no such export.
    pub async fn import_access(&self, exported: &[u8], dry_run: bool) -> Result<ImportAccessResponse, ClientError> {
        let message = ImportAccessRequest { access: exported.to_vec().into(), dry_run };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(access(channel).import_access(request).await?.into_inner()) }
        })
        .await
    }

    /// The newest authority of the cluster; `None`: it has none. It needs no login. Over a connection that was not verified anybody
    /// may have answered: compare the fingerprint before you trust it.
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
