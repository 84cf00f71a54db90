namespace PhoenixmlDb.Cluster;

/// <summary>The node for an attempt.</summary>
/// <param name="Node">The node.</param>
/// <param name="IsTrusted">Whether it may get a request before its cluster has been verified.</param>
/// <param name="Incarnation">Identifies the client's cluster at the time of the choice, if it is known.</param>
internal sealed record Choice(Node Node, bool IsTrusted, string? Incarnation);

/// <summary>The other nodes of the pool, after one has failed.</summary>
internal enum Alternatives
{
    None,

    /// <summary>One that has not failed recently has not been tried in this call.</summary>
    Untried,
    Exhausted,
}

/// <summary>
/// Tracks which nodes are healthy and belong to the client's cluster, and picks one for each attempt. It is
/// thread-safe.
/// </summary>
internal sealed class NodePool
{
    /// <summary>How long a failed node is avoided. A restarted node gets requests again soon.</summary>
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(1500);

    /// <summary>A discovered address that has never answered may not be routable from here: up to 48 s.</summary>
    private const int RestDoublingsMax = 5;

    /// <summary>A failed discovery is repeated with later calls, at intervals that double between these.</summary>
    private static readonly TimeSpan DiscoveryDelayMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan DiscoveryDelayMax = TimeSpan.FromSeconds(10);

    /// <summary>An outdated leader costs only a hop, so a refresh waits for both of these.</summary>
    private const int LeaderRefreshRequests = 100;
    private static readonly TimeSpan LeaderRefresh = TimeSpan.FromSeconds(2);

    /// <summary>Follows a failed search for the primary, so that a client does not flood a standby.</summary>
    private static readonly TimeSpan SearchPause = TimeSpan.FromMilliseconds(100);

    private readonly List<Entry> _entries = [];
    private readonly Dictionary<string, Site> _sitesByIncarnation = [];
    private readonly Node[] _seeds;
    private readonly ClusterClientOptions _options;
    private readonly TimeProvider _time;
    private readonly Random _random;
    private readonly bool _discovers;
    private readonly bool _needsTopology;
    private readonly bool _carriesCredentials;
    private volatile string? _incarnation;
    private volatile Homes _homes = new();
    private bool _isOutdated;
    private long _discoveryClaimedAt;
    private TimeSpan _discoveryDelay;
    private long _picks;
    private Leaders _leaders = Leaders.None;
    private long _leadersLearnedAt;
    private long _routedRequests;
    private long _searchedAt;

    public NodePool(ClusterClientOptions options, bool carriesCredentials, TimeProvider time, Random random)
    {
        _options = options;
        _carriesCredentials = carriesCredentials;
        _time = time;
        _random = random;
        _discovers = options.Discovery ?? !options.Nodes.Any(node => node is not null && Node.IsUrl(node));
        _seeds = [.. options.Nodes.Select(node => Node.Parse(node, options.IsEncrypted)).Distinct()];
        // Among several seeds, only the lineage in the topology identifies those of a standby.
        _needsTopology = _discovers || _seeds.Length > 1;
        StartOver(null);
    }

    /// <summary>Identifies the client's cluster, once a node has named it.</summary>
    public string? Incarnation => _incarnation;

    public Homes Homes => _homes;

    public IReadOnlyList<Node> Seeds => _seeds;

    public bool MaySearch => _seeds.Length > 1 && _time.GetElapsedTime(Volatile.Read(ref _searchedAt)) >= SearchPause;

    public IReadOnlyList<string> Addresses
    {
        get
        {
            lock (_entries)
            {
                return [.. _entries.Select(entry => entry.Node.Address)];
            }
        }
    }

    /// <summary>
    /// Whether the caller must refresh the topology: at the start, after each failure of a node and when the leaders
    /// are old, and then at intervals until <see cref="Discovered"/>.
    /// </summary>
    public bool ClaimDiscovery()
    {
        lock (_entries)
        {
            if (!_needsTopology || !_isOutdated || _time.GetElapsedTime(_discoveryClaimedAt) < _discoveryDelay)
            {
                return false;
            }

            _discoveryClaimedAt = _time.GetTimestamp();
            _discoveryDelay = Backoff.Min(Backoff.Max(_discoveryDelay * 2, DiscoveryDelayMin), DiscoveryDelayMax);
            return true;
        }
    }

