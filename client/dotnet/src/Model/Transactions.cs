namespace PhoenixmlDb.Cluster;

/// <summary>How a transaction is isolated from concurrent ones.</summary>
public enum IsolationLevel
{
    /// <summary>Reads one snapshot. If two transactions write the same document, the second commit fails.</summary>
    Snapshot,

    /// <summary>As snapshot isolation, but the commit also fails if something that was read has changed.</summary>
    Serializable,
}

/// <summary>The settings of a transaction.</summary>
public sealed record TransactionOptions
{
    /// <summary>The isolation level. The default is serializable.</summary>
    public IsolationLevel IsolationLevel { get; init; } = IsolationLevel.Serializable;

    /// <summary>How long the transaction may stay open: 60 s by default, at most 10 minutes.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>Whether writes are rejected.</summary>
    public bool ReadOnly { get; init; }

    /// <summary>
    /// How often <c>RunTransactionAsync</c> begins again after a conflict. The default of 20 takes about 7 s, which
    /// outlasts the locks of a failed node.
    /// </summary>
    public int MaxRetries { get; init; } = 20;

    /// <summary>
    /// A routing hint: the client remembers a leader for each key. The transaction may still use any document.
    /// </summary>
    public string? ShardKey { get; init; }
}
