using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

public abstract partial class DocumentOperations
{
    private protected abstract Effect PatchEffect { get; }

    /// <summary>
    /// Changes a JSON document atomically with a merge patch (RFC 7396): objects are merged, null removes a member, and
    /// any other value replaces it.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    /// <exception cref="VersionConflictException"><see cref="PatchOptions.IfVersion"/> does not match.</exception>
    public Task<PatchResult> PatchDocumentAsync(
        string container,
        string name,
        JsonObject changes,
        PatchOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(changes);
        return PatchAsync(container, name, changes.ToUtf8(), options, cancellationToken);
    }

    /// <summary>Changes a JSON document atomically with the text of a merge patch (RFC 7396).</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    /// <exception cref="VersionConflictException"><see cref="PatchOptions.IfVersion"/> does not match.</exception>
    public Task<PatchResult> PatchDocumentAsync(
        string container,
        string name,
        string changes,
        PatchOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(changes);
        return PatchAsync(container, name, Json.StrictUtf8.GetBytes(changes), options, cancellationToken);
    }

    private static async Task<PatchResult> ReadPatchResultAsync(Response response, CancellationToken cancellationToken)
    {
        // A proxy may weaken the tag. An uncommitted write has none.
        string digits = string.Concat((response.Header("ETag") ?? "0").Where(char.IsAsciiDigit));
        IReadOnlyList<SchemaViolation> warnings = response.Status == HttpStatusCode.NoContent
            ? []
            : await response.ReadJsonAsync(json => SchemaViolation.ListOf(json, "warnings"), cancellationToken)
                .ConfigureAwait(false);
        return new PatchResult(ulong.Parse(digits, CultureInfo.InvariantCulture), warnings);
    }

    private Task<PatchResult> PatchAsync(
        string container,
        string name,
        ReadOnlyMemory<byte> json,
        PatchOptions? options,
        CancellationToken cancellationToken)
    {
        Request request = Write(HttpMethod.Patch, container, "documents", name).IfVersion(options?.IfVersion) with
        {
            Effect = PatchEffect,
            // As application/merge-patch+json, a JSON Patch would replace the document instead of being rejected.
            Body = new BytesBody(json, "application/json"),
        };
        return SendAsync(request, ReadPatchResultAsync, cancellationToken);
    }
}
