//! `--accept-data-loss shard=7`: shards whose majority is lost for good go on with what is left of them.

use crate::error::CliError;
use crate::output::Out;
use phoenixmldb_client::Client;
use std::num::ParseIntError;
use std::str::FromStr;

/// A shard, as `shard=7` or `7`.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostShard(pub(super) u32);

impl FromStr for LostShard {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.trim().trim_start_matches("shard=").parse().map(Self)
    }
}

/// Recovers these shards from a loss of quorum, and reports the outcome of each. Returns those that restart empty.
pub(super) async fn accept(out: &Out, client: &Client, shards: &[LostShard]) -> Result<Vec<u32>, CliError> {
    let mut emptied = Vec::new();
    if shards.is_empty() {
        return Ok(emptied);
    }
    for left in client.accept_data_loss(shards.iter().map(|shard| shard.0).collect()).await? {
        let (shard, node) = (left.shard, left.node);
        emptied.extend((!left.has_documents).then_some(shard));
        out.note(&match left.has_documents {
            true => format!("shard {shard} recovers from its replica on {node}; writes held only by others are lost"),
            false => format!("shard {shard} restarts empty on {node}: no replica survived"),
        });
    }
    Ok(emptied)
}
