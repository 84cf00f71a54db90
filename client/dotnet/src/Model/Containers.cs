using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>The settings of a new container.</summary>
public sealed record ContainerOptions : ContainerRules
{
    /// <summary>
    /// The path of the value that selects a document's shard, such as <c>/order/customerId</c>. By default,
    /// documents are sharded by name.
    /// </summary>
    public string? ShardKeyPath { get; init; }

    /// <summary>Whether whitespace between elements is stored. The default is true.</summary>
    public bool PreserveWhitespace { get; init; } = true;

    /// <summary>Index definitions, such as <c>total</c> or <c>@status</c>.</summary>
    public IReadOnlyList<string> Indexes { get; init; } = [];
}

/// <summary>Changes to a container. Null keeps a setting, and <see cref="TimeSpan.Zero"/> turns it off.</summary>
public sealed record ContainerSettings : ContainerRules
{
    /// <summary>How long replaced and deleted versions stay readable.</summary>
    public TimeSpan? History { get; init; }

    /// <summary>Documents that have not changed for this long are deleted, including existing ones.</summary>
    public TimeSpan? ExpireAfter { get; init; }

    internal JsonObject ToJson() => AddRulesTo(new JsonObject
    {
        ["historyMs"] = PeriodMs(History, nameof(History)),
        ["expireAfterMs"] = PeriodMs(ExpireAfter, nameof(ExpireAfter)),
    }).WithoutNulls();

    private static long? PeriodMs(TimeSpan? period, string name) =>
        period != TimeSpan.Zero && period < TimeSpan.FromSeconds(1)
            ? throw new ArgumentOutOfRangeException(name, period, $"{name} must be zero or at least one second")
            : (long?)period?.TotalMilliseconds;
}

/// <summary>Describes a container.</summary>
/// <param name="Name">The name of the container.</param>
/// <param name="ShardKeyPath">The path of the shard key, or null if documents are sharded by name.</param>
/// <param name="Created">When the container was created.</param>
/// <param name="Documents">The number of documents, or null if they were not counted.</param>
/// <param name="Bytes">The total size of the documents, or null if they were not counted.</param>
public sealed record ContainerInfo(
    string Name, string? ShardKeyPath, DateTimeOffset Created, long? Documents, long? Bytes)
{
    /// <summary>How long earlier versions stay readable, or null if history is off.</summary>
    public TimeSpan? History { get; init; }

    /// <summary>When unchanged documents are deleted, or null if expiry is off.</summary>
    public TimeSpan? ExpireAfter { get; init; }

    /// <summary>The schemas and default namespaces.</summary>
    public ContainerRules Rules { get; init; } = new();

    internal static ContainerInfo From(JsonElement json) => new(
        json.Text("name"),
        json.Optional("shardKeyPath")?.GetString(),
        json.Time("createdMs"),
        json.Optional("documents")?.GetInt64(),
        json.Optional("bytes")?.GetInt64())
    {
        History = json.Duration("historyMs"),
        ExpireAfter = json.Duration("expireAfterMs"),
        Rules = ContainerRules.From(json),
    };
}

/// <summary>A deleted container that can still be undeleted.</summary>
/// <param name="Name">The name that it had.</param>
/// <param name="Id">Distinguishes deleted containers of the same name.</param>
/// <param name="Created">When it was created.</param>
/// <param name="Deleted">When it was deleted.</param>
/// <param name="RetainedUntil">When it will be purged. A lack of disk space can cause an earlier purge.</param>
public sealed record DeletedContainer(
    string Name, ulong Id, DateTimeOffset Created, DateTimeOffset Deleted, DateTimeOffset RetainedUntil)
{
    internal static DeletedContainer From(JsonElement json) => new(
        json.Text("name"),
        json.Timestamp("id"),
        json.Time("createdMs"),
        json.Time("deletedMs"),
        json.Time("retainedUntilMs"));
}

/// <summary>Describes an index.</summary>
/// <param name="Name">The name of the index.</param>
/// <param name="Definition">What the index covers.</param>
/// <param name="State"><c>building</c>, <c>complete</c> or <c>cancelled</c>.</param>
public sealed record IndexInfo(string Name, string Definition, string State)
{
    internal static IndexInfo From(JsonElement json) =>
        new(json.Text("name"), json.Text("definition"), json.Text("state"));
}
