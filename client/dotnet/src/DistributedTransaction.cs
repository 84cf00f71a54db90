using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// An open transaction. Its reads see one snapshot and its own writes, and its writes become visible atomically when
/// it commits. Disposing of it rolls it back unless it has committed.
/// </summary>
public sealed class DistributedTransaction : DocumentOperations, IAsyncDisposable
{
    /// <summary>An abandoned transaction and its reservations expire, so a rollback gets little time.</summary>
    private static readonly TimeSpan DisposeTimeout = TimeSpan.FromSeconds(2);

    private readonly Node _coordinator;
    private readonly Homes.Slot? _homeSlot;
    private volatile State _state;

    /// <summary>Why the transaction must not commit: one of its writes has an unknown outcome.</summary>
    private volatile Problem? _failure;

    private DistributedTransaction(Transport transport, string id, Response begun) : base(transport)
    {
        Id = id;
        _coordinator = begun.Node;
        _homeSlot = begun.HomeSlot;
    }

    private enum State
    {
        Open,

        /// <summary>The commit was requested, and may have succeeded.</summary>
        Committing,
        Committed,
        RolledBack,
    }

    /// <summary>The ID, which <c>phoenixmldb-cluster txn show</c> accepts.</summary>
    public string Id { get; }

    /// <summary>A repetition would check its condition against the first attempt's write.</summary>
    private protected override Effect PatchEffect => Effect.Update;

    /// <summary>
    /// Reads a document as text and reserves it, even if it does not exist. Other writers wait or retry, and the commit
    /// fails if one has changed it nevertheless. This requires the put permission, and is rejected in a read-only
    /// transaction.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    /// <exception cref="TransactionConflictException">
    /// Another transaction has reserved the document, or it has changed since the snapshot. This transaction has ended;
    /// <c>RunTransactionAsync</c> waits for the document, and retries.
    /// </exception>
    public Task<Document> GetDocumentForUpdateAsync(
        string container, string name, CancellationToken cancellationToken = default)
    {
        Request request = Read(container, "documents", name, options: null).With("forUpdate", "true");
        return ReadDocumentAsync(request, container, name, cancellationToken);
    }

