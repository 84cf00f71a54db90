using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text.Json.Nodes;
using System.Xml;

namespace PhoenixmlDb.Cluster;

public abstract partial class DocumentOperations
{
    /// <summary>Runs a read-only query and returns its complete result.</summary>
    /// <exception cref="XQueryException">The query is invalid or failed.</exception>
    public Task<QueryResult> QueryAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default) =>
        SendAsync(Query(query, options) with { MarksStale = true }, ResultReader.ReadAllAsync, cancellationToken);

    /// <summary>Runs a read-only query that returns exactly one item, and converts that item.</summary>
    /// <exception cref="InvalidOperationException">The result is empty or has several items.</exception>
    /// <exception cref="InvalidCastException">The item cannot be represented as this type.</exception>
    [RequiresUnreferencedCode(Json.UsesReflection)]
    [RequiresDynamicCode(Json.UsesReflection)]
    public async Task<T> QuerySingleAsync<T>(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default)
    {
        QueryResult items =
            await SendAsync(Query(query, options), ResultReader.ReadAllAsync, cancellationToken).ConfigureAwait(false);
        return items is [QueryItem item]
            ? item.As<T>()
            : throw new InvalidOperationException($"the query returned {items.Count} items instead of one");
    }

    /// <summary>
    /// Runs a read-only query and yields its items as they arrive. Leaving the loop cancels the query. It is retried
    /// only until the first item has arrived, and its timeout includes the time that the caller takes.
    /// </summary>
    /// <exception cref="XQueryException">The query is invalid or failed, possibly after some items.</exception>
    /// <exception cref="ClusterUnavailableException">The result broke off.</exception>
    public async IAsyncEnumerable<QueryItem> QueryStreamAsync(
        string query,
        QueryOptions? options = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        Request request = Query(query, options);
        TimeSpan idleTimeout = request.Timeout ?? Transport.Options.RequestTimeout;
        using ResultReader reader = await SendAsync(
            request, (response, token) => ResultReader.OpenAsync(response, idleTimeout, token), cancellationToken)
            .ConfigureAwait(false);
        QueryItem? item = reader.First;
        while (item is not null)
        {
            yield return item;
            try
            {
                item = await reader.NextAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (Transport.IsLost(error))
            {
                cancellationToken.ThrowIfCancellationRequested();
                throw PhoenixmlDbException.From(
                    Problem.Unreachable($"the result broke off: {error.Message.TrimEnd('.')}", "run the query again"),
                    error);
            }
        }
    }

    /// <summary>Runs a read-only query and returns its result as CSV, with one row per item.</summary>
    /// <exception cref="XQueryException">The query is invalid or failed.</exception>
    public Task<string> QueryCsvAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default)
    {
        Request request = ReadRequest(query, options)
            .With("method", "csv")
            .With("fieldDelimiter", options?.Delimiter?.ToString())
            .With("escapeFormulas", options?.EscapeFormulas is { } escapes ? XmlConvert.ToString(escapes) : null);
        return SendAsync(
            WithQuery(request, query, options, ResultReader.FramedCsv),
            ResultReader.ReadCsvAsync,
            cancellationToken);
    }

    /// <summary>Runs a query that may update documents.</summary>
    /// <exception cref="XQueryException">The query is invalid or failed.</exception>
    public abstract Task<QueryResult> ExecuteAsync(
        string query, QueryOptions? options = null, CancellationToken cancellationToken = default);

    private protected static Request WithQuery(
        Request request, string query, QueryOptions? options, string accept = "application/x-ndjson")
    {
        ArgumentNullException.ThrowIfNull(query);
        var body = new JsonObject
        {
            ["query"] = Json.String(query),
            ["variables"] = options is { Parameters.Count: > 0 } ? Variables.Encode(options.Parameters) : null,
            ["container"] = Json.String(options?.DefaultContainer),
            ["maxResults"] = options?.MaxResults,
            ["limit"] = options?.Limit,
            ["offset"] = options?.Offset,
            ["jsonNodes"] = options is { JsonNodes: true } ? true : null,
            ["hints"] = options is { Hints: true } ? true : null,
            ["allowPartial"] = options is { AllowPartial: true } ? true : null,
        };
        return request.With(options).WithHeader("Accept", accept).WithHeader("Prefer", "short-summary") with
        {
            Body = Body.Of(body.WithoutNulls()),
            Timeout = options?.Timeout is { } timeout ? Limits.CheckTimeout(timeout, nameof(options.Timeout)) : null,
        };
    }

    private static Request Query(string query, QueryOptions? options) =>
        WithQuery(ReadRequest(query, options), query, options);

    private static Request ReadRequest(string query, QueryOptions? options) =>
        new(HttpMethod.Post, "/v1/query") { ReadsDocuments = true, Kind = Homes.QueryKind(query, options) };
}