    public void Discovered(Leaders leaders)
    {
        lock (_entries)
        {
            _isOutdated = false;
            _discoveryDelay = TimeSpan.Zero;
            _leaders = leaders;
            _leadersLearnedAt = _time.GetTimestamp();
            _routedRequests = 0;
        }
    }

    /// <summary>
    /// Returns the leader of a document's shard, if it is in the pool and has not failed since it last answered.
    /// </summary>
    public Node? Route(string container, string name)
    {
        lock (_entries)
        {
            return RouteTo(_leaders.Of(container, name));
        }
    }

    /// <summary>Likewise for a home. A request without one has a leader only if there is just one shard.</summary>
    public Node? Route(ulong? home)
    {
        lock (_entries)
        {
            return home is not null || _leaders.HasOneShard ? RouteTo(_leaders.Of(home ?? 0)) : null;
        }
    }

    public void ForgetLeader(Node node)
    {
        lock (_entries)
        {
            _leaders = _leaders.Without(node.Address);
        }
    }

    /// <summary>Returns the node at an address that another node named, or null if it must not be used.</summary>
    public Node? Learn(string address, Node source)
    {
        if (Node.IsUrl(address) || Node.TryParse(address, source.IsEncrypted) is not { } node)
        {
            return null;
        }

        lock (_entries)
        {
            if (_entries.Find(entry => entry.Node.Address == node.Address) is { } known)
            {
                return known.Node;
            }

            // AllowPlainPasswords covers only the hosts that the caller chose.
            if (!_discovers || (_carriesCredentials && !node.IsEncrypted && !node.IsLoopback))
            {
                return null;
            }

            _entries.Add(new Entry(node, isSeed: false));
            return node;
        }
    }

    /// <summary>
    /// Picks the preferred node if it is healthy, or else a healthy one: untried ones first, and avoided ones last. If
    /// all have failed, it picks the one that failed longest ago.
    /// </summary>
    public Choice Pick(Node? preferred, Func<Node, bool> wasTried, Func<Node, bool> isAvoided)
    {
        lock (_entries)
        {
            List<Entry> healthy = _entries.FindAll(IsHealthy);
            Entry picked = healthy.Find(entry => entry.Node == preferred)
                ?? Balance(healthy.FindAll(entry => !wasTried(entry.Node)))
                ?? Balance(healthy.FindAll(entry => !isAvoided(entry.Node)))
                ?? Balance(healthy)
                ?? _entries.MinBy(entry => entry.FailedAt)!;
            return new Choice(picked.Node, picked.IsTrusted, _incarnation);
        }
    }

    public Alternatives AlternativesTo(Node node, Func<Node, bool> wasTried)
    {
        lock (_entries)
        {
            bool hasUntried = _entries.Exists(entry => IsHealthy(entry) && entry.Node != node && !wasTried(entry.Node));
            return _entries.Count == 1 ? Alternatives.None : hasUntried ? Alternatives.Untried : Alternatives.Exhausted;
        }
    }

    /// <summary>
    /// Records the cluster that a node has named as its own, and returns whether that is now the client's. The first
    /// one named becomes the client's. Another one replaces it only when all seeds have left it, and not if it is the
    /// standby.
    /// </summary>
    public bool Identified(Node node, string? incarnation)
    {
        lock (_entries)
        {
            if (Find(node) is not { } entry)
            {
                return incarnation == _incarnation;
            }

            _incarnation ??= incarnation;
            entry.IsTrusted = incarnation == _incarnation;
            if (entry.IsTrusted)
            {
                entry.IsOtherSite = false;
                return true;
            }

            if (!entry.IsSeed)
            {
                _entries.Remove(entry);
                return false;
            }

            entry.FailedAt = _time.GetTimestamp();
            if (IsOtherSite(incarnation) || _entries.Exists(other => other is { IsSeed: true, IsTrusted: true }))
            {
                return false;
            }

            StartOver(incarnation);
            return true;
        }
    }

    public void SearchFailed() => Volatile.Write(ref _searchedAt, _time.GetTimestamp());

