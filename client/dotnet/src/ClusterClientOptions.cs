namespace PhoenixmlDb.Cluster;

/// <summary>How a client spreads requests over the nodes.</summary>
public enum LoadBalanceStrategy
{
    /// <summary>Uses the nodes in turn.</summary>
    RoundRobin,

    /// <summary>Picks a node at random for each request.</summary>
    Random,
}

/// <summary>
/// How often a failed request is retried. Leader elections and overload do not count as failures: unless
/// <see cref="MaxRetries"/> is 0, the client waits for them until <see cref="ClusterClientOptions.RequestTimeout"/>.
/// </summary>
public sealed record RetryPolicy
{
    /// <summary>The number of retries after the first attempt. The default is 3.</summary>
    public int MaxRetries { get; init; } = 3;

    /// <summary>The delay before the first retry, varied by up to 20%. The default is 100 ms.</summary>
    public TimeSpan RetryDelay { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Whether the delay doubles with each retry. The default is true.</summary>
    public bool ExponentialBackoff { get; init; } = true;
}

/// <summary>The settings of a <see cref="PhoenixmlClusterClient"/>.</summary>
public sealed record ClusterClientOptions
{
    /// <summary>
    /// The seed nodes, each as <c>host:port</c>, a host with the default port 5432, or an HTTP or HTTPS URL.
    /// </summary>
    public IReadOnlyList<string> Nodes { get; init; } = [];

    /// <summary>
    /// How requests are spread over the nodes. The default is round robin. Regardless of this, a request for one
    /// document prefers the leader of its shard.
    /// </summary>
    public LoadBalanceStrategy LoadBalancing { get; init; }

    /// <summary>How often failed requests are retried.</summary>
    public RetryPolicy RetryPolicy { get; init; } = new();

    /// <summary>
    /// Whether the client also uses the other nodes of the cluster. By default it does, unless <see cref="Nodes"/>
    /// contains a URL, which usually names a load balancer.
    /// </summary>
    public bool? Discovery { get; init; }

    /// <summary>The time limit for opening a connection, including the TLS handshake. The default is 5 s.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>The time limit for one call, including its retries: 30 s by default, at most 10 minutes.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The user name, which requires <see cref="Password"/>.</summary>
    public string? Username { get; init; }

    /// <summary>The password of <see cref="Username"/>.</summary>
    public string? Password { get; init; }

    /// <summary>An API key, instead of a user name and password.</summary>
    public string? ApiKey { get; init; }

    /// <summary>
    /// Returns the current token of an identity provider, instead of a password or an API key. It is called before
    /// every request, so it must be thread-safe, and should cache its token. If it throws, the call fails with an
    /// <see cref="AccessDeniedException"/> that has this inner exception.
    /// </summary>
    public Func<CancellationToken, ValueTask<string>>? TokenCallback { get; init; }

    /// <summary>Whether connections use TLS. By default they do if another TLS option is set.</summary>
    public bool? UseTls { get; init; }

    /// <summary>The path of a PEM file with the CA certificates to trust, instead of the system's.</summary>
    public string? TlsCa { get; init; }

    /// <summary>The path of a PEM file with a client certificate, which requires <see cref="TlsKey"/>.</summary>
    public string? TlsCertificate { get; init; }

    /// <summary>The path of a PEM file with the private key of <see cref="TlsCertificate"/>.</summary>
    public string? TlsKey { get; init; }

    /// <summary>Accepts any server certificate. Use this only in tests.</summary>
    public bool TlsSkipVerify { get; init; }

    /// <summary>
    /// Sends credentials unencrypted to the hosts in <see cref="Nodes"/>. By default they are sent only over TLS or
    /// to a loopback address.
    /// </summary>
    public bool AllowPlainPasswords { get; init; }

    /// <summary>Adjusts the HTTP handler before its first use, for example to set a proxy.</summary>
    public Action<SocketsHttpHandler>? ConfigureHandler { get; init; }

    internal bool HasCredentials => Password is not null || ApiKey is not null || TokenCallback is not null;

    internal bool IsEncrypted => UseTls ?? (TlsCa is not null || TlsCertificate is not null || TlsSkipVerify);

    /// <summary>Parses a connection string such as <c>Host=node1,node2;Port=5432;UseTls=true</c>, or a URL.</summary>
    /// <exception cref="ArgumentException">The text has an unknown key or an invalid value.</exception>
    public static ClusterClientOptions Parse(string connectionString) => ConnectionString.Parse(connectionString);

    /// <summary>Describes the options without their credentials.</summary>
    public override string ToString() =>
        $"Host={string.Join(',', Nodes.Select(node => node[(node.LastIndexOf('@') + 1)..]))}";

    internal void Validate()
    {
        Require(Nodes is { Count: > 0 }, "no nodes specified: Nodes, or Host in a connection string, needs a host");
        Require(Enum.IsDefined(LoadBalancing), "LoadBalancing must be RoundRobin or Random");
        Require(RetryPolicy is { MaxRetries: >= 0 }, "RetryPolicy.MaxRetries must not be negative");
        Require(RetryPolicy.RetryDelay >= TimeSpan.Zero, "RetryPolicy.RetryDelay must not be negative");
        Limits.CheckTimeout(ConnectTimeout, nameof(ConnectTimeout));
        Limits.CheckTimeout(RequestTimeout, nameof(RequestTimeout));
        Require(
            (Username is null) == (Password is null) && (Username is null || ApiKey is null),
            "Username and Password must be used together, and cannot be combined with ApiKey");
        Require(
            ApiKey is null || ApiKey.Trim().All(character => character is > ' ' and <= '~'),
            "ApiKey must consist of printable ASCII characters");
        Require(
            TokenCallback is null || (Username is null && ApiKey is null),
            "TokenCallback cannot be combined with Username, Password or ApiKey");
        Require((TlsCertificate is null) == (TlsKey is null), "TlsCertificate and TlsKey must be used together");
    }

    private static void Require(bool condition, string rule)
    {
        if (!condition)
        {
            throw new ArgumentException(rule);
        }
    }
}
