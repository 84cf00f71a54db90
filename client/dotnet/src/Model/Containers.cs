using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>The settings of a new container.</summary>
public sealed record ContainerOptions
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

/// <summary>Describes a container.</summary>
/// <param name="Name">The name of the container.</param>
/// <param name="ShardKeyPath">The path of the shard key, or null if documents are sharded by name.</param>
/// <param name="Created">When the container was created.</param>
/// <param name="Documents">The number of documents, or null if they were not counted.</param>
/// <param name="Bytes">The total size of the documents, or null if they were not counted.</param>
public sealed record ContainerInfo(
    string Name, string? ShardKeyPath, DateTimeOffset Created, long? Documents, long? Bytes)
{
    internal static ContainerInfo From(JsonElement json) => new(
        json.Text("name"),
        json.Optional("shardKeyPath")?.GetString(),
        json.Time("createdMs"),
        json.Optional("documents")?.GetInt64(),
        json.Optional("bytes")?.GetInt64());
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
