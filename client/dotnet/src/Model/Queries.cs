using System.Collections.ObjectModel;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>The variables and settings of a query.</summary>
public sealed record QueryOptions : ReadOptions
{
    /// <summary>
    /// External variables by name, without the dollar sign. A value is a string, number, Boolean, date, time,
    /// duration, byte array, <c>XElement</c>, <c>XDocument</c>, <c>JsonNode</c> or <c>JsonElement</c>. A collection
    /// of those is a sequence, as is a <c>ReadOnlyMemory</c> or <c>Memory</c> of floats. Null is the empty sequence.
    /// </summary>
    public IDictionary<string, object?> Parameters { get; init; } = new Dictionary<string, object?>();

    /// <summary>The container of <c>collection()</c> and of names without a container in <c>doc()</c>.</summary>
    public string? DefaultContainer { get; init; }

    /// <summary>Fails the query if it returns more items. The server's default is 10,000.</summary>
    public long? MaxResults { get; init; }

    /// <summary>Returns only this many items, and reports the rest in <see cref="QuerySummary.Truncated"/>.</summary>
    public long? Limit { get; init; }

    /// <summary>Skips this many items. Set <see cref="ReadOptions.AtTimestamp"/> to page through a snapshot.</summary>
    public long? Offset { get; init; }

    /// <summary>Returns stored JSON as items of the kind <c>json</c> with JSON text, instead of as XML.</summary>
    public bool JsonNodes { get; init; }

    /// <summary>Fills <see cref="QuerySummary.Hints"/>, and adds advice to errors.</summary>
    public bool Hints { get; init; }

    /// <summary>Skips unreachable shards, and lists them in <see cref="QuerySummary.MissingShards"/>.</summary>
    public bool AllowPartial { get; init; }

    /// <summary>The time limit, instead of <see cref="ClusterClientOptions.RequestTimeout"/>.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>The isolation of an update that gets its own transaction. The default is serializable.</summary>
    public IsolationLevel IsolationLevel { get; init; } = IsolationLevel.Serializable;

    /// <summary>For <see cref="DocumentOperations.QueryCsvAsync"/>: the character between fields.</summary>
    public char? Delimiter { get; init; }

    /// <summary>
    /// For <see cref="DocumentOperations.QueryCsvAsync"/>: whether a cell that a spreadsheet would evaluate is prefixed
    /// with an apostrophe. By default it is, unless the query declares otherwise.
    /// </summary>
    public bool? EscapeFormulas { get; init; }
}

/// <summary>A probable mistake in a query that has succeeded.</summary>
/// <param name="Code">The kind, such as <c>NO_MATCH</c>.</param>
/// <param name="Message">What is wrong.</param>
/// <param name="Help">What to write instead.</param>
/// <param name="Line">The line in the query, from 1.</param>
/// <param name="Column">The column, from 1.</param>
public sealed record QueryHint(string Code, string Message, string Help, int Line, int Column)
{
    internal static QueryHint From(JsonElement json) => new(
        json.Text("code"),
        json.Text("message"),
        json.Text("help"),
        json.GetProperty("line").GetInt32(),
        json.GetProperty("column").GetInt32());
}

/// <summary>Describes how a query ran.</summary>
/// <param name="Truncated">Whether <see cref="QueryOptions.Limit"/> cut off further items.</param>
/// <param name="Elapsed">The execution time on the server.</param>
/// <param name="ShardsQueried">The number of shards that were read.</param>
/// <param name="ShardsTotal">The number of shards in the cluster.</param>
/// <param name="DocumentsChanged">The number of documents that an updating query changed.</param>
/// <param name="ReadTimestamp">The timestamp of the snapshot that was read, if any.</param>
/// <param name="Staleness">The age of the state that a stale read saw, or null for a strong read.</param>
public sealed record QuerySummary(
    bool Truncated,
    TimeSpan Elapsed,
    int ShardsQueried,
    int ShardsTotal,
    long DocumentsChanged,
    ulong? ReadTimestamp,
    TimeSpan? Staleness)
{
    /// <summary>The first 20 schema warnings about the changed documents.</summary>
    public IReadOnlyList<SchemaViolation> Warnings { get; init; } = [];

    /// <summary>Probable mistakes in the query, if <see cref="QueryOptions.Hints"/> has asked for them.</summary>
    public IReadOnlyList<QueryHint> Hints { get; init; } = [];

    /// <summary>The shards that <see cref="QueryOptions.AllowPartial"/> has skipped.</summary>
    public IReadOnlyList<int> MissingShards { get; init; } = [];

    internal static QuerySummary From(JsonElement json)
    {
        JsonElement? read = json.Optional("read");
        return new(
            json.GetProperty("truncated").GetBoolean(),
            TimeSpan.FromMicroseconds(json.GetProperty("elapsedUs").GetInt64()),
            json.GetProperty("shardsQueried").GetInt32(),
            json.GetProperty("shardsTotal").GetInt32(),
            json.GetProperty("documentsChanged").GetInt64(),
            read?.Timestamp("timestamp"),
            read?.Optional("staleMs") is { } staleMs ? TimeSpan.FromMilliseconds(staleMs.GetInt64()) : null)
        {
            Warnings = SchemaViolation.ListOf(json, "warnings"),
            Hints = json.Optional("hints") is null ? [] : json.List("hints", QueryHint.From),
            // The shared empty array keeps the summaries of complete results equal.
            MissingShards = json.Optional("missingShards")?.GetArrayLength() > 0
                ? json.List("missingShards", shard => shard.GetInt32())
                : [],
        };
    }
}

/// <summary>The complete result of a query.</summary>
public sealed class QueryResult : ReadOnlyCollection<QueryItem>
{
    internal QueryResult(IList<QueryItem> items, QuerySummary summary) : base(items) => Summary = summary;

    /// <summary>Describes how the query ran.</summary>
    public QuerySummary Summary { get; }
}
