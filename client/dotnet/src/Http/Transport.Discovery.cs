using System.Net.Http.Headers;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

// Finds the other nodes, the leaders and the primary, and verifies that addresses lead to the client's cluster.
internal sealed partial class Transport
{
    private const string ClusterHeader = "Phoenixml-Cluster";

    /// <summary>How long a call waits for discovery, which then continues in the background.</summary>
    private static readonly TimeSpan DiscoveryWait = TimeSpan.FromMilliseconds(500);

    /// <summary>Verifying an address must leave time to try another node.</summary>
    private static readonly TimeSpan VerificationTimeout = TimeSpan.FromSeconds(5);

    /// <summary>For a seed to report its role: a connection, a login and a round trip to a distant site.</summary>
    private static readonly TimeSpan SiteTimeout = TimeSpan.FromSeconds(2);

    private static readonly Request HealthRequest = new(HttpMethod.Get, "/health");
    private static readonly Request TopologyRequest = new(HttpMethod.Get, "/v1/topology");

    /// <summary>Returns null for a value that cannot be sent back in a header.</summary>
    private static string? Incarnation(string? named) =>
        string.IsNullOrEmpty(named) || named.AsSpan().ContainsAnyExceptInRange('!', '~') ? null : named;

    private static async Task<string?> ReadHealthAsync(Response response, CancellationToken cancellationToken)
    {
        await response.Content.CopyToAsync(Stream.Null, cancellationToken).ConfigureAwait(false);
        return Incarnation(response.Header(ClusterHeader));
    }

    private static async Task<Topology> ReadTopologyAsync(Response response, CancellationToken cancellationToken)
    {
        await response.Content.LoadIntoBufferAsync(Limits.TopologyBytesMax, cancellationToken).ConfigureAwait(false);
        return await response.ReadJsonAsync(Topology.From, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Records the cluster that a response names, and returns it.</summary>
    private string? NoteCluster(Response response)
    {
        string? named = Incarnation(response.Header(ClusterHeader));
        if (named is not null)
        {
            Pool.Identified(response.Node, named);
        }

        return named;
    }

    /// <summary>Returns the incarnation that a request to the node is meant for, or why the node gets none.</summary>
    private async Task<(string? Incarnation, Failure? Failure)> CheckAsync(
        Choice choice, bool isSuspect, TimeSpan healthTimeout, CancellationToken deadline)
    {
        if (choice.IsTrusted && !isSuspect)
        {
            return (choice.Incarnation, null);
        }

        using var limit = CancellationTokenSource.CreateLinkedTokenSource(deadline);
        limit.CancelAfter(Options.ConnectTimeout + (isSuspect ? TimeSpan.Zero : VerificationTimeout));
        (string? incarnation, Failure? failure) = await AttemptAsync(
            choice.Node, HealthRequest, ReadHealthAsync, slot: null, healthTimeout, limit.Token).ConfigureAwait(false);
        return failure switch
        {
            null when choice.IsTrusted => (choice.Incarnation, null),
            null when incarnation is null => (null, Failure.Skipped(choice.Node, "the node does not name its cluster")),
            null when Pool.Identified(choice.Node, incarnation) => (incarnation, null),
            null => (null, Failure.Foreign(choice.Node)),
            { Problem.Code: "FORMING" } => (null, failure),
            { Problem: { } problem } =>
                (null, Failure.Skipped(choice.Node, $"its cluster could not be verified: {problem.Detail}")),
            _ => (null, failure with { IsSkipped = true, MayHaveBeenApplied = false }),
        };
    }

    private Task DiscoverIfDueAsync(Node node, AuthenticationHeaderValue? authorization, CancellationToken deadline) =>
        Pool.ClaimDiscovery()
            ? WaitAsync(DiscoverAsync(node, authorization), DiscoveryWait, deadline)
            : Task.CompletedTask;

    private async Task DiscoverAsync(Node node, AuthenticationHeaderValue? authorization)
    {
        using var limit = new CancellationTokenSource(Options.ConnectTimeout);
        using var content = new AttemptContent(Body.Empty);
        try
        {
            Request request = TopologyRequest.WithHeader(ClusterHeader, Pool.Incarnation);
            using HttpRequestMessage message = Message(node, request with { Authorization = authorization }, content);
            Topology topology =
                await ExchangeAsync(node, message, ReadTopologyAsync, slot: null, listsRejections: false, limit.Token)
                    .ConfigureAwait(false);
            if (topology is { Incarnation: not null, DataNodes.Count: > 0 }
                && Pool.Identified(node, topology.Incarnation))
            {
                foreach (string address in topology.DataNodes)
                {
                    Pool.Learn(address, node);
                }

                Pool.Discovered(topology.Leaders);
                Pool.LearnSite(node, topology.Incarnation, topology.Site);
            }
        }
        catch (Exception error) when (IsLost(error) || error is PhoenixmlDbException or ObjectDisposedException)
        {
            // The known nodes remain usable, and a later call tries again.
        }
    }

    /// <summary>
    /// Looks for the primary after a refusal by a standby or another cluster. Returns whether it has changed.
    /// </summary>
    private async Task<bool> FindsPrimaryAsync(
        Choice choice, Failure failure, AuthenticationHeaderValue? authorization, CancellationToken deadline)
    {
        if (!failure.IsForeign && failure.Problem?.Code != "STANDBY")
        {
            return false;
        }

        if (failure.IsForeign && Pool.Seeds.Contains(choice.Node))
        {
            await ExamineAsync(choice.Node, authorization, deadline).ConfigureAwait(false);
        }
        else if (!failure.IsForeign && Pool.MaySearch)
        {
            string? own = Pool.Incarnation;
            // The others are judged by the current role of this one.
            await ExamineAsync(choice.Node, authorization, deadline).ConfigureAwait(false);
            IEnumerable<Node> seeds = Pool.Seeds.Where(seed => seed != choice.Node);
            await Task.WhenAll(seeds.Select(seed => ExamineAsync(seed, authorization, deadline))).ConfigureAwait(false);
            if (Pool.Incarnation == own)
            {
                Pool.SearchFailed();
            }
        }

        return Pool.Seeds.Count > 1 && Pool.Incarnation != choice.Incarnation;
    }

    /// <summary>Asks a node for the role of its cluster, whichever that is. Returns whether it has answered.</summary>
    private async Task<bool> ExamineAsync(
        Node node, AuthenticationHeaderValue? authorization, CancellationToken deadline)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(deadline);
        limit.CancelAfter(SiteTimeout);
        try
        {
            Request request = TopologyRequest with { Authorization = authorization };
            (Topology? topology, _) = await AttemptAsync(
                node, request, ReadTopologyAsync, slot: null, SiteTimeout, limit.Token).ConfigureAwait(false);
            if (topology is { Incarnation: { } incarnation })
            {
                Pool.LearnSite(node, incarnation, topology.Site);
                return true;
            }
        }
        catch (PhoenixmlDbException)
        {
            // The connection to this seed must not carry credentials.
        }

        return false;
    }

    private sealed record Topology(string? Incarnation, IReadOnlyList<string> DataNodes, Leaders Leaders, Site Site)
    {
        public static Topology From(JsonElement json) => new(
            Transport.Incarnation(json.Text("incarnation")),
            [
                .. json.GetProperty("nodes").EnumerateArray()
                    .Where(member => member.GetProperty("data").GetBoolean())
                    .Select(member => member.Text("clientAddress")),
            ],
            Leaders.From(json),
            Site.From(json));
    }
}
