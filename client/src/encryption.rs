//! Encrypted connections to nodes.

use crate::options::{OptionsError, Tls};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use phoenixmldb_tls::{Connector, Pair, TlsError, Trust, read_authorities};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{Service, ServiceExt};

/// The error for a certificate or a key that cannot be used.
pub(crate) fn refuse(error: TlsError) -> OptionsError {
    OptionsError::Tls { rule: error.to_string(), help: error.help() }
}

/// Reads the files that the options name. Error: one of them cannot be used.
pub(crate) fn connector(tls: &Tls) -> Result<Connector, OptionsError> {
    let trust = match &tls.ca {
        _ if tls.skip_verify => Trust::Anybody,
        Some(ca) => Trust::Authorities(read_authorities(ca).map_err(refuse)?),
        None => Trust::System,
    };
    let own = match (&tls.certificate, &tls.key) {
        (None, None) => None,
        (Some(certificate), Some(key)) => Some(Pair::read(certificate, key).map_err(refuse)?),
        _ => {
            let rule = "a client certificate and its private key must be specified together".to_owned();
            return Err(OptionsError::Tls { rule, help: String::new() });
        }
    };
    Connector::new(trust, own.as_ref()).map_err(refuse)
}

/// A connection that opens when it is first used, and again after it has broken.
pub(crate) fn channel(endpoint: &Endpoint, connector: Option<&Connector>) -> Channel {
    let Some(connector) = connector.cloned() else { return endpoint.connect_lazy() };
    // Proxies compare the scheme of a request with its connection.
    let host = endpoint.uri().authority().map(ToString::to_string).unwrap_or_default();
    let origin = Uri::builder().scheme("https").authority(host).path_and_query("/").build();
    let endpoint = match origin {
        Ok(origin) => endpoint.clone().origin(origin),
        Err(_) => endpoint.clone(),
    };
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
        let connector = connector.clone();
        async move {
            let mut tcp = HttpConnector::new();
            tcp.set_nodelay(true);
            let host = uri.host().unwrap_or_default().to_owned();
            let stream = tcp.ready().await?.call(uri).await?.into_inner();
            let (stream, _) = connector.connect(&host, stream).await?;
            Ok::<_, tower::BoxError>(TokioIo::new(stream))
        }
    }))
}
