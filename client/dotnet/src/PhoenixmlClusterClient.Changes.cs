using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>
    /// Opens the change feed of a container. Its start is fixed when the task completes. From then on, the feed waits
    /// out failures of nodes and shards, and throws only errors that a retry cannot fix.
    /// </summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public Task<ChangeFeed> WatchAsync(
        string container, WatchOptions? options = null, CancellationToken cancellationToken = default) =>
        ChangeFeed.OpenAsync(Transport, $"{PathOf(container)}/changes", options ?? new(), cancellationToken);

    /// <summary>Lists the retained versions of a document, including deletions, newest first.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public async IAsyncEnumerable<DocumentVersion> ListVersionsAsync(
        string container, string name, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        var request = new Request(HttpMethod.Get, PathOf(container, "history", name));
        string? before = null;
        do
        {
            (IReadOnlyList<DocumentVersion> versions, bool more) =
                await SendJsonAsync(request.With("before", before), Page, cancellationToken).ConfigureAwait(false);
            foreach (DocumentVersion version in versions)
            {
                yield return version;
            }

            before = more ? versions[^1].Version.ToString(CultureInfo.InvariantCulture) : null;
        }
        while (before is not null);

        static (IReadOnlyList<DocumentVersion>, bool) Page(JsonElement json) =>
            (json.List("versions", DocumentVersion.From), json.GetProperty("more").GetBoolean());
    }

    /// <summary>
    /// Stores an earlier version again, with its metadata and media type, and returns the new version. The content
    /// passes through memory. <paramref name="ifVersion"/> is the version to replace, or 0 for a deleted document; it
    /// defaults to the one at the start of the call. The document keeps its current label, or if it is deleted, gets
    /// the label that it had last.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">The document did not exist at that version.</exception>
    /// <exception cref="VersionConflictException">The document has changed in the meantime.</exception>
    public async Task<ulong> RevertDocumentAsync(
        string container,
        string name,
        ulong version,
        ulong? ifVersion = null,
        CancellationToken cancellationToken = default)
    {
        ifVersion ??= await CurrentVersionAsync(container, name, cancellationToken).ConfigureAwait(false);
        var at = new ReadOptions { AtTimestamp = version };
        BinaryDocument old = await GetBinaryAsync(container, name, at, cancellationToken).ConfigureAwait(false);
        var metadata = new Dictionary<string, string>(
            await GetMetadataAsync(container, name, at, cancellationToken).ConfigureAwait(false));
        // A revert must not publish a document. An existing one keeps its label, and a deleted one gets its last label.
        metadata.Remove(Labels.MetadataKey);
        string? label = null;
        if (ifVersion == 0)
        {
            Request newest = new Request(HttpMethod.Get, PathOf(container, "history", name)).With("limit", "1");
            IReadOnlyList<DocumentVersion> versions =
                await SendJsonAsync(newest, json => json.List("versions", DocumentVersion.From), cancellationToken)
                    .ConfigureAwait(false);
            label = versions is [var deletion, ..] ? deletion.Label : old.Info.Label;
        }

        string? mediaType = old.Info.MediaType;
        if (Json.Object(metadata!).ToJsonString().Length <= Limits.MetadataHeaderBytesMax)
        {
            var options = new PutOptions { IfVersion = ifVersion, Metadata = metadata, Label = label };
            var body = new BytesBody(old.Content, mediaType);
            return (await PutAsync(container, name, body, mediaType is not null, options, cancellationToken)
                .ConfigureAwait(false)).Version;
        }

        // A batch carries the metadata in its body.
        var put = new JsonObject
        {
            ["op"] = "put",
            ["container"] = container,
            ["name"] = name,
            ["contentBase64"] = Convert.ToBase64String(old.Content.Span),
            ["mediaType"] = mediaType,
            ["label"] = label,
            ["metadata"] = Json.Object(metadata!),
            ["ifVersion"] = ifVersion.Value.ToString(CultureInfo.InvariantCulture),
        };
        Request batch = Write(HttpMethod.Post, "/v1/batch") with
        {
            Body = Body.Of(new JsonObject { ["operations"] = new JsonArray(put.WithoutNulls()) }),
        };
        return await SendJsonAsync(batch, json => json.Timestamp("commitTimestamp"), cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task<ulong> CurrentVersionAsync(string container, string name, CancellationToken cancellationToken)
    {
        try
        {
            var strong = new ReadOptions { Consistency = ReadConsistency.Strong };
            return (await GetDocumentInfoAsync(container, name, strong, cancellationToken).ConfigureAwait(false))
                .Version;
        }
        catch (DocumentNotFoundException)
        {
            return 0;
        }
    }
}
