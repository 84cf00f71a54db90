//! Reads enough of every shard to fill one page of a listing.
//!
//! Names are spread over the shards by a hash, so each shard is first asked for little more than its share of the page.
//! Only a shard that turns out to hold more, such as that of a shard key, is asked for a whole page.

use crate::documents::request::DocumentInfo;
use crate::limits::{PAGE_SHARE_DEVIATIONS, QUICK_FAN_OUT_MAX};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::transport::ShardPage;
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, ShardId};

/// How many entries of a page one of so many shards is unlikely to exceed. The number is about Poisson-distributed.
pub(crate) fn share(count: u32, shards: usize) -> u32 {
    let mean = count.div_ceil(u32::try_from(shards).unwrap_or(u32::MAX).max(1));
    count.min(mean + PAGE_SHARE_DEVIATIONS * (mean.isqrt() + 1))
}

/// The first name of the page's last entry; `None` if the shards have returned fewer than `count` entries.
fn page_end<'a>(pages: &'a [(ShardId, ShardPage)], folders: Folders<'_>, count: u32) -> Option<&'a str> {
    let documents = pages.iter().flat_map(|(_, page)| &page.documents);
    let mut names: Vec<&str> = documents.map(|stored| stored.name.as_str()).collect();
    names.sort();
    names.dedup_by_key(|name| folders.of(name).unwrap_or(name));
    names.get((count as usize).saturating_sub(1)).copied()
}

/// Returns a page of each shard. Together they contain the first `count` entries of the listing. `read` returns up to
/// the given number of entries of a shard, always from the same position and snapshot.
pub(super) async fn gather<E, F>(
    shards: Vec<ShardId>,
    folders: Folders<'_>,
    count: u32,
    read: impl Fn(ShardId, u32) -> F,
) -> Result<Vec<(ShardId, ShardPage)>, E>
where
    F: Future<Output = Result<ShardPage, E>>,
{
    let share = share(count, shards.len());
    let mut pages = read_each(shards, share, &read).await?;
    if share == count || pages.iter().all(|(_, page)| !page.more) {
        return Ok(pages);
    }
    let end = page_end(&pages, folders, count);
    let reaches_end =
        |page: &ShardPage| page.documents.last().zip(end).is_some_and(|(last, end)| last.name.as_str() >= end);
    let short: Vec<ShardId> =
        pages.iter().filter(|(_, page)| page.more && !reaches_end(page)).map(|(shard, _)| *shard).collect();
    pages.retain(|(shard, _)| !short.contains(shard));
    pages.extend(read_each(short, count, &read).await?);
    Ok(pages)
}

async fn read_each<E, F>(
    shards: Vec<ShardId>,
    count: u32,
    read: &impl Fn(ShardId, u32) -> F,
) -> Result<Vec<(ShardId, ShardPage)>, E>
where
    F: Future<Output = Result<ShardPage, E>>,
{
    let reads = futures::stream::iter(shards).map(|shard| async move { Ok((shard, read(shard, count).await?)) });
    reads.buffer_unordered(QUICK_FAN_OUT_MAX).try_collect().await
}

/// The first `count` documents of all pages, and whether there are more.
pub(crate) fn merge_pages(
    container: &ContainerName,
    container_id: ContainerId,
    pages: Vec<(ShardId, ShardPage)>,
    count: usize,
) -> (Vec<DocumentInfo>, bool) {
    // A shard with more documents than its page may have names right after the page. So the merged page ends where the
    // first such page ends.
    let mut complete_to: Option<DocumentName> = None;
    let mut documents: Vec<DocumentInfo> = Vec::new();
    for (shard, page) in pages {
        if page.more
            && let Some(last) = page.documents.last()
            && complete_to.as_ref().is_none_or(|known| last.name < *known)
        {
            complete_to = Some(last.name.clone());
        }
        let info =
            |stored| DocumentInfo { container: container.clone(), container_id, stored, shard, warnings: Vec::new() };
        documents.extend(page.documents.into_iter().map(info));
    }
    documents.sort_by(|a, b| a.stored.name.cmp(&b.stored.name));
    let all = documents.len();
    documents.retain(|document| complete_to.as_ref().is_none_or(|to| document.stored.name <= *to));
    documents.truncate(count);
    let more = complete_to.is_some() || documents.len() < all;
    (documents, more)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use phoenixmldb_protocol::transport::{Served, Stored};
    use phoenixmldb_types::Timestamp;
    use proptest::prelude::*;
    use std::cell::Cell;
    use std::collections::BTreeMap;

    fn stored(name: &str) -> Stored {
        Stored {
            name: DocumentName::parse(name).unwrap(),
            version: Timestamp(1),
            created: Timestamp(1),
            label: Default::default(),
            author: None,
            bytes: 0,
            nodes: 0,
            content_hash: 0,
            placed_by: None,
            media_type: None,
        }
    }

    fn entries<'a>(names: impl Iterator<Item = &'a str>, folders: Folders<'_>, count: u32) -> Vec<String> {
        let mut entries: Vec<String> = names.map(|name| folders.of(name).unwrap_or(name).to_owned()).collect();
        entries.dedup();
        entries.truncate(count as usize);
        entries
    }

    /// The first page of documents that are placed like this, and how many entries the shards have returned for it.
    fn list(placed: &BTreeMap<String, u32>, shards: u32, folders: Folders<'_>, count: u32) -> (Vec<String>, usize) {
        let returned = Cell::new(0);
        let read = |shard: ShardId, count: u32| {
            let mut names: Vec<&str> =
                placed.iter().filter(|(_, place)| **place == shard.0).map(|(name, _)| name.as_str()).collect();
            names.dedup_by_key(|name| folders.of(name).unwrap_or(name));
            let documents: Vec<Stored> = names.iter().take(count as usize).map(|name| stored(name)).collect();
            returned.set(returned.get() + documents.len());
            let more = documents.len() < names.len();
            std::future::ready(Ok::<_, ()>(ShardPage { documents, more, served: Served::default() }))
        };
        let pages = gather((0..shards).map(ShardId).collect(), folders, count, read).now_or_never().unwrap().unwrap();
        let (merged, _) = merge_pages(&ContainerName::parse("c").unwrap(), ContainerId(1), pages, usize::MAX);
        (entries(merged.iter().map(|info| info.stored.name.as_str()), folders, count), returned.get())
    }

    #[test]
    fn a_page_costs_little_more_than_its_length() {
        let place = |number: u32| (number.wrapping_mul(2_654_435_761) >> 16) % 16;
        let placed = (0..40_000).map(|number| (format!("{number:05}.xml"), place(number))).collect();
        let (page, returned) = list(&placed, 16, Folders { prefix: "", delimiter: "" }, 1_000);
        assert_eq!(page.len(), 1_000);
        assert!(returned < 1_500, "{returned}");
    }

    proptest! {
        #[test]
        fn a_page_is_full_however_its_names_are_placed(
            placed in prop::collection::btree_map("[a-f]{1,3}(/[a-c])?", prop_oneof![0..2u32, 0..16u32], 0..400),
            delimiter in prop_oneof![Just(""), Just("/")],
            count in 1..200u32,
        ) {
            let folders = Folders { prefix: "", delimiter };
            let expected = entries(placed.keys().map(String::as_str), folders, count);
            prop_assert_eq!(list(&placed, 16, folders, count).0, expected);
        }
    }
}
