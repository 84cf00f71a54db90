namespace PhoenixmlDb.Cluster;

internal static class Limits
{
    /// <summary>The longest deadline that nodes accept, and the time allowed for a streamed document.</summary>
    public static readonly TimeSpan TimeoutMax = TimeSpan.FromMinutes(10);

    /// <summary>The shortest long poll of a change feed, so that an idle one does not spin.</summary>
    public static readonly TimeSpan FeedWaitMin = TimeSpan.FromMilliseconds(100);

    /// <summary>The longest long poll that nodes accept.</summary>
    public static readonly TimeSpan FeedWaitMax = TimeSpan.FromMinutes(1);

    /// <summary>The most documents that a node stores as one group of a bulk load.</summary>
    public const int BatchDocumentsMax = 1000;

    /// <summary>The most text that a node stores as one group of a bulk load.</summary>
    public const int BatchBytesMax = 16 << 20;

    /// <summary>Larger bodies wait for <c>100 Continue</c>, so that a rejection arrives before the upload.</summary>
    public const int EagerBodyBytesMax = 1 << 20;

    /// <summary>Far above any problem document. A larger error body comes from a proxy and is not read.</summary>
    public const int ProblemBytesMax = 1 << 20;

    /// <summary>Far above the topology of any cluster. An unverified address may lead to any server.</summary>
    public const int TopologyBytesMax = 16 << 20;

    /// <summary>Covers an application's frequent requests in about 50 KiB. An evicted one costs one hop.</summary>
    public const int HomesMax = 1024;

    /// <summary>Nodes accept 16 KiB of headers, of which the name and the credentials need some.</summary>
    public const int MetadataHeaderBytesMax = 12 << 10;

    /// <summary>Nodes store documents that are nested this deeply.</summary>
    public const int JsonDepthMax = 10_000;

    /// <summary>The file content in one request of a deployment is small enough to repeat.</summary>
    public const int DeployUploadBytes = 16 << 20;

    /// <summary>The largest static file that nodes accept.</summary>
    public const int StaticFileBytesMax = 32 << 20;

    /// <summary>The most initial documents that nodes accept in an application.</summary>
    public const int DataBytesMax = 16 << 20;

    /// <summary>The code has to fit into one request with the data and the largest static file.</summary>
    public const int CodeBytesMax = 16 << 20;

    /// <summary>Files and subfolders of an application, so that a mistyped path does not read a whole disk.</summary>
    public const int ApplicationEntriesMax = 100_000;

    /// <summary>As on Linux, a path with more links counts as a loop.</summary>
    public const int SymbolicLinksMax = 40;

    /// <summary>The index of a small container is complete at the first or second look.</summary>
    public static readonly TimeSpan IndexPollMin = TimeSpan.FromMilliseconds(50);

    /// <summary>A long index build is checked this often.</summary>
    public static readonly TimeSpan IndexPollMax = TimeSpan.FromSeconds(1);

    public static TimeSpan CheckTimeout(TimeSpan timeout, string name) =>
        timeout >= TimeSpan.FromMilliseconds(1) && timeout <= TimeoutMax
            ? timeout
            : throw new ArgumentOutOfRangeException(name, timeout, $"{name} must be between 1 ms and 10 minutes");
}
