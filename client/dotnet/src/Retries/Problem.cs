using System.Collections.ObjectModel;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>An error from a node's problem document, or one that the client raises itself.</summary>
internal sealed record Problem(string Code, string Detail, string? Help = null)
{
    public static readonly Problem ResultLost = new(
        "OUTCOME_UNKNOWN",
        "the update was committed, but its response was lost, and its result is no longer stored",
        "do not repeat it; read the documents instead")
    {
        Metadata = new Dictionary<string, string> { ["committed"] = "true" }.AsReadOnly(),
    };

    public string Retry { get; init; } = "never";

    public TimeSpan RetryAfter { get; init; }

    public IReadOnlyDictionary<string, string> Metadata { get; init; } = ReadOnlyDictionary<string, string>.Empty;

    public IReadOnlyList<SchemaViolation> Violations { get; init; } = [];

    /// <summary>The request was turned away before it reached the database, as by a proxy.</summary>
    public bool IsFromGateway { get; init; }

    /// <summary>The node refused the request because it was meant for another cluster.</summary>
    public bool IsForeign { get; init; }

    public string? LeaderAddress => Metadata.GetValueOrDefault("leader_address");

    public bool IsRetryable => Retry is "after" or "elsewhere" || IsRoleChanging;

    public bool IsRoleChanging => Code == "STANDBY" && Metadata.GetValueOrDefault("changing") == "true";

    /// <summary>An election, a restart, a switchover or load, which ends by itself. A lost quorum does not.</summary>
    public bool IsTransient =>
        Code is "SHARD_UNAVAILABLE" or "CLOCK_UNAVAILABLE" or "OVERLOADED" or "SHUTTING_DOWN" or "FORMING"
        || IsRoleChanging
        || (Code == "NO_QUORUM" && CountNames("answering") > CountNames("silent"));

    /// <summary>Describes the cluster, and therefore says more than a later failure to reach one node.</summary>
    public bool IsOutage =>
        Code is "NO_QUORUM" or "SHARD_UNAVAILABLE" or "CLOCK_UNAVAILABLE" or "CONTROL_UNAVAILABLE" or "READ_ONLY"
            or "FORMING";

    /// <summary>A node reports the timestamp oracle as unavailable only after it has waited for an election.</summary>
    public bool HasLostQuorum => Code == "CLOCK_UNAVAILABLE" || (Code == "NO_QUORUM" && !IsTransient);

    public bool NeedsConfirmation => Metadata.GetValueOrDefault("error_class") == "CONFIRMATION_REQUIRED";

    /// <summary>The node has lost contact with some of its peers.</summary>
    public bool ReportsSilentPeers => Code == "NO_QUORUM" && CountNames("silent") > 0;

    /// <summary>A node that answers this way would not tell the topology either.</summary>
    public bool PreventsDiscovery =>
        Code is "FORMING" or "NOT_INITIALISED" or "SHUTTING_DOWN" or "TLS_REQUIRED" or "UNAUTHENTICATED";

    /// <summary>A write that fails this way may have been applied, or may still be.</summary>
    public bool LeavesOpen =>
        Code is "SHARD_UNAVAILABLE" or "CONTROL_UNAVAILABLE" or "DEADLINE_EXCEEDED" or "CANCELLED"
            or "OUTCOME_UNKNOWN" or "INTERNAL";

    /// <summary>Holds for all attempts of a write: it is the recorded outcome, or no node accepts the write.</summary>
    public bool Settles =>
        !IsFromGateway
        && Code is "DOCUMENT_EXISTS" or "DOCUMENT_NOT_FOUND" or "VERSION_CONFLICT" or "CONTAINER_EXISTS"
            or "INVALID_ARGUMENT" or "MALFORMED_DOCUMENT" or "SHARD_KEY_MISSING" or "SHARD_KEY_AMBIGUOUS"
            or "INDEX_EXISTS" or "TOO_LARGE" or "SCHEMA_VIOLATION";

    public static Problem From(JsonElement json) =>
        new(json.Text("code"), json.Text("detail"), json.Optional("help")?.GetString() is [_, ..] help ? help : null)
        {
            Violations = SchemaViolation.ListOf(json, "violations"),
            Retry = json.Text("retry"),
            RetryAfter = TimeSpan.FromMilliseconds(json.Optional("retryAfterMs")?.GetInt32() ?? 0),
            Metadata = json.Optional("metadata")?.Strings() ?? ReadOnlyDictionary<string, string>.Empty,
        };

    public static Problem Unreachable(string detail, string help) =>
        new("UNREACHABLE", detail, help) { Retry = "elsewhere" };

    public static Problem TooLargeFor(string address, int status) => new(
        "TOO_LARGE",
        $"{address} rejected the request as too large, with HTTP status {status}",
        "shorten the request, or raise the limit of the proxy in front of the cluster")
    {
        IsFromGateway = true,
    };

    private int CountNames(string key) =>
        Metadata.GetValueOrDefault(key, "").Split(',', StringSplitOptions.RemoveEmptyEntries).Length;
}
