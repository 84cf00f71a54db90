namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    private protected override Effect PatchEffect => Effect.Patch;

    /// <summary>
    /// Runs a query that may update documents in its own transaction, retrying after conflicts. It normally takes one
    /// request.
    /// </summary>
    /// <exception cref="XQueryException">The query is invalid or failed.</exception>
    /// <exception cref="OutcomeUnknownException">No node could report the outcome of the update.</exception>
    public override async Task<QueryResult> ExecuteAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default)
    {
        options ??= new QueryOptions();
        TimeSpan timeout = options.Timeout ?? Options.RequestTimeout;
        // Without retries, only a transaction ID can reveal the outcome after a lost response.
        if (Options.RetryPolicy.MaxRetries > 0
            && await TryAutocommitAsync(query, options, timeout, cancellationToken).ConfigureAwait(false) is { } result)
        {
            return result;
        }

        return await RunAttemptsAsync(
            transaction => transaction.ExecuteAsync(query, options, cancellationToken),
            Homes.QueryKind(query, options),
            new TransactionOptions
            {
                IsolationLevel = options.IsolationLevel,
                // The transaction has to outlast its query.
                Timeout = Backoff.Min(timeout + Options.RequestTimeout, Limits.TimeoutMax),
            },
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Runs an update in a transaction that the server begins and commits. Returns null if it needs an explicit
    /// transaction, and no delivery of this request can apply it. An error never shows that, because a proxy may have
    /// repeated the request. An empty commit under its write ID does.
    /// </summary>
    private async Task<QueryResult?> TryAutocommitAsync(
        string query, QueryOptions options, TimeSpan timeout, CancellationToken cancellationToken)
    {
        // A node skips an update whose result it could not replay.
        Request update = Write(HttpMethod.Post, "/v1/update")
            .With("replayable", "true")
            .With("isolation", DistributedTransaction.NameOf(options.IsolationLevel));
        Request request = WithQuery(update, query, options) with
        {
            Effect = Effect.Autocommit,
            Kind = Homes.QueryKind(query, options),
            // The client outwaits the server, whose timeout proves that the attempt has committed nothing.
            ServerTimeout = timeout,
            Timeout = timeout + Options.RequestTimeout,
        };
        return await SendAsync(request, ReadAsync, cancellationToken).ConfigureAwait(false) switch
        {
            (QueryResult result, IsOmitted: false) => result,
            ({ Summary.DocumentsChanged: 0 }, _) => null,
            _ => throw PhoenixmlDbException.From(Problem.ResultLost),
        };

        static async Task<(QueryResult, bool IsOmitted)> ReadAsync(Response response, CancellationToken token) => (
            await ResultReader.ReadAllAsync(response, token).ConfigureAwait(false),
            response.Header("Phoenixml-Result-Omitted") is not null);
    }
}
