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

    /// <summary>Whether the container starts on one shard, and spreads only as it grows.</summary>
    public bool Compact { get; init; }

    /// <summary>
    /// An existing container. Equal shard keys of the two are always on one shard, and the new container is compact
    /// if that one is.
    /// </summary>
    public string? ColocateWith { get; init; }
}

/// <summary>Changes to a container. Null keeps a setting, and <see cref="TimeSpan.Zero"/> turns it off.</summary>
public sealed record ContainerSettings : ContainerRules
{
    /// <summary>How long replaced and deleted versions stay readable.</summary>
    public TimeSpan? History { get; init; }

    /// <summary>Documents that have not changed for this long are deleted, including existing ones.</summary>
    public TimeSpan? ExpireAfter { get; init; }

    /// <summary>Labels that the container's documents may have from now on. They cannot be removed.</summary>
    public IReadOnlyList<string> AddLabels { get; init; } = [];

    /// <summary>Applies the changes even if they delete existing documents or versions.</summary>
    public bool Confirm { get; init; }

    internal JsonObject ToJson() => AddRulesTo(new JsonObject
    {
        ["historyMs"] = PeriodMs(History, nameof(History)),
        ["expireAfterMs"] = PeriodMs(ExpireAfter, nameof(ExpireAfter)),
        ["addLabels"] = AddLabels.Count == 0 ? null : new JsonArray([.. AddLabels.Select(Json.String)]),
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

    /// <summary>Whether the container starts on one shard, and spreads only as it grows.</summary>
    public bool Compact { get; init; }

    /// <summary>The name that co-located containers have in common, or null.</summary>
    public string? PlacementGroup { get; init; }

    /// <summary>The other containers of that group that the caller may see.</summary>
    public IReadOnlyList<string> Colocated { get; init; } = [];

    /// <summary>The labels that its documents may have.</summary>
    public IReadOnlyList<string> Labels { get; init; } = [];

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
        Compact = json.Optional("compact")?.GetBoolean() ?? false,
        PlacementGroup = json.Optional("placementGroup")?.GetString(),
        Colocated = json.Optional("colocated") is null ? [] : json.Texts("colocated"),
        Labels = json.Optional("labels") is null ? [] : json.Texts("labels"),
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

/// <summary>Where the entries of an index are, and whether its values must differ.</summary>
public enum IndexScope
{
    /// <summary>Each shard indexes its own documents, so a lookup without a shard key asks every shard.</summary>
    Local,

    /// <summary>A lookup asks only the shards that have the value.</summary>
    Global,

    /// <summary>As <see cref="Global"/>, and a duplicate value throws <see cref="UniqueViolationException"/>.</summary>
    Unique,
}

/// <summary>Describes an index.</summary>
/// <param name="Name">The name of the index.</param>
/// <param name="Definition">What the index covers.</param>
/// <param name="State"><c>building</c>, <c>complete</c>, <c>cancelled</c> or <c>failed</c>.</param>
public sealed record IndexInfo(string Name, string Definition, string State)
{
    /// <summary>In the state <c>failed</c>, the existing documents that the index rejects.</summary>
    public string? Failure { get; init; }

    /// <summary>
    /// In the states <c>failed</c> and <c>cancelled</c>, whether this was the rebuild of a unique index, which still
    /// rejects new duplicates.
    /// </summary>
    public bool IsEnforced { get; init; }

    internal static IndexInfo From(JsonElement json) =>
        new(json.Text("name"), json.Text("definition"), json.Text("state"))
        {
            Failure = json.NonEmptyText("failure"),
            IsEnforced = json.Optional("enforced")?.GetBoolean() ?? false,
        };
}
