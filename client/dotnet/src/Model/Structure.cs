using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>What the entries of a <see cref="ContainerDescription"/> stand for.</summary>
public enum DescriptionView
{
    /// <summary>One entry for each path.</summary>
    Paths,

    /// <summary>One entry for each element name, as <c>//name</c>, and for each of its attributes.</summary>
    Names,

    /// <summary>Names if a recursive vocabulary has many more paths than names, and otherwise paths.</summary>
    Auto,
}

/// <summary>The paths of a container's XML and JSON documents in one snapshot.</summary>
/// <param name="Documents">The number of documents that are described.</param>
/// <param name="Timestamp">The timestamp of the snapshot.</param>
/// <param name="Namespaces">The namespace of each prefix in the paths.</param>
/// <param name="Paths">Each path, followed by its attributes and then by its child elements.</param>
public sealed record ContainerDescription(
    long Documents,
    ulong Timestamp,
    IReadOnlyDictionary<string, string> Namespaces,
    IReadOnlyList<PathDescription> Paths)
{
    /// <summary>The view that the server has chosen, which is never <see cref="DescriptionView.Auto"/>.</summary>
    public DescriptionView View { get; init; }

    /// <summary>The number of entries in the view <see cref="DescriptionView.Paths"/>.</summary>
    public long PathCount { get; init; }

    internal static ContainerDescription From(JsonElement json) => new(
        json.GetProperty("documents").GetInt64(),
        json.Timestamp("readTimestamp"),
        json.GetProperty("namespaces").Strings(),
        json.List("paths", PathDescription.From))
    {
        View = json.NonEmptyText("view") == "names" ? DescriptionView.Names : DescriptionView.Paths,
        PathCount = json.Optional("pathCount")?.GetInt64() ?? json.GetProperty("paths").GetArrayLength(),
    };
}

/// <summary>The nodes on one path. The step <c>*</c> stands for siblings with too many different names.</summary>
/// <param name="Path">An XPath from the document node.</param>
/// <param name="Name">The local name of the last step, or <c>*</c>.</param>
/// <param name="Namespace">Its namespace, or an empty string.</param>
/// <param name="IsAttribute">Whether the nodes are attributes.</param>
/// <param name="Depth">1 for a root element.</param>
/// <param name="Count">The number of nodes.</param>
/// <param name="Documents">The number of documents that have at least one.</param>
/// <param name="MinPerParent">The fewest that a parent has.</param>
/// <param name="MaxPerParent">The most that a parent has.</param>
/// <param name="Types">The number of nodes of each type, such as <c>integer</c> or <c>empty</c>.</param>
/// <param name="LongValues">The values longer than 128 bytes, which the next three properties leave out.</param>
/// <param name="DistinctValues">The number of different values.</param>
/// <param name="Values">The most frequent values.</param>
/// <param name="Range">The range of the numbers, dates or strings, whichever are most frequent.</param>
/// <param name="DistinctNames">For a wildcard, the number of different local names.</param>
/// <param name="Names">For a wildcard, the most frequent local names.</param>
/// <param name="IsTruncated">Whether paths below this one are omitted.</param>
/// <param name="Estimated">The properties that are estimates, such as <c>distinctValues</c>.</param>
public sealed record PathDescription(
    string Path,
    string Name,
    string Namespace,
    bool IsAttribute,
    int Depth,
    long Count,
    long Documents,
    long MinPerParent,
    long MaxPerParent,
    IReadOnlyDictionary<string, long> Types,
    long LongValues,
    long DistinctValues,
    IReadOnlyList<ValueCount> Values,
    ValueRange? Range,
    long DistinctNames,
    IReadOnlyList<ValueCount> Names,
    bool IsTruncated,
    IReadOnlyList<string> Estimated)
{
    /// <summary>In the view by name, the number of these nodes below each name. <c>/</c> is the document.</summary>
    public IReadOnlyList<ValueCount> Parents { get; init; } = [];

    /// <summary>In the view by name, the number of child elements of each name.</summary>
    public IReadOnlyList<ValueCount> Children { get; init; } = [];

    internal static PathDescription From(JsonElement json) => new(
        json.Text("path"),
        json.Text("name"),
        json.Text("namespace"),
        json.GetProperty("attribute").GetBoolean(),
        json.GetProperty("depth").GetInt32(),
        json.GetProperty("count").GetInt64(),
        json.GetProperty("documents").GetInt64(),
        json.GetProperty("minPerParent").GetInt64(),
        json.GetProperty("maxPerParent").GetInt64(),
        json.GetProperty("types").EnumerateObject().ToDictionary(type => type.Name, type => type.Value.GetInt64()),
        json.GetProperty("longValues").GetInt64(),
        json.GetProperty("distinctValues").GetInt64(),
        json.List("values", ValueCount.From),
        json.Optional("range") is { } range ? ValueRange.From(range) : null,
        json.GetProperty("distinctNames").GetInt64(),
        json.List("names", ValueCount.From),
        json.GetProperty("truncated").GetBoolean(),
        json.Texts("estimated"))
    {
        Parents = json.Optional("parents") is null ? [] : json.List("parents", ValueCount.From),
        Children = json.Optional("children") is null ? [] : json.List("children", ValueCount.From),
    };
}

/// <summary>A frequent value or name, and how often it occurs.</summary>
public sealed record ValueCount(string Value, long Count)
{
    internal static ValueCount From(JsonElement json) => new(json.Text("value"), json.GetProperty("count").GetInt64());
}

/// <summary>The range of some values.</summary>
/// <param name="Type"><c>number</c>, <c>date</c> or <c>string</c>.</param>
/// <param name="Min">The least value.</param>
/// <param name="Max">The greatest value.</param>
/// <param name="Histogram">Adjacent buckets of the numbers, or of the years of the dates.</param>
public sealed record ValueRange(string Type, string Min, string Max, IReadOnlyList<HistogramBucket> Histogram)
{
    internal static ValueRange From(JsonElement json) =>
        new(json.Text("type"), json.Text("min"), json.Text("max"), json.List("histogram", HistogramBucket.Read));
}

/// <summary>The number of values from one bound up to, but not including, the other.</summary>
public sealed record HistogramBucket(double From, double To, long Count)
{
    internal static HistogramBucket Read(JsonElement json) => new(
        json.GetProperty("from").GetDouble(), json.GetProperty("to").GetDouble(), json.GetProperty("count").GetInt64());
}
