//! 64-bit timestamps in JSON. `build.rs` lists the fields that use this.
//!
//! They are written as text, as in protobuf's own JSON, because `jq`, JavaScript and others keep only 53 bits of a
//! number. Text and numbers are both read.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};

#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    Number(u64),
}

pub(crate) fn serialize<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    match Written::deserialize(deserializer)? {
        Written::Text(text) => text.parse().map_err(D::Error::custom),
        Written::Number(number) => Ok(number),
    }
}

pub(crate) mod optional {
    use serde::{Deserializer, Serializer};

    #[allow(clippy::ref_option)] // serde passes a reference to the field
    pub(crate) fn serialize<S: Serializer>(number: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
        serde::Serialize::serialize(&number.map(|number| number.to_string()), serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
        #[derive(serde::Deserialize)]
        struct Present(#[serde(deserialize_with = "super::deserialize")] u64);
        Ok(<Option<Present> as serde::Deserialize>::deserialize(deserializer)?.map(|present| present.0))
    }
}
