using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// A client with node discovery, load balancing, failover and exactly-once retries. It is thread-safe and pools its
/// connections, so create one and share it.
/// </summary>
public sealed partial class PhoenixmlClusterClient : DocumentOperations, IDisposable, IAsyncDisposable
{
    /// <summary>Validates the options and reads their files. The client connects on its first request.</summary>
    /// <exception cref="ArgumentException">An option is invalid.</exception>
    public PhoenixmlClusterClient(ClusterClientOptions options)
        : base(new Transport(options ?? throw new ArgumentNullException(nameof(options))))
    {
    }

    /// <summary>Creates a client from a connection string such as <c>Host=node1,node2;Port=5432</c>.</summary>
    /// <exception cref="ArgumentException">The connection string is invalid.</exception>
    public PhoenixmlClusterClient(string connectionString) : this(ClusterClientOptions.Parse(connectionString))
    {
    }

    private PhoenixmlClusterClient(Transport transport, WriteSession session) : base(transport, session)
    {
    }

    /// <summary>The options that the client was created with. Those of a view lack its credentials.</summary>
    public ClusterClientOptions Options => Transport.Options;

    /// <summary>The addresses of the configured nodes, followed by those of the discovered ones.</summary>
    public IReadOnlyList<string> Nodes => Transport.Pool.Addresses;

    /// <summary>
    /// Returns a view that shares this client's connections, and makes all of its calls with the given token. It is
    /// cheap enough to create for each request of an application's user, and needs no disposal.
    /// </summary>
    /// <exception cref="ArgumentException">The token cannot be sent in a header.</exception>
    public PhoenixmlClusterClient WithToken(string token) => new(new Transport(Transport, token), Session);

    /// <summary>Returns the user that the client's credentials identify, and the user's permissions.</summary>
    public Task<Caller> WhoAmIAsync(CancellationToken cancellationToken = default) =>
        SendJsonAsync(new Request(HttpMethod.Get, "/v1/whoami"), Caller.From, cancellationToken);

    /// <summary>Creates a container.</summary>
    /// <exception cref="ContainerExistsException">A container of this name exists.</exception>
    public Task<ContainerInfo> CreateContainerAsync(
        string name, ContainerOptions? options = null, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            PutContainer(name, options).WithHeader("If-None-Match", "*"), ContainerInfo.From, cancellationToken);

    /// <summary>Creates a container, unless it already exists with the same options.</summary>
    /// <exception cref="ContainerExistsException">It exists with other options.</exception>
    public Task<ContainerInfo> OpenOrCreateContainerAsync(
        string name, ContainerOptions? options = null, CancellationToken cancellationToken = default) =>
        SendJsonAsync(PutContainer(name, options), ContainerInfo.From, cancellationToken);

    /// <summary>Describes a container and counts its documents.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ContainerInfo> GetContainerAsync(string name, CancellationToken cancellationToken = default) =>
        SendJsonAsync(new Request(HttpMethod.Get, PathOf(name)), ContainerInfo.From, cancellationToken);

