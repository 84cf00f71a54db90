//! Takes the items of a response apart, whichever way the node has sent them.

use phoenixmldb_proto::v1::{ExecuteResponse, PackedItems, QuerySummary, ResultItem};
use tonic::Status;

/// Adds the items of a response to `items`, and returns its summary. Error: the parts of packed items do not fit together.
pub(crate) fn unpack(response: ExecuteResponse, items: &mut Vec<ResultItem>) -> Result<Option<QuerySummary>, Status> {
    items.extend(response.items);
    if let Some(packed) = response.packed {
        let broken = || Status::internal("the node sent malformed packed items");
        unpack_items(packed, items).ok_or_else(broken)?;
    }
    Ok(response.summary)
}

fn unpack_items(packed: PackedItems, items: &mut Vec<ResultItem>) -> Option<()> {
    let PackedItems { text, lengths, runs, mut form } = packed;
    let (mut rest, mut lengths) = (std::str::from_utf8(&text).ok()?, lengths.into_iter());
    items.reserve(lengths.len());
    for run in runs {
        for _ in 0..run.items {
            let text;
            (text, rest) = rest.split_at_checked(usize::try_from(lengths.next()?).ok()?)?;
            let (text, kind, document) = (text.to_owned(), run.kind.clone(), run.document.clone());
            items.push(ResultItem { text, kind, document, form: form.take() });
        }
    }
    (rest.is_empty() && lengths.len() == 0).then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::v1::{ItemRun, OutputForm};

    fn unpacked(text: &'static [u8], lengths: &[u64], runs: &[u64]) -> Result<Vec<ResultItem>, Status> {
        let run = |items: &u64| ItemRun { items: *items, kind: format!("run of {items}"), document: "c/a".to_owned() };
        let (runs, form) = (runs.iter().map(run).collect(), Some(OutputForm::default()));
        let packed = Some(PackedItems { text: text.into(), lengths: lengths.to_vec(), runs, form });
        let mut items = Vec::new();
        unpack(ExecuteResponse { packed, ..ExecuteResponse::default() }, &mut items).map(|_| items)
    }

    #[test]
    fn packed_items_get_their_texts_and_kinds_and_the_first_the_form() {
        let items = unpacked("éab".as_bytes(), &[2, 0, 2], &[2, 1]).unwrap();
        let shown: Vec<_> = items.iter().map(|item| (&*item.text, &*item.kind, item.form.is_some())).collect();
        assert_eq!(shown, [("é", "run of 2", true), ("", "run of 2", false), ("ab", "run of 1", false)]);
    }

    #[test]
    fn parts_that_do_not_fit_together_are_an_error() {
        for (text, lengths, runs) in [
            (&b"ab"[..], &[1][..], &[1][..]),
            (b"ab", &[u64::MAX], &[1]),
            (b"ab", &[2], &[u64::MAX]),
            (b"ab", &[2, 0], &[1]),
            ("é".as_bytes(), &[1, 1], &[2]),
            (b"\xFF", &[1], &[1]),
        ] {
            assert!(unpacked(text, lengths, runs).is_err(), "{text:?} {lengths:?} {runs:?}");
        }
    }
}
