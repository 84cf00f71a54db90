//! Limits one item of a query result, which is never split across messages.

/// Largest serialized item, in bytes: with the items that precede it, it has to fit into a message of 80 MiB.
pub const RESULT_ITEM_BYTES_MAX: usize = 79 << 20;

/// The XQuery error code for a serialized result that is too large.
pub const ERROR_CODE: &str = "PXLM0007";

/// Why an item of this size cannot be delivered, and what to do instead. `None`: it can be delivered.
#[must_use]
pub fn refusal(bytes: usize) -> Option<String> {
    (bytes > RESULT_ITEM_BYTES_MAX).then(|| {
        format!(
            "a result item has {bytes} bytes, which exceeds the limit of {RESULT_ITEM_BYTES_MAX}: return its children \
             as separate items, or read the whole document with phoenixmldb-cluster get"
        )
    })
}
