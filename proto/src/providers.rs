//! Identity providers in messages.

use crate::admin::{self, GetSignInResponse, GroupMapping, ProviderInfo, SignInProvider};
use phoenixmldb_types::Access;
use phoenixmldb_types::provider::{Provider, ProviderSettings};

/// The two types have the same fields.
macro_rules! convert {
    ($from:ty => $to:ty) => {
        impl From<$from> for $to {
            fn from(it: $from) -> Self {
                Self {
                    issuer: it.issuer,
                    audience: it.audience,
                    client_id: it.client_id,
                    roles_claim: it.roles_claim,
                    subject_claim: it.subject_claim,
                    name_claim: it.name_claim,
                    scopes: it.scopes,
                    login_parameters: it.login_parameters,
                    id_tokens: it.id_tokens,
                    ca: it.ca,
                }
            }
        }
    };
}

convert!(ProviderSettings => admin::ProviderSettings);
convert!(admin::ProviderSettings => ProviderSettings);

impl ProviderInfo {
    /// A provider as administrators see it.
    #[must_use]
    pub fn new(name: &str, provider: &Provider) -> Self {
        let mappings = provider.mappings.clone().into_iter();
        Self {
            name: name.to_owned(),
            settings: Some(provider.settings.clone().into()),
            mappings: mappings.map(|(group, roles)| GroupMapping { group, roles: Vec::from_iter(roles) }).collect(),
            key_ids: provider.discovery.keys.iter().map(|(id, _)| id.clone()).collect(),
        }
    }
}

impl From<&Access> for GetSignInResponse {
    fn from(access: &Access) -> Self {
        let with_clients = access.providers.iter().filter(|(_, provider)| !provider.settings.client_id.is_empty());
        let providers = with_clients.map(|(name, Provider { settings, discovery, .. })| SignInProvider {
            name: name.clone(),
            issuer: settings.issuer.clone(),
            client_id: settings.client_id.clone(),
            authorization_endpoint: discovery.authorization_endpoint.clone(),
            token_endpoint: discovery.token_endpoint.clone(),
            device_authorization_endpoint: discovery.device_authorization_endpoint.clone(),
            scopes: settings.scopes.clone(),
            login_parameters: settings.login_parameters.clone(),
            id_tokens: settings.id_tokens,
            ca: settings.ca.clone(),
        });
        Self { providers: providers.collect() }
    }
}