    /// <summary>Runs a query whose updates become part of the transaction.</summary>
    /// <exception cref="XQueryException">The query is invalid or failed.</exception>
    public override Task<QueryResult> ExecuteAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default) =>
        SendAsync(
            WithQuery(Write(HttpMethod.Post, "/v1/update") with { Effect = Effect.Update }, query, options),
            ResultReader.ReadAllAsync,
            cancellationToken);

    /// <summary>
    /// Commits the transaction and returns its commit timestamp. If the response is lost, the client asks the cluster
    /// for the outcome. A canceled commit may still succeed.
    /// </summary>
    /// <exception cref="TransactionException">The transaction was rolled back, and nothing was changed.</exception>
    /// <exception cref="OutcomeUnknownException">No node could report the outcome.</exception>
    public async Task<ulong> CommitAsync(CancellationToken cancellationToken = default)
    {
        cancellationToken.ThrowIfCancellationRequested();
        CheckOpen();
        _state = State.Committing;
        try
        {
            ulong timestamp = await CommitOrSettleAsync(cancellationToken).ConfigureAwait(false);
            _state = State.Committed;
            return timestamp;
        }
        catch (PhoenixmlDbException error)
            when (error.Problem.Retry == "transaction" || error is SchemaViolationException or UniqueViolationException)
        {
            _state = State.RolledBack;
            throw;
        }
    }

    /// <summary>Rolls back the transaction. It does nothing if the transaction is already rolled back.</summary>
    /// <exception cref="InvalidOperationException">The transaction has committed, or may have.</exception>
    public async Task RollbackAsync(CancellationToken cancellationToken = default)
    {
        switch (Interlocked.CompareExchange(ref _state, State.RolledBack, State.Open))
        {
            case State.Open:
                await SendRollbackAsync(cancellationToken).ConfigureAwait(false);
                break;
            case State.Committing or State.Committed:
                throw new InvalidOperationException($"transaction {Id} cannot be rolled back after CommitAsync");
        }
    }

    /// <summary>Rolls back the transaction if it is still open. It never throws.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.CompareExchange(ref _state, State.RolledBack, State.Open) is State.Open)
        {
            using var limit = new CancellationTokenSource(DisposeTimeout);
            await SendRollbackAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    internal static Task<DistributedTransaction> BeginAsync(
        Transport transport, TransactionOptions options, CancellationToken cancellationToken) =>
        SendBeginAsync(
            transport, BeginBody(options), Homes.TransactionKind(Homes.ManualTransaction, options), null,
            cancellationToken);

    /// <summary>
    /// Begins an attempt of a retry loop. <paramref name="conflicted"/> is the previous one, if it has lost a conflict.
    /// </summary>
    internal static Task<DistributedTransaction> BeginAttemptAsync(
        Transport transport,
        TransactionOptions options,
        int kind,
        DistributedTransaction? conflicted,
        CancellationToken cancellationToken)
    {
        JsonObject body = BeginBody(options);
        if (options.MaxRetries > 0)
        {
            body["willRetry"] = true;
            body["retryOf"] = Json.String(conflicted?.Id);
        }

        // A retry runs on the node of its predecessor, so any other node would forward all of its requests.
        return SendBeginAsync(
            transport, body, Homes.TransactionKind(kind, options), conflicted?._coordinator, cancellationToken);
    }

    internal static string NameOf(IsolationLevel isolation) => isolation switch
    {
        IsolationLevel.Snapshot => "snapshot",
        IsolationLevel.Serializable => "serializable",
        _ => throw new ArgumentException("IsolationLevel must be Snapshot or Serializable", nameof(isolation)),
    };

    private static JsonObject BeginBody(TransactionOptions options)
    {
        return new JsonObject
        {
            ["isolation"] = NameOf(options.IsolationLevel),
            ["timeoutMs"] = options.Timeout is { } timeout
                ? (long?)Limits.CheckTimeout(timeout, nameof(options.Timeout)).TotalMilliseconds
                : null,
            ["readOnly"] = options.ReadOnly,
        };
    }

    private static Task<DistributedTransaction> SendBeginAsync(
        Transport transport, JsonObject body, int kind, Node? preferred, CancellationToken cancellationToken)
    {
        var request = new Request(HttpMethod.Post, "/v1/transactions")
        {
            Body = Body.Of(body.WithoutNulls()),
            Kind = kind,
            Preferred = preferred,
        };
        return transport.SendAsync(
            request,
            (response, token) => response.ReadJsonAsync(
                json => new DistributedTransaction(transport, json.Text("id"), response), token),
            cancellationToken);
    }

    /// <summary>Whether this transaction has changed nothing and never will, and a new one could succeed.</summary>
    internal bool MayBeginAgain(PhoenixmlDbException error) =>
        _state is State.Open or State.RolledBack && (error.Problem.Retry == "transaction" || error.Problem.IsRetryable);

    private protected override async Task<T> SendAsync<T>(
        Request request, ResponseReader<T> read, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        CheckOpen();
        request = request.With("transaction", Id) with { Preferred = _coordinator, IsInTransaction = true };
        try
        {
            return await Transport.SendAsync(request, read, cancellationToken).ConfigureAwait(false);
        }
        catch (PhoenixmlDbException error) when (error.Code is "NOT_LEADER" or "TXN_NOT_FOUND" or "OUTCOME_UNKNOWN")
        {
            _failure = Aborted(error.Problem.Detail);
            throw PhoenixmlDbException.From(_failure, error);
        }
        catch (Exception error) when (error is not PhoenixmlDbException && request.Effect != Effect.None)
        {
            _failure = Aborted("one of its writes was interrupted");
            throw;
        }
    }

    private static string TransactionPath(string id) => $"/v1/transactions/{Request.Segment(id)}";

    private Problem Aborted(string reason) =>
        new("TXN_ABORTED", $"transaction {Id} was aborted: {reason}", "retry the transaction")
        {
            Retry = "transaction",
        };

    private void CheckOpen()
    {
        if (_failure is { } failure)
        {
            throw PhoenixmlDbException.From(failure);
        }

        if (_state != State.Open)
        {
            throw new InvalidOperationException($"transaction {Id} has ended; begin a new one");
        }
    }

    private async Task<ulong> CommitOrSettleAsync(CancellationToken cancellationToken)
    {
        var commit = new Request(HttpMethod.Post, $"{TransactionPath(Id)}/commit") { Effect = Effect.Commit };
        try
        {
            return await ControlAsync(commit, ReadCommit, cancellationToken).ConfigureAwait(false);
        }
        catch (PhoenixmlDbException error)
            when (error.Code is "OUTCOME_UNKNOWN" or "TXN_NOT_FOUND" or "DEADLINE_EXCEEDED"
                || error.Problem.IsRetryable)
        {
            return await SettleAsync(error, cancellationToken).ConfigureAwait(false);
        }
    }

    private ulong ReadCommit(JsonElement outcome)
    {
        // A transaction that wrote nothing does not show where the next one will write.
        if (outcome.Optional("documents")?.GetInt64() > 0)
        {
            _homeSlot?.Learn(outcome);
        }

        return outcome.Timestamp("commitTimestamp");
    }

    private async Task<ulong> SettleAsync(PhoenixmlDbException lost, CancellationToken cancellationToken)
    {
        Outcome? outcome = await AskOutcomeAsync(cancellationToken).ConfigureAwait(false);
        if (outcome?.State == "open")
        {
            // The commit was lost on its way. After the rollback it can no longer take effect.
            await SendRollbackAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            outcome = await AskOutcomeAsync(cancellationToken).ConfigureAwait(false);
        }

        if (outcome is { State: "committed", CommitTimestamp: { } timestamp })
        {
            return timestamp;
        }

        Problem problem = outcome?.State == "aborted"
            ? Aborted(lost is OutcomeUnknownException ? "its commit was interrupted" : lost.Problem.Detail)
            : new Problem(
                "OUTCOME_UNKNOWN",
                $"the outcome of transaction {Id} is not known yet: {lost.Problem.Detail}",
                $"run phoenixmldb-cluster txn show {Id}");
        throw PhoenixmlDbException.From(problem, lost);
    }

    /// <summary>Returns null if no node can tell.</summary>
    private async Task<Outcome?> AskOutcomeAsync(CancellationToken cancellationToken)
    {
        // Without the name of the coordinator, any node asks the shards.
        foreach (string id in new[] { Id, Id.Split('@')[0] }.Distinct())
        {
            try
            {
                Request request = new Request(HttpMethod.Get, TransactionPath(id)).With("settle", "true");
                return await ControlAsync(request, Outcome.From, cancellationToken).ConfigureAwait(false);
            }
            catch (PhoenixmlDbException)
            {
                // The caller reports the failure of the commit, which says more than this one.
            }
        }

        return null;
    }

    private async Task SendRollbackAsync(CancellationToken cancellationToken)
    {
        var rollback = new Request(HttpMethod.Delete, TransactionPath(Id)) { IsInTransaction = true };
        try
        {
            await ControlAsync(rollback, json => json.GetProperty("rolledBack").GetBoolean(), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (PhoenixmlDbException error) when (error.Code is "NOT_LEADER" or "TXN_NOT_FOUND")
        {
            // The transaction was lost with its coordinator, which has the same effect.
        }
    }

    private Task<T> ControlAsync<T>(Request request, Func<JsonElement, T> read, CancellationToken cancellationToken) =>
        Transport.SendAsync(
            request with { Preferred = _coordinator },
            (response, token) => response.ReadJsonAsync(read, token),
            cancellationToken);

    private sealed record Outcome(string State, ulong? CommitTimestamp)
    {
        public static Outcome From(JsonElement json) => new(
            json.Text("state"), json.Optional("commitTimestamp") is null ? null : json.Timestamp("commitTimestamp"));
    }
}
