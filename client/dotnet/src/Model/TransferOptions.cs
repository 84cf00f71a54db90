namespace PhoenixmlDb.Cluster;

/// <summary>Options for copying or moving a document.</summary>
public sealed record TransferOptions
{
    /// <summary>The destination container. By default, the document stays in its own.</summary>
    public string? ToContainer { get; init; }

    /// <summary>Replaces an existing document. Otherwise that is an error.</summary>
    public bool Overwrite { get; init; }
}
