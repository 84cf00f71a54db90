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
        TimeSpan timeout = options?.Timeout ?? Options.RequestTimeout;
        // Without retries, only a transaction ID can reveal the outcome after a lost response.
        if (Options.RetryPolicy.MaxRetries > 0
            && await TryAutocommitAsync(query, options, timeout, cancellationToken).ConfigureAwait(false) is { } result)
        {
            return result;
        }

        // The transaction has to outlast its query.
        return await RunTransactionAsync(
            transaction => transaction.ExecuteAsync(query, options, cancellationToken),
            new TransactionOptions { Timeout = Backoff.Min(timeout + Options.RequestTimeout, Limits.TimeoutMax) },
            cancellationToken).ConfigureAwait(false);
    }

    /// <summary>A transaction is retried after a timeout, runs on any server, and has no result limit.</summary>
    private static bool NeedsTransaction(Problem problem) =>
        problem.IsRetryable
        || problem.Retry == "transaction"
        || problem.Code is "DEADLINE_EXCEEDED" or "INVALID_ARGUMENT" or "TOO_LARGE" or "TXN_NOT_FOUND";

    /// <summary>
    /// Runs an update in a transaction that the server begins and commits. Returns null if it has changed nothing and
    /// never will, and an explicit transaction may succeed.
    /// </summary>
    private async Task<QueryResult?> TryAutocommitAsync(
        string query, QueryOptions? options, TimeSpan timeout, CancellationToken cancellationToken)
    {
        // A node skips an update whose result it could not replay. Versions before 0.6.0 reject the parameter.
        Request update = Write(HttpMethod.Post, "/v1/update").With("replayable", "true") with
        {
            Effect = Effect.Autocommit,
        };
        // The client outwaits the server, whose timeout proves that nothing was committed.
        Request request = WithQuery(update, query, options) with
        {
            ServerTimeout = timeout,
            Timeout = timeout + Options.RequestTimeout,
        };
        try
        {
            return await SendAsync(request, ReadAsync, cancellationToken).ConfigureAwait(false) switch
            {
                (QueryResult result, IsOmitted: false) => result,
                ({ Summary.DocumentsChanged: 0 }, _) => null,
                _ => throw PhoenixmlDbException.From(Problem.ResultLost),
            };
        }
        catch (PhoenixmlDbException error) when (NeedsTransaction(error.Problem))
        {
            Backoff backoff = Backoff.After(Options.RetryPolicy, Random.Shared);
            await Task.Delay(backoff.RespectingOverload(TimeSpan.Zero, error.Problem), cancellationToken)
                .ConfigureAwait(false);
            return null;
        }

        static async Task<(QueryResult, bool IsOmitted)> ReadAsync(Response response, CancellationToken token) => (
            await ResultReader.ReadAllAsync(response, token).ConfigureAwait(false),
            response.Header("Phoenixml-Result-Omitted") is not null);
    }
}
