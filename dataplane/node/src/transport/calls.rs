//! The calls between data nodes that have one request and one response: one row for each.
//!
//! A new call needs a row, a member in `ShardRequest` and `ShardResponse`, a method in `rpc/shard_calls.rs`, and a
//! [`Feature`](phoenixmldb_types::Feature).

/// Passes the rows to a macro: the name of the method and of the variant, the lane, the request and the response.
macro_rules! with_calls {
    ($expand:ident) => {
        $expand! {
            write Write Documents ShardWriteRequest ShardWriteResponse;
            get Get Documents ShardGetRequest ShardGetResponse;
            list List Documents ShardListRequest ShardListResponse;
            versions Versions Documents ShardVersionsRequest ShardVersionsResponse;
            count Count Documents ShardCountRequest ShardCountResponse;
            digest Digest Documents ShardDigestRequest ShardDigestResponse;
            revision Revision Documents ShardRevisionRequest ShardRevisionResponse;
            statistics Statistics Documents ShardCountRequest ShardStatisticsResponse;
            index_counts IndexCounts Documents ShardIndexCountsRequest ShardIndexCountsResponse;
            resolved Resolved Documents ShardResolvedRequest ShardResolvedResponse;
            read_indexes ReadIndexes Documents ReadIndexesRequest ReadIndexesResponse;
            refresh Refresh Documents ShardRefreshRequest ShardRefreshResponse;
            transactions Transactions Documents TransactionsRequest TransactionsResponse;
            queries Queries Documents QueriesRequest QueriesResponse;
            query_totals QueryTotals Documents QueriesRequest QueryTotalsResponse;
            kill_query KillQuery Documents KillQueryRequest KillQueryResponse;
            pin Pin Documents PinRequest PinResponse;
            transaction Transaction Urgent ShardTransactionRequest ShardTransactionResponse;
            grant Grant Urgent GrantRequest GrantResponse;
            get_many GetMany Queries ShardGetManyRequest ShardGetManyResponse;
            blocks Blocks Queries ShardBlocksRequest ShardBlocksResponse;
            changes Changes Queries ShardChangesRequest ShardChangesResponse;
            scrub Scrub Queries ScrubRequest ScrubResponse;
        }
    };
}

pub(crate) use with_calls;