    /// <summary>Lists the containers that the caller may see. The list can lag briefly behind a change.</summary>
    public Task<IReadOnlyList<ContainerInfo>> ListContainersAsync(CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, "/v1/containers"),
            json => json.List("containers", ContainerInfo.From),
            cancellationToken);

    /// <summary>
    /// Changes the given settings of a container, and keeps the others. A change that would delete existing documents
    /// or versions fails with <c>REFUSED</c>, unless it has <see cref="ContainerSettings.Confirm"/>.
    /// </summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ContainerInfo> UpdateContainerAsync(
        string name, ContainerSettings settings, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(settings);
        Request request = Write(HttpMethod.Patch, PathOf(name)) with
        {
            Effect = Effect.ContainerWrite,
            Body = Body.Of(settings.ToJson()),
        };
        return UpdateAsync();

        async Task<ContainerInfo> UpdateAsync()
        {
            ContainerInfo info;
            try
            {
                info = await SendJsonAsync(request, ContainerInfo.From, cancellationToken).ConfigureAwait(false);
            }
            catch (PhoenixmlDbException error) when (settings.Confirm && error.Problem.NeedsConfirmation)
            {
                // Only a node that asks for the parameter accepts it.
                info = await SendJsonAsync(request.With("confirm", "true"), ContainerInfo.From, cancellationToken)
                    .ConfigureAwait(false);
            }

            return settings.AddLabels.Except(info.Labels, StringComparer.OrdinalIgnoreCase).Any()
                ? throw PhoenixmlDbException.From(
                    new Problem("UNSUPPORTED", "the cluster did not add the labels", "upgrade all of its nodes"))
                : info;
        }
    }

    /// <summary>Renames a container without moving its documents.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    /// <exception cref="ContainerExistsException">The new name is in use.</exception>
    public Task<ContainerInfo> RenameContainerAsync(
        string name, string newName, CancellationToken cancellationToken = default)
    {
        Request request = Write(HttpMethod.Post, $"{PathOf(name)}/rename") with
        {
            Effect = Effect.ContainerWrite,
            Body = Body.Of(new JsonObject { ["newName"] = Json.String(newName) }.WithoutNulls()),
        };
        return SendJsonAsync(request, ContainerInfo.From, cancellationToken);
    }

    /// <summary>Deletes a container with all of its documents, and returns whether it existed.</summary>
    /// <exception cref="ContainerNotFoundException">It does not exist, and <c>ifExists</c> is false.</exception>
    public Task<bool> DeleteContainerAsync(
        string name, bool ifExists = false, CancellationToken cancellationToken = default) =>
        DeleteAsync(
            Write(HttpMethod.Delete, PathOf(name)) with { Effect = Effect.ContainerWrite },
            ifExists,
            cancellationToken);

    /// <summary>Returns the plan of a query without running it.</summary>
    /// <exception cref="XQueryException">The query is invalid.</exception>
    public Task<string> ExplainAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            WithQuery(new Request(HttpMethod.Post, "/v1/explain"), query, options, "application/json"),
            json => json.Text("plan"),
            cancellationToken);

    /// <summary>Lists the documents whose names start with a prefix, in name order and from one snapshot.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public IAsyncEnumerable<DocumentInfo> ListDocumentsAsync(
        string container, string? prefix = null, CancellationToken cancellationToken = default) =>
        ListDocumentsAsync(container, prefix, options: null, cancellationToken);

    /// <summary>Lists documents from the chosen snapshot, in name order. A shard key is not allowed.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public async IAsyncEnumerable<DocumentInfo> ListDocumentsAsync(
        string container,
        string? prefix,
        ReadOptions? options,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        Request request = new Request(HttpMethod.Get, $"{PathOf(container)}/documents") { ReadsDocuments = true }
            .With("prefix", prefix)
            .With(options);
        string? pageToken = null;
        do
        {
            (IReadOnlyList<DocumentInfo> documents, pageToken) =
                await SendJsonAsync(request.With("pageToken", pageToken), Page, cancellationToken)
                    .ConfigureAwait(false);
            foreach (DocumentInfo document in documents)
            {
                yield return document;
            }
        }
        while (pageToken is not null);

        (IReadOnlyList<DocumentInfo>, string?) Page(JsonElement json) => (
            json.List("documents", document => DocumentInfo.From(document, container, document.Text("name"))),
            json.Optional("nextPageToken")?.GetString());
    }

    /// <summary>
    /// Stores documents in batches of up to 1,000 documents or 16 MiB, replacing existing ones. The load is not atomic:
    /// after an exception, some documents may have been stored.
    /// </summary>
    /// <exception cref="DocumentsRejectedException">After the last batch, if any document was not stored.</exception>
    public async Task<BulkLoadResult> PutDocumentsAsync(
        string container, IEnumerable<NewDocument> documents, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(documents);
        Request request = Write(HttpMethod.Post, $"{PathOf(container)}/documents") with { ListsRejections = true };
        long stored = 0;
        var rejected = new List<RejectedDocument>();
        var warnings = new List<SchemaViolation>();
        foreach (Body batch in Batches(documents))
        {
            BulkLoadResult result =
                await SendJsonAsync(request with { Body = batch }, Outcome, cancellationToken)
                    .ConfigureAwait(false);
            stored += result.Stored;
            rejected.AddRange(result.Rejected);
            warnings.AddRange(result.Warnings);
        }

        var total = new BulkLoadResult(stored, rejected) { Warnings = warnings };
        return rejected.Count == 0 ? total : throw new DocumentsRejectedException(total);

        // Rejections do not end the load, whether or not their response has an error code.
        static BulkLoadResult Outcome(JsonElement json) =>
            json.NonEmptyText("code") is null or DocumentsRejectedException.ErrorCode
                ? BulkLoadResult.From(json)
                : throw PhoenixmlDbException.From(Problem.From(json));
    }

    /// <summary>Begins a transaction over any documents and shards.</summary>
    public Task<DistributedTransaction> BeginDistributedTransactionAsync(
        TransactionOptions? options = null, CancellationToken cancellationToken = default) =>
        DistributedTransaction.BeginAsync(Transport, options ?? new TransactionOptions(), cancellationToken);

    /// <summary>
    /// Runs <paramref name="work"/> in a transaction and commits it. After a conflict or the loss of a node, the work
    /// runs again in a new transaction, so it must have no other side effects. Any other exception rolls back.
    /// A retry waits for its turn at the contended documents.
    /// </summary>
    /// <exception cref="TransactionConflictException">The retries are used up.</exception>
    /// <exception cref="OutcomeUnknownException">No node could report whether the commit succeeded.</exception>
    public async Task<T> RunTransactionAsync<T>(
        Func<DistributedTransaction, Task<T>> work,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(work);
        return await RunAttemptsAsync(work, Homes.CallbackKind(work), options, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc cref="RunTransactionAsync{T}"/>
    public Task RunTransactionAsync(
        Func<DistributedTransaction, Task> work,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(work);
        return RunAttemptsAsync(WorkAsync, Homes.CallbackKind(work), options, cancellationToken);

        async Task<bool> WorkAsync(DistributedTransaction transaction)
        {
            await work(transaction).ConfigureAwait(false);
            return true;
        }
    }

    /// <summary>Closes the connections. On a view from <see cref="WithToken"/>, it does nothing.</summary>
    public void Dispose() => Transport.Dispose();

    /// <inheritdoc cref="Dispose"/>
    public ValueTask DisposeAsync()
    {
        Dispose();
        return ValueTask.CompletedTask;
    }

    private static IEnumerable<Body> Batches(IEnumerable<NewDocument> documents)
    {
        var lines = new ArrayBufferWriter<byte>();
        int count = 0;
        foreach (NewDocument document in documents)
        {
            ReadOnlyMemory<byte> line = document.ToJson().ToUtf8();
            if (count == Limits.BatchDocumentsMax
                || (count > 0 && line.Length >= Limits.BatchBytesMax - lines.WrittenCount))
            {
                yield return Batch();
                lines = new ArrayBufferWriter<byte>();
                count = 0;
            }

            lines.Write(line.Span);
            lines.Write("\n"u8);
            count++;
        }

        if (count > 0)
        {
            yield return Batch();
        }

        Body Batch() => new BytesBody(lines.WrittenMemory, "application/x-ndjson");
    }

    private async Task<T> RunAttemptsAsync<T>(
        Func<DistributedTransaction, Task<T>> work,
        int kind,
        TransactionOptions? options,
        CancellationToken cancellationToken)
    {
        options ??= new TransactionOptions();
        Backoff afterConflicts = Backoff.AfterConflicts(options.MaxRetries, Random.Shared);
        Backoff afterFailures = Backoff.After(Options.RetryPolicy, Random.Shared);
        DistributedTransaction? conflicted = null;
        bool hasConflicted = false;
        while (true)
        {
            DistributedTransaction transaction = await DistributedTransaction
                .BeginAttemptAsync(Transport, options, kind, conflicted, cancellationToken)
                .ConfigureAwait(false);
            TimeSpan? delay;
            try
            {
                T value = await work(transaction).ConfigureAwait(false);
                await transaction.CommitAsync(cancellationToken).ConfigureAwait(false);
                return value;
            }
            catch (PhoenixmlDbException error) when (transaction.MayBeginAgain(error))
            {
                delay = (error is TransactionConflictException ? afterConflicts : afterFailures).NextCounted();
                if (delay is null)
                {
                    throw;
                }

                delay = afterFailures.RespectingOverload(delay.Value, error.Problem);
                conflicted = error is TransactionConflictException ? transaction : null;
                if (conflicted is not null && !hasConflicted)
                {
                    // The first retry needs no pause, because it waits in the server's queue.
                    delay = TimeSpan.Zero;
                    hasConflicted = true;
                }
            }
            finally
            {
                await transaction.DisposeAsync().ConfigureAwait(false);
            }

            await Task.Delay(delay.Value, cancellationToken).ConfigureAwait(false);
        }
    }

    private Request PutContainer(string name, ContainerOptions? options)
    {
        if (options?.ColocateWith is "")
        {
            throw new ArgumentException("ColocateWith must name a container", nameof(options));
        }

        var body = new JsonObject
        {
            ["shardKeyPath"] = Json.String(options?.ShardKeyPath),
            ["preserveWhitespace"] = options?.PreserveWhitespace,
            ["indexes"] = options is null ? null : new JsonArray([.. options.Indexes.Select(Json.String)]),
            ["compact"] = options is { Compact: true } ? true : null,
            ["colocateWith"] = Json.String(options?.ColocateWith),
        };
        options?.AddRulesTo(body);
        return Write(HttpMethod.Put, PathOf(name)) with
        {
            Effect = Effect.ContainerWrite,
            Body = Body.Of(body.WithoutNulls()),
        };
    }
}
