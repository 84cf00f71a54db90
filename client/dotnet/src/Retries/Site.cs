using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// The role of a cluster. The lineage is equal for a primary and its standby. The defaults describe a cluster that has
/// never had a standby, whose lineage is its incarnation.
/// </summary>
internal sealed record Site(string? Lineage, bool IsStandby = false, ulong Takeovers = 0, ulong PromotedMs = 0)
{
    public static Site From(JsonElement topology) => topology.Optional("site") is { } site
        ? new(
            site.Text("lineage"),
            site.GetProperty("standby").GetBoolean(),
            site.GetProperty("takeovers").GetUInt64(),
            site.GetProperty("promotedMs").GetUInt64())
        : new(topology.Text("incarnation"));

    /// <summary>Whether a client of another cluster of the same lineage must turn to this one.</summary>
    public bool IsPrimaryFor(Site own) =>
        !IsStandby && (Takeovers > own.Takeovers || (own.IsStandby && Takeovers == own.Takeovers));
}