    public Site SiteOf(string? incarnation)
    {
        lock (_entries)
        {
            return _sitesByIncarnation.GetValueOrDefault(incarnation ?? "") ?? new Site(incarnation);
        }
    }

    /// <summary>
    /// Records the role that a node has reported, and turns to its cluster if it is a seed of the new primary.
    /// </summary>
    public void LearnSite(Node node, string incarnation, Site site)
    {
        lock (_entries)
        {
            _sitesByIncarnation[incarnation] = site;
            if (Find(node) is not { IsSeed: true } entry || !IsOtherSite(incarnation))
            {
                return;
            }

            if (!site.IsPrimaryFor(SiteOf(_incarnation)))
            {
                entry.IsOtherSite = true;
                return;
            }

            StartOver(incarnation);
            // The other seeds may lead to a site that is lost.
            foreach (Entry other in _entries.Where(other => other.Node != node))
            {
                (other.IsTrusted, other.FailedAt) = (false, _time.GetTimestamp());
            }
        }
    }

    public void Answered(Node node)
    {
        lock (_entries)
        {
            if (Find(node) is { } entry)
            {
                entry.FailedAt = null;
                entry.HasAnswered = true;
            }
        }
    }

    public void Failed(Node node)
    {
        lock (_entries)
        {
            if (Find(node) is { } entry)
            {
                entry.FailedAt = _time.GetTimestamp();
                entry.Failures = Math.Min(entry.Failures + 1, RestDoublingsMax + 1);
                // Another server may take over the address of a node that has stopped.
                entry.IsTrusted &= entry.IsSeed;
                _isOutdated = true;
                if (entry.IsTrusted)
                {
                    // The standby may have been promoted.
                    _entries.ForEach(other => other.IsOtherSite = false);
                }
            }
        }
    }

    /// <summary>A single seed defines the cluster, whatever its role.</summary>
    private bool IsOtherSite(string? incarnation) =>
        _seeds.Length > 1 && incarnation != _incarnation && SiteOf(incarnation).Lineage == SiteOf(_incarnation).Lineage;

    private Node? RouteTo(string? leader)
    {
        if (_entries.Count == 1)
        {
            return null;
        }

        _routedRequests++;
        _isOutdated |= _routedRequests >= LeaderRefreshRequests
            && _time.GetElapsedTime(_leadersLearnedAt) >= LeaderRefresh;
        Entry? entry = _entries.Find(entry => entry.Node.Address == leader);
        return entry is { IsTrusted: true, HasAnswered: true, FailedAt: null } ? entry.Node : null;
    }

    private void StartOver(string? incarnation)
    {
        _incarnation = incarnation;
        _leaders = Leaders.None;
        _homes = new Homes();
        _entries.Clear();
        _entries.AddRange(_seeds.Select(seed => new Entry(seed, isSeed: true)));
        _isOutdated = true;
        _discoveryDelay = TimeSpan.Zero;
    }

    private Entry? Balance(List<Entry> candidates) =>
        candidates.Count == 0 ? null
        : _options.LoadBalancing == LoadBalanceStrategy.Random ? candidates[_random.Next(candidates.Count)]
        : candidates[(int)(_picks++ % candidates.Count)];

    private Entry? Find(Node node) => _entries.Find(entry => entry.Node == node);

    private bool IsHealthy(Entry entry) =>
        entry.FailedAt is not { } failedAt
        || _time.GetElapsedTime(failedAt) >= Rest * (1 << entry.RestDoublings);

    private sealed class Entry(Node node, bool isSeed)
    {
        public Node Node => node;

        public bool IsSeed { get; } = isSeed;

        public long? FailedAt { get; set; }

        public int Failures { get; set; }

        public bool HasAnswered { get; set; } = isSeed;

        /// <summary>The address is taken to belong to the client's cluster. Any other must be verified.</summary>
        public bool IsTrusted { get; set; } = isSeed;

        /// <summary>The seed leads to the standby of the client's cluster, or to a former primary.</summary>
        public bool IsOtherSite { get; set; }

        public int RestDoublings => IsOtherSite ? RestDoublingsMax : HasAnswered ? 0 : Failures - 1;
    }
}
