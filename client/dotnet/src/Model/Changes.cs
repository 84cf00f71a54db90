using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>What a commit did to a document.</summary>
public enum ChangeKind
{
    /// <summary>The document was created, or its content or metadata was replaced.</summary>
    Put,

    /// <summary>The document was deleted, moved away or expired, or has got a label that the user lacks.</summary>
    Delete,
}

/// <summary>The settings of a change feed. Without a starting point, it starts now.</summary>
public sealed record WatchOptions
{
    /// <summary>Resumes after this cursor.</summary>
    public string? After { get; init; }

    /// <summary>Starts with the first commit after this timestamp. Excludes <see cref="After"/>.</summary>
    public ulong? SinceTimestamp { get; init; }

    /// <summary>Delivers only documents whose names start with this text.</summary>
    public string? Prefix { get; init; }

    /// <summary>An XPath expression that the new version of a put must match. Every delete is delivered.</summary>
    public string? Where { get; init; }

    /// <summary>Delivers the content and metadata of each put.</summary>
    public bool WithContent { get; init; }

    /// <summary>The most events in a page, up to 10,000. The default is 1,000.</summary>
    public int? PageSize { get; init; }

    /// <summary>When an idle feed returns an empty page: after 0.1 to 60 seconds. The default is 10.</summary>
    public TimeSpan Wait { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long failures may last before the feed throws. By default, it keeps trying.</summary>
    public TimeSpan? OutageTimeout { get; init; }
}

/// <summary>What one commit did to one document.</summary>
/// <param name="Kind">Whether it was put or deleted.</param>
/// <param name="Name">The name of the document.</param>
/// <param name="Version">The commit timestamp, which all changes of a transaction share.</param>
/// <param name="Modified">The time of the commit.</param>
/// <param name="Bytes">The size of the document as it was put, or 0 for a delete.</param>
/// <param name="ContentHash">16 hexadecimal digits, which are equal for equal content.</param>
/// <param name="MediaType">The media type of a binary document, or null.</param>
public record DocumentVersion(
    ChangeKind Kind,
    string Name,
    ulong Version,
    DateTimeOffset Modified,
    long Bytes,
    string ContentHash,
    string? MediaType)
{
    /// <summary>Whether the container's expiry deleted the document.</summary>
    public bool Expired { get; init; }

    /// <summary>The label, or null. A delete has the label of the deleted version.</summary>
    public string? Label { get; init; }

    /// <summary>Who made the change, or null.</summary>
    public Author? Author { get; init; }

    internal static DocumentVersion From(JsonElement json) => new(
        json.Text("type") == "delete" ? ChangeKind.Delete : ChangeKind.Put,
        json.Text("name"),
        json.Timestamp("version"),
        json.Time("modifiedMs"),
        json.GetProperty("bytes").GetInt64(),
        json.Text("contentHash"),
        json.Optional("mediaType")?.GetString())
    {
        Expired = json.Optional("expired")?.GetBoolean() ?? false,
        Label = json.NonEmptyText("label"),
        Author = Author.Of(json),
    };
}

/// <summary>An event of a change feed.</summary>
public sealed record ChangeEvent : DocumentVersion
{
    /// <summary>Creates an event without content.</summary>
    public ChangeEvent(DocumentVersion change, string cursor) : base(change) => Cursor = cursor;

    /// <summary>Resumes the feed after this event.</summary>
    public string Cursor { get; init; }

    /// <summary>Whether no further event has this version.</summary>
    public bool EndsCommit { get; init; }

    /// <summary>With <see cref="WatchOptions.WithContent"/>, the text of an XML or JSON document.</summary>
    public string? Content { get; init; }

    /// <summary>With <see cref="WatchOptions.WithContent"/>, the bytes of a binary document.</summary>
    public ReadOnlyMemory<byte>? BinaryContent { get; init; }

    /// <summary>The metadata, if the event has content.</summary>
    public IReadOnlyDictionary<string, string>? Metadata { get; init; }

    /// <summary>Whether the content is missing because it exceeds 16 MiB. Read it at its version.</summary>
    public bool ContentOmitted { get; init; }

    /// <summary>The error that <see cref="WatchOptions.Where"/> raised on this document, or null.</summary>
    public string? FilterError { get; init; }

    internal static new ChangeEvent From(JsonElement json) => new(DocumentVersion.From(json), json.Text("cursor"))
    {
        EndsCommit = json.GetProperty("endsCommit").GetBoolean(),
        Content = json.Optional("content")?.GetString(),
        BinaryContent = json.Optional("contentBase64")?.GetBytesFromBase64().AsMemory(),
        Metadata = json.Optional("metadata")?.Strings(),
        ContentOmitted = json.Optional("contentOmitted")?.GetBoolean() ?? false,
        FilterError = json.Optional("filterError")?.GetString(),
    };
}

/// <summary>Consecutive events of a change feed.</summary>
/// <param name="Events">The events, in commit order.</param>
/// <param name="Cursor">Resumes the feed after this page. Save it even if the page is empty.</param>
/// <param name="CompleteTimestamp">Every change up to and including this timestamp precedes the cursor.</param>
/// <param name="Lag">How far the cursor is behind the present.</param>
/// <param name="More">Whether further changes may be ready now.</param>
public sealed record ChangePage(
    IReadOnlyList<ChangeEvent> Events, string Cursor, ulong CompleteTimestamp, TimeSpan Lag, bool More)
{
    internal static ChangePage From(JsonElement json) => new(
        json.List("events", ChangeEvent.From),
        json.Text("cursor"),
        json.Timestamp("completeTimestamp"),
        json.Duration("lagMs") ?? TimeSpan.Zero,
        json.GetProperty("more").GetBoolean());
}
