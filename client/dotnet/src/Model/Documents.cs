using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Xml.Linq;

namespace PhoenixmlDb.Cluster;

/// <summary>Which state a read may see.</summary>
public enum ReadConsistency
{
    /// <summary>
    /// Strong. If no reachable node has a quorum, <c>GetDocumentAsync</c> and <c>QueryAsync</c> fall back to a result
    /// that reports its staleness, and other calls fail.
    /// </summary>
    Default,

    /// <summary>Linearizable: includes every acknowledged write, and fails without a quorum.</summary>
    Strong,

    /// <summary>A possibly earlier state from any replica, which needs no quorum.</summary>
    Stale,
}

/// <summary>The settings of a read.</summary>
public record ReadOptions
{
    /// <summary>In containers that have a shard key, sees only the documents with this one.</summary>
    public string? ShardKey { get; init; }

    /// <summary>Which state the read may see. A transaction always reads its snapshot.</summary>
    public ReadConsistency Consistency { get; init; }

    /// <summary>Reads the state at this timestamp, such as a version or a commit timestamp.</summary>
    public ulong? AtTimestamp { get; init; }
}

/// <summary>The conditions, metadata and label of a put.</summary>
public sealed record PutOptions
{
    /// <summary>Whether an existing document is replaced. The default is true.</summary>
    public bool Overwrite { get; init; } = true;

    /// <summary>Writes only if the document has this version, or with 0, only if it does not exist.</summary>
    public ulong? IfVersion { get; init; }

    /// <summary>Replaces the metadata of the document, with up to 12 KiB. By default it is kept.</summary>
    public IReadOnlyDictionary<string, string>? Metadata { get; init; }

    /// <summary>One of the container's labels, or <see cref="Labels.None"/>. By default the label is kept.</summary>
    public string? Label { get; init; }
}

/// <summary>The conditions of a delete.</summary>
public sealed record DeleteOptions
{
    /// <summary>Returns false instead of throwing if the document does not exist.</summary>
    public bool IfExists { get; init; }

    /// <summary>Deletes only if the document has this version.</summary>
    public ulong? IfVersion { get; init; }
}

/// <summary>Describes one version of a document.</summary>
/// <param name="Container">The name of its container.</param>
/// <param name="Name">The name of the document.</param>
/// <param name="Version">The commit timestamp, or 0 for an uncommitted write of the current transaction.</param>
/// <param name="Created">When the document was created.</param>
/// <param name="Modified">When this version was written.</param>
/// <param name="Bytes">The size of the text as it was put.</param>
/// <param name="Shard">The shard that stores the document.</param>
public sealed record DocumentInfo(
    string Container,
    string Name,
    ulong Version,
    DateTimeOffset Created,
    DateTimeOffset Modified,
    long Bytes,
    int Shard)
{
    /// <summary>The media type of a binary document, or null for XML and JSON.</summary>
    public string? MediaType { get; init; }

    /// <summary>The label. It is null for an unlabeled document, and after a put that keeps the label.</summary>
    public string? Label { get; init; }

    /// <summary>Who wrote this version. It is null after a put.</summary>
    public Author? Author { get; init; }

    /// <summary>After a put: what the schemas found without rejecting the document.</summary>
    public IReadOnlyList<SchemaViolation> Warnings { get; init; } = [];

    internal static DocumentInfo From(JsonElement json, string container, string name) => new(
        container,
        name,
        json.Timestamp("version"),
        json.Time("createdMs"),
        json.Time("modifiedMs"),
        json.GetProperty("bytes").GetInt64(),
        json.GetProperty("shard").GetInt32())
    {
        MediaType = json.Optional("mediaType")?.GetString(),
        Label = json.NonEmptyText("label"),
        Author = Author.Of(json),
        Warnings = SchemaViolation.ListOf(json, "warnings"),
    };
}

/// <summary>A document that was read.</summary>
/// <param name="Content">The XML or JSON text.</param>
/// <param name="Info">The name, version and size.</param>
/// <param name="Staleness">The age of the state that a stale read saw, or null for a strong read.</param>
public sealed record Document(string Content, DocumentInfo Info, TimeSpan? Staleness)
{
    /// <summary>The version, for <see cref="PutOptions.IfVersion"/>.</summary>
    public ulong Version => Info.Version;

