//! The encoding of values on disk and between nodes: a version byte, followed by postcard.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Version of the encoding. It is the first byte of every value.
const ENCODING: u8 = 1;

pub(crate) fn encode<T: Serialize>(value: &T) -> Bytes {
    // Measuring does not read commands, whereas a growing buffer would copy them again and again.
    let size = postcard::serialized_size(value);
    let mut bytes = vec![ENCODING; 1 + size.expect("plain data always encodes")];
    postcard::to_slice(value, &mut bytes[1..]).expect("plain data always encodes");
    Bytes::from(bytes)
}

/// Decodes a value of [`encode`]. The error says that the version is unknown or the bytes are damaged.
pub(crate) fn decode<T: for<'a> Deserialize<'a>>(what: &str, bytes: &[u8]) -> std::io::Result<T> {
    // Later releases may add something behind the value.
    decode_more::<T, ()>(what, bytes).map(|(value, _)| value)
}

/// Decodes a value, and the optional one that follows it.
pub(crate) fn decode_more<T, M>(what: &str, bytes: &[u8]) -> std::io::Result<(T, Option<M>)>
where
    T: for<'a> Deserialize<'a>,
    M: for<'a> Deserialize<'a>,
{
    let bad = |reason: String| invalid(what, &reason);
    match bytes.split_first() {
        Some((&ENCODING, rest)) => {
            let (value, more) = postcard::take_from_bytes(rest).map_err(|error| bad(error.to_string()))?;
            let more = (!more.is_empty()).then(|| postcard::from_bytes(more)).transpose();
            let more = more.map_err(|error| bad(error.to_string()))?;
            Ok((value, more))
        }
        Some((version, _)) => Err(bad(format!("unknown encoding version {version}"))),
        None => Err(bad("empty".to_owned())),
    }
}

pub(crate) fn invalid(what: &str, reason: &str) -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::InvalidData, format!("{what}: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_read_with_or_without_the_one_that_follows() {
        let whole = encode(&("append", Some(7_u64)));
        assert_eq!(decode::<String>("message", &whole).unwrap(), "append");
        assert_eq!(decode_more("message", &whole).unwrap(), ("append".to_owned(), Some(Some(7_u64))));
        assert_eq!(
            decode_more::<String, Option<u64>>("message", &encode(&"append")).unwrap(),
            ("append".to_owned(), None)
        );
    }
}
