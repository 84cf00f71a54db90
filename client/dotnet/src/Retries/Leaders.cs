using System.Collections.ObjectModel;
using System.Globalization;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>Which node leads which shard. An outdated entry costs one hop, because any node forwards.</summary>
internal sealed class Leaders
{
    public static readonly Leaders None = new([], ReadOnlyDictionary<string, string>.Empty, [], false);

    private readonly Shard[] _shards;
    private readonly ulong[] _firstHashes;

    /// <summary>The names by which the documents of renamed and co-located containers are hashed.</summary>
    private readonly IReadOnlyDictionary<string, string> _originalNames;

    private readonly HashSet<string> _compactContainers;

    private Leaders(
        IEnumerable<Shard> shards,
        IReadOnlyDictionary<string, string> originalNames,
        HashSet<string> compactContainers,
        bool hasOneShard)
    {
        _shards = [.. shards.OrderBy(shard => shard.HashFirst)];
        _firstHashes = [.. _shards.Select(shard => shard.HashFirst)];
        _originalNames = originalNames;
        _compactContainers = compactContainers;
        HasOneShard = hasOneShard;
    }

    /// <summary>Describes the topology, and so holds even after the leader has been forgotten.</summary>
    public bool HasOneShard { get; }

    /// <summary>A malformed topology has no leaders.</summary>
    public static Leaders From(JsonElement topology)
    {
        try
        {
            Dictionary<string, string> addresses = topology.GetProperty("nodes").EnumerateArray()
                .ToDictionary(node => node.Text("name"), node => node.Text("clientAddress").ToLowerInvariant());
            return new Leaders(
                topology.List("shards", shard => Shard.From(shard, addresses)),
                topology.GetProperty("originalNames").Strings(),
                [.. topology.Texts("compactContainers")],
                topology.GetProperty("shards").GetArrayLength() == 1);
        }
        catch (Exception error) when (Json.IsMalformed(error) || error is ArgumentException)
        {
            return None;
        }
    }

    /// <summary>Returns the address of the leader of a document's shard, if it is known.</summary>
    public string? Of(string container, string name)
    {
        string placementName = _originalNames.GetValueOrDefault(container, container);
        ulong? hashed = _compactContainers.Contains(container)
            ? DocumentHash.OfCompact(placementName, name)
            : DocumentHash.Of(placementName, name);
        return hashed is { } hash ? Of(hash) : null;
    }

    /// <summary>Returns the address of the leader of the shard with this hash, if it is known.</summary>
    public string? Of(ulong hash)
    {
        int found = Array.BinarySearch(_firstHashes, hash);
        int index = found < 0 ? ~found - 1 : found;
        return index >= 0 && hash <= _shards[index].HashLast ? _shards[index].Leader : null;
    }

    public Leaders Without(string address) =>
        new(_shards.Where(shard => shard.Leader != address), _originalNames, _compactContainers, HasOneShard);

    private sealed record Shard(ulong HashFirst, ulong HashLast, string? Leader)
    {
        public static Shard From(JsonElement json, Dictionary<string, string> addresses)
        {
            // A node may not know the leaders yet. The first replica is the preferred one.
            string? leader = json.Optional("leader")?.GetString() is [_, ..] named
                ? named
                : json.List("replicas", replica => replica.GetString()) is [var first, ..] ? first : null;
            return new(
                ulong.Parse(json.Text("hashFirst"), CultureInfo.InvariantCulture),
                ulong.Parse(json.Text("hashLast"), CultureInfo.InvariantCulture),
                addresses.GetValueOrDefault(leader ?? ""));
        }
    }
}
