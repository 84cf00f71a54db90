namespace PhoenixmlDb.Cluster;

/// <summary>Tracks which nodes are healthy, and picks one for each attempt. It is thread-safe.</summary>
internal sealed class NodePool
{
    /// <summary>How long a failed node is avoided. A restarted node gets requests again soon.</summary>
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(1500);

    /// <summary>A discovered address that has never answered may not be routable from here: up to 48 s.</summary>
    private const int RestDoublingsMax = 5;

    private readonly List<Entry> _entries;
    private readonly ClusterClientOptions _options;
    private readonly TimeProvider _time;
    private readonly Random _random;
    private readonly bool _discovers;
    private bool _isOutdated = true;
    private long _picks;

    public NodePool(ClusterClientOptions options, TimeProvider time, Random random)
    {
        _options = options;
        _time = time;
        _random = random;
        _discovers = options.Discovery ?? !options.Nodes.Any(node => node is not null && Node.IsUrl(node));
        IEnumerable<Node> seeds = options.Nodes.Select(node => Node.Parse(node, options.IsEncrypted)).Distinct();
        _entries = [.. seeds.Select(node => new Entry(node) { HasAnswered = true })];
    }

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

    /// <summary>Whether the list of nodes may be outdated. The caller that gets true must refresh it.</summary>
    public bool ClaimDiscovery() => _discovers && Interlocked.Exchange(ref _isOutdated, false);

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
            bool hasCredentials = _options.Password is not null || _options.ApiKey is not null;
            if (!_discovers || (hasCredentials && !node.IsEncrypted && !node.IsLoopback))
            {
                return null;
            }

            _entries.Add(new Entry(node));
            return node;
        }
    }

    /// <summary>
    /// Picks the preferred node if it is healthy, or else a healthy one, untried if possible. If all have failed, it
    /// picks the one that failed longest ago.
    /// </summary>
    public Node Pick(Node? preferred, Func<Node, bool> wasTried)
    {
        lock (_entries)
        {
            List<Node> healthy = [.. _entries.Where(IsHealthy).Select(entry => entry.Node)];
            if (preferred is not null && healthy.Contains(preferred))
            {
                return preferred;
            }

            if (healthy.Count == 0)
            {
                return _entries.MinBy(entry => entry.FailedAt)!.Node;
            }

            List<Node> candidates = healthy.FindAll(node => !wasTried(node)) is [_, ..] untried ? untried : healthy;
            return _options.LoadBalancing == LoadBalanceStrategy.Random
                ? candidates[_random.Next(candidates.Count)]
                : candidates[(int)(_picks++ % candidates.Count)];
        }
    }

    public void Answered(Node node)
    {
        lock (_entries)
        {
            Entry entry = Find(node);
            entry.FailedAt = null;
            entry.HasAnswered = true;
        }
    }

    public void Failed(Node node)
    {
        lock (_entries)
        {
            Entry entry = Find(node);
            entry.FailedAt = _time.GetTimestamp();
            entry.Failures = Math.Min(entry.Failures + 1, RestDoublingsMax + 1);
            _isOutdated = true;
        }
    }

    private Entry Find(Node node) => _entries.First(entry => ReferenceEquals(entry.Node, node));

    private bool IsHealthy(Entry entry) =>
        entry.FailedAt is not { } failedAt
        || _time.GetElapsedTime(failedAt) >= Rest * (entry.HasAnswered ? 1 : 1 << (entry.Failures - 1));

    private sealed class Entry(Node node)
    {
        public Node Node => node;

        public long? FailedAt { get; set; }

        public int Failures { get; set; }

        public bool HasAnswered { get; set; }
    }
}
