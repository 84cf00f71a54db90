//! Turns `Idempotency-Key` and `Phoenixml-Write-Id` into the ids with which the cluster recognizes a repeated write.

use crate::context::Context;
use crate::limits::IDEMPOTENCY_KEY_BYTES_MAX;
use crate::parameters::{decode, wrong_value};
use bytes::Bytes;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::WriteId;
use sha2::{Digest, Sha256};

/// A 128-bit hash, the size of a session or a call id. The lengths keep the boundaries of the parts unambiguous.
pub(crate) fn digest<T: AsRef<[u8]>>(parts: impl IntoIterator<Item = T>) -> Bytes {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.as_ref().len() as u64).to_be_bytes());
        hash.update(part.as_ref());
    }
    Bytes::copy_from_slice(&hash.finalize()[..16])
}

fn parse(text: &str) -> Option<WriteId> {
    let parts = Vec::from_iter(text.split('.'));
    let [session, sequence, acknowledged_below, age_ms, ref home @ ..] = parts[..] else { return None };
    Some(WriteId {
        home: match home {
            [] => None,
            [home] => Some(home.parse().ok()?),
            _ => return None,
        },
        session: hex::decode(session).ok().filter(|session| session.len() == 16)?.into(),
        sequence: sequence.parse().ok().filter(|sequence| *sequence > 0)?,
        acknowledged_below: acknowledged_below.parse().ok()?,
        age_ms: age_ms.parse().ok()?,
    })
}

/// The write id of a request, if it has one of the two headers.
pub(crate) async fn of(context: &Context) -> Result<Option<WriteId>, Problem> {
    let key = match (context.header("Phoenixml-Write-Id")?, context.header("Idempotency-Key")?) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(Problem::invalid("send Idempotency-Key or Phoenixml-Write-Id, not both")),
        (Some(id), None) => {
            let expected = "32 hexadecimal digits, a sequence number from 1, acknowledgedBelow, ageMs and optionally home, joined by dots";
            return parse(id).map(Some).ok_or_else(|| wrong_value("Phoenixml-Write-Id", id, expected));
        }
        (None, Some(key)) => key,
    };
    if key.is_empty() || key.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        return Err(wrong_value("Idempotency-Key", key, &format!("1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes")));
    }
    // The body is deliberately left out: the shard compares the content, and rejects a key that is reused.
    let user = context.services.authenticate().await?.user;
    let path = decode(context.uri.path())?;
    let transaction = context.parameters.text("transaction").unwrap_or_default();
    let session = digest([&user, context.method.as_str(), &path, transaction, key]);
    Ok(Some(WriteId { session, sequence: 1, ..WriteId::default() }))
}

/// The same for an endpoint. Its callers may be strangers, who must not be able to name the sessions of others.
pub(crate) async fn of_endpoint(context: &Context) -> Result<Option<WriteId>, Problem> {
    let Some(id) = of(context).await? else { return Ok(None) };
    if !context.headers.contains_key("Phoenixml-Write-Id") {
        return Ok(Some(id));
    }
    let user = context.services.authenticate().await?.user;
    Ok(Some(WriteId { session: digest([&b"endpoint"[..], user.as_bytes(), &id.session[..]]), ..id }))
}

/// The id of a further write that the same request makes.
pub(crate) fn derived(id: &WriteId, purpose: &[u8]) -> WriteId {
    let session = digest([&id.session[..], &id.sequence.to_be_bytes(), purpose]);
    WriteId { session, sequence: 1, acknowledged_below: 0, age_ms: id.age_ms, home: None }
}

/// The id of a change to containers or indexes. The control plane does not compare requests, so the id covers the
/// request, and a different one is never mistaken for a repetition.
pub(crate) async fn call_id(context: &Context, request: &impl prost::Message) -> Result<Option<Bytes>, Problem> {
    let purpose = digest([context.method.as_str().as_bytes(), &request.encode_to_vec()]);
    Ok(of(context).await?.map(|id| derived(&id, &purpose).session))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_id_has_a_session_and_three_numbers() {
        let session = "000102030405060708090a0b0c0d0E0F";
        let expected =
            WriteId { session: (0..16).collect(), sequence: 7, acknowledged_below: 5, age_ms: 30, home: None };
        assert_eq!(parse(&format!("{session}.7.5.30.9")), Some(WriteId { home: Some(9), ..expected.clone() }));
        assert_eq!(parse(&format!("{session}.7.5.30")), Some(expected));
        for malformed in [
            format!("{session}.1.0.0.-1"),
            format!("{session}.1.0.0.1.1"),
            format!("{session}.0.0.0"),
            format!("{session}.1.0"),
            "ab.1.0.0".to_owned(),
            String::new(),
        ] {
            assert_eq!(parse(&malformed), None, "{malformed}");
        }
    }
}
