//! The JSON values inside the messages of `ControlService`.

use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn encode(what: &str, value: &impl Serialize) -> Result<Bytes, PublicError> {
    let encoded = serde_json::to_vec(value).map(Bytes::from);
    encoded.map_err(|error| PublicError::new(Code::Internal, format!("writing {what}: {error}")))
}

pub(crate) fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, PublicError> {
    serde_json::from_slice(bytes).map_err(|error| PublicError::new(Code::Internal, format!("reading {what}: {error}")))
}
