//! Objects in S3-compatible buckets, behind the standard library's `Read`, `Seek` and `Write`.
//!
//! Calls block the calling thread, and need a multi-threaded Tokio runtime.
//!
//! | file | what |
//! |---|---|
//! | `address` | `s3://bucket/key` |
//! | `settings` | the endpoint and the credentials, from the AWS environment variables |
//! | `bucket` | lists, opens and deletes objects |
//! | `reader` | reads ranges of an object |
//! | `upload` | writes an object, which appears when it is complete |
//! | `read_back` | compares a stored object with what was written |
//! | `retry` | which failures are retried, and for how long |
//! | `transport` | adjusts requests and responses where the library has no option |
//! | `error` | why a request failed, without credentials |

#![allow(missing_docs)] // Only the command line imports this crate: a comment that repeats a name helps nobody.

mod address;
mod bucket;
mod error;
mod limits;
mod read_back;
mod reader;
mod retry;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod upload;

pub use address::Address;
pub use bucket::{Bucket, Object};
pub use error::BucketError;
pub use reader::ObjectReader;
pub use settings::Settings;
pub use upload::{Publication, Upload};