    /// <summary>Parses an XML document, preserving whitespace and the DOCTYPE. No DTD is loaded.</summary>
    public XDocument AsXDocument() => XmlText.Parse(Content);

    /// <summary>Deserializes a JSON document, by default with <see cref="JsonSerializerOptions.Web"/>.</summary>
    [RequiresUnreferencedCode(Json.UsesReflection)]
    [RequiresDynamicCode(Json.UsesReflection)]
    public T? FromJson<T>(JsonSerializerOptions? options = null) =>
        JsonSerializer.Deserialize<T>(Content, options ?? JsonSerializerOptions.Web);

    /// <summary>Returns <see cref="Content"/>.</summary>
    public override string ToString() => Content;
}

/// <summary>The bytes of a document that was read.</summary>
/// <param name="Content">The exact bytes of a binary document, or the UTF-8 text of an XML or JSON document.</param>
/// <param name="Info">The name, version, size and media type.</param>
public sealed record BinaryDocument(ReadOnlyMemory<byte> Content, DocumentInfo Info);

/// <summary>A document for a bulk load.</summary>
/// <param name="Name">The name of the document.</param>
/// <param name="Content">The XML or JSON text, or the Base64 of a <see cref="Binary"/> document.</param>
/// <param name="Metadata">The metadata to store with it.</param>
public sealed record NewDocument(string Name, string Content, IReadOnlyDictionary<string, string>? Metadata = null)
{
    /// <summary>The media type of a document from <see cref="Binary"/>, whose content is in Base64.</summary>
    private string? MediaType { get; init; }

    /// <summary>One of the container's labels, or <see cref="Labels.None"/>. By default the label is kept.</summary>
    public string? Label { get; init; }

    /// <summary>Creates a binary document, with a media type such as <c>image/png</c>.</summary>
    public static NewDocument Binary(
        string name, ReadOnlySpan<byte> content, string mediaType, IReadOnlyDictionary<string, string>? metadata = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(mediaType);
        return new NewDocument(name, Convert.ToBase64String(content), metadata) { MediaType = mediaType };
    }

    internal JsonObject ToJson() => new JsonObject
    {
        ["name"] = Json.String(Name),
        [MediaType is null ? "content" : "contentBase64"] = Json.String(Content),
        ["mediaType"] = Json.String(MediaType),
        ["label"] = Labels.Member(Label),
        ["metadata"] = Metadata is null ? null : Json.Object(Metadata!),
    }.WithoutNulls();
}

/// <summary>A document that a bulk load did not store.</summary>
/// <param name="Name">The name of the document.</param>
/// <param name="Code">The error code, such as <c>MALFORMED_DOCUMENT</c>.</param>
/// <param name="Message">Why it was rejected.</param>
public sealed record RejectedDocument(string Name, string Code, string Message)
{
    /// <summary>The places of a <c>SCHEMA_VIOLATION</c>.</summary>
    public IReadOnlyList<SchemaViolation> Violations { get; init; } = [];

    internal static RejectedDocument From(JsonElement json) =>
        new(json.Text("name"), json.Text("code"), json.Text("detail"))
        {
            Violations = SchemaViolation.ListOf(json, "violations"),
        };
}

/// <summary>The outcome of a bulk load.</summary>
/// <param name="Stored">The number of stored documents.</param>
/// <param name="Rejected">Empty except in a <see cref="DocumentsRejectedException"/>.</param>
public sealed record BulkLoadResult(long Stored, IReadOnlyList<RejectedDocument> Rejected)
{
    /// <summary>The first 20 schema warnings of each batch.</summary>
    public IReadOnlyList<SchemaViolation> Warnings { get; init; } = [];

    internal static BulkLoadResult From(JsonElement json) => new(
        json.GetProperty("stored").GetInt64(),
        json.List("errors", RejectedDocument.From))
    {
        Warnings = SchemaViolation.ListOf(json, "warnings"),
    };
}

/// <summary>The condition of a patch.</summary>
public sealed record PatchOptions
{
    /// <summary>Changes the document only if it has this version.</summary>
    public ulong? IfVersion { get; init; }
}

/// <summary>The outcome of a patch.</summary>
/// <param name="Version">The new version of the document, or 0 in a transaction.</param>
/// <param name="Warnings">The violations that the container's schemas tolerate.</param>
public sealed record PatchResult(ulong Version, IReadOnlyList<SchemaViolation> Warnings);
