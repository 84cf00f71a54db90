//! The public API against servers that fail, or that differ from Amazon S3.

mod server;

use crate::limits::{PART_BYTES_MIN, SAMPLE_BYTES};
use crate::{Bucket, BucketError, Publication, Settings};
use server::{Reply, Request, Rule, Store, entry, error, ok};
use std::io::{Read, Write};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Time for retries, in milliseconds: shorter than a stall and than any pause, so it allows exactly one retry.
const PATIENCE_MS: u64 = 1;

/// Time after which a stalled request is abandoned, in seconds: ample for a tiny request on a busy machine.
const STALL_S: u64 = 2;

/// An object for one PUT, in bytes: its middle is outside both samples.
const SINGLE_BYTES: usize = 3 * SAMPLE_BYTES;

/// The smallest multipart object, in bytes.
const MULTIPART_BYTES: usize = PART_BYTES_MIN + 1;

static NEVER: AtomicBool = AtomicBool::new(false);

fn bucket_with(variables: &[(&str, &str)], rule: impl Rule) -> (Bucket, Arc<Mutex<Store>>) {
    let (endpoint, store) = server::start(rule);
    let common = [
        ("AWS_ACCESS_KEY_ID", "test-key"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", &endpoint),
        // Overrides any proxy of the machine.
        ("AWS_PROXY_URL", &endpoint),
        ("AWS_PROXY_EXCLUDES", "127.0.0.1"),
    ];
    let environment = common.iter().chain(variables).map(|&(name, value)| (name.to_owned(), value.to_owned()));
    let settings = Settings::new(environment, Duration::from_millis(PATIENCE_MS), &NEVER);
    (Bucket::new("b", &settings).unwrap(), store)
}

fn bucket(rule: impl Rule) -> (Bucket, Arc<Mutex<Store>>) {
    bucket_with(&[], rule)
}

fn when(mut applies: impl FnMut(&Request) -> bool + Send + 'static, mut fault: impl Rule) -> impl Rule {
    move |store: &mut Store, request: &Request| match applies(request) {
        true => fault(store, request),
        false => store.serve(request),
    }
}

fn once(applies: impl Fn(&Request) -> bool + Send + 'static, fault: impl Rule) -> impl Rule {
    let mut is_due = true;
    when(move |request| applies(request) && std::mem::take(&mut is_due), fault)
}

fn has(text: &'static str) -> impl Fn(&Request) -> bool {
    move |request| request.has(text)
}

fn lose_response(store: &mut Store, request: &Request) -> Reply {
    store.serve(request);
    Reply::Lost
}

fn content(bytes: usize) -> Vec<u8> {
    let pattern = b"0123456789a";
    let mut content = pattern.repeat(bytes.div_ceil(pattern.len()));
    content.truncate(bytes);
    content
}

fn publish(bucket: &Bucket, bytes: usize, may_replace: bool) -> Result<Publication, BucketError> {
    let mut upload = bucket.upload("k")?;
    upload.write_all(&content(bytes)).unwrap();
    upload.publish(may_replace)
}

#[track_caller]
fn assert_round_trip(bytes: usize, rule: impl Rule) {
    let (bucket, _) = bucket(rule);
    assert_eq!(publish(&bucket, bytes, false), Ok(Publication::Verified));
    let mut read = Vec::new();
    bucket.open("k").unwrap().unwrap().read_to_end(&mut read).unwrap();
    assert!(read == content(bytes));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_bucket_with_object_lock_receives_checksums() {
    for bytes in [SINGLE_BYTES, MULTIPART_BYTES] {
        let lacks_checksum = |request: &Request| request.has("PUT ") && !request.has("x-amz-checksum-");
        assert_round_trip(bytes, when(lacks_checksum, |_, _| error(400, "MissingContentMD5")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_server_may_reject_checksums_and_conditions() {
    for (bytes, status) in [(1, 400), (1, 403), (1, 412), (1, 500), (1, 501), (MULTIPART_BYTES, 501)] {
        let is_unsupported = |request: &Request| request.has("checksum") || request.has("if-none-match");
        assert_round_trip(bytes, when(is_unsupported, move |_, _| error(status, "Unsupported")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_step_of_an_upload_is_retried_after_request_timeout() {
    for step in ["?uploads", "partNumber=1", "partNumber=2", "?uploadId", "GET "] {
        let (bucket, _) = bucket(once(has(step), |_, _| error(400, "RequestTimeout")));
        assert_eq!(publish(&bucket, MULTIPART_BYTES, true), Ok(Publication::Verified), "{step}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_stall_that_outlasts_the_patience_is_retried() {
    let timeout = format!("{STALL_S}s");
    let (bucket, _) = bucket_with(&[("AWS_TIMEOUT", &timeout)], once(has("PUT "), |_, _| Reply::Stalled));
    assert_eq!(publish(&bucket, 1, true), Ok(Publication::Verified));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_response_that_breaks_off_is_requested_again() {
    for step in ["GET /b/k", "list-type", "?delete"] {
        let (bucket, _) = bucket(once(has(step), |_, _| Reply::Cut));
        assert_eq!(publish(&bucket, 1, false), Ok(Publication::Verified));
        assert_eq!(bucket.list("").unwrap().len(), 1);
        bucket.delete("", &["k".to_owned()]).unwrap();
        assert_eq!(bucket.exists("k"), Ok(false));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn retries_end_and_a_rejection_is_not_retried() {
    let (busy, _) = bucket(when(has("PUT "), |_, _| error(503, "SlowDown")));
    assert!(publish(&busy, 1, false).unwrap_err().why.contains("SlowDown"));
    let (denying, _) = bucket(once(has("PUT "), |_, _| error(403, "AccessDenied")));
    assert!(publish(&denying, 1, true).unwrap_err().why.contains("AccessDenied"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_upload_succeeds_if_only_its_response_is_lost() {
    for bytes in [SINGLE_BYTES, MULTIPART_BYTES] {
        assert_round_trip(bytes, once(Request::commits, lose_response));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn another_object_is_kept_even_if_only_its_middle_differs() {
    for bytes in [SINGLE_BYTES, MULTIPART_BYTES] {
        let (bucket, store) = bucket(Store::serve);
        let mut other = content(bytes);
        other[bytes / 2] = 0;
        store.lock().unwrap().object = Some(other.clone());
        assert_eq!(publish(&bucket, bytes, false), Ok(Publication::Exists));
        assert!(store.lock().unwrap().object == Some(other));
        assert!(store.lock().unwrap().parts.is_none());
        assert_eq!(publish(&bucket, bytes, true), Ok(Publication::Verified));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_older_object_does_not_pass_for_a_vanished_upload() {
    let (bucket, store) = bucket(when(Request::commits, |_, _| error(404, "NoSuchUpload")));
    store.lock().unwrap().object = Some(vec![0; MULTIPART_BYTES]);
    assert!(publish(&bucket, MULTIPART_BYTES, true).unwrap_err().why.contains("NoSuchUpload"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn conditional_writes_can_be_disabled() {
    let (bucket, store) = bucket_with(&[("AWS_CONDITIONAL_PUT", "disabled")], Store::serve);
    store.lock().unwrap().object = Some(vec![0]);
    assert_eq!(publish(&bucket, 1, false), Ok(Publication::Verified));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_listing_skips_keys_that_an_address_cannot_name() {
    let (bucket, _) = bucket(|_, request| {
        if request.has("continuation-token=2") {
            return ok(&entry("r/z", b""));
        }
        let keys = ["r/Icon&#xD;", "r/a&amp;b", "r/\x01", "r/&#0;", "r/..", "r/"].map(|key| entry(key, b""));
        let prefixes = ["r//", "r/&#9;/"].map(|key| format!("<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>"));
        ok(&format!("<NextContinuationToken>2</NextContinuationToken>{}{}", keys.concat(), prefixes.concat()))
    });
    assert_eq!(Vec::from_iter(bucket.list("r").unwrap().into_iter().map(|object| object.name)), ["a&b", "z"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_range_may_arrive_with_status_200() {
    assert_round_trip(SINGLE_BYTES, |store, request| match store.serve(request) {
        Reply::Whole(206, headers, body) => Reply::Whole(200, headers, body),
        other => other,
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_server_without_ranges_fails_an_upload_that_needs_them() {
    let (bucket, _) =
        bucket(when(has("GET "), |store, _| Reply::Whole(200, String::new(), store.object.clone().unwrap())));
    assert_eq!(publish(&bucket, 1, true), Ok(Publication::Verified));
    let error = publish(&bucket, SINGLE_BYTES, true).unwrap_err();
    assert!(error.why.contains("cannot be read back") && error.next.contains("range requests"), "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_reader_notices_a_replacement_without_if_match() {
    let (bucket, store) = bucket(Store::serve);
    store.lock().unwrap().object = Some(content(SINGLE_BYTES));
    let mut reader = bucket.open("k").unwrap().unwrap();
    store.lock().unwrap().object = Some(content(SINGLE_BYTES + 1));
    assert!(reader.read_to_end(&mut Vec::new()).unwrap_err().to_string().contains("was replaced"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_object_that_reads_back_differently_fails_the_upload() {
    let changed_at = |offset: usize| {
        let mut changed = content(SINGLE_BYTES);
        changed[offset] = 0;
        Some(changed)
    };
    for stored in [changed_at(0), changed_at(SINGLE_BYTES - 1), Some(content(SINGLE_BYTES + 1)), None] {
        let expected = if stored.is_some() { "s3://b/k differs" } else { "s3://b/k is missing" };
        let (bucket, store) = bucket(when(Request::commits, |_, _| ok("")));
        store.lock().unwrap().object = stored;
        assert!(publish(&bucket, SINGLE_BYTES, false).unwrap_err().why.starts_with(expected));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_object_may_appear_late() {
    assert_round_trip(1, once(has("GET "), |_, _| error(404, "NoSuchKey")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn write_only_credentials_store_an_unverified_object() {
    for is_lost in [false, true] {
        let mut write = once(move |request| is_lost && request.commits(), lose_response);
        let (bucket, store) = bucket(move |store, request| match request.has("GET /b/k") && store.object.is_some() {
            true => error(403, "AccessDenied"),
            false => write(store, request),
        });
        assert!(matches!(publish(&bucket, 1, false), Ok(Publication::Unverified(_))));
        assert!(publish(&bucket, 2, false).unwrap_err().why.contains("PreconditionFailed"));
        assert_eq!(store.lock().unwrap().object, Some(content(1)));
    }
}
