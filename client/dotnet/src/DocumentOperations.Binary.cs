using System.Net.Http.Headers;

namespace PhoenixmlDb.Cluster;

public abstract partial class DocumentOperations
{
    /// <summary>Stores bytes unchanged as a binary document, with a media type such as <c>image/png</c>.</summary>
    /// <exception cref="VersionConflictException"><see cref="PutOptions.IfVersion"/> does not match.</exception>
    public Task<DocumentInfo> PutBinaryAsync(
        string container,
        string name,
        ReadOnlyMemory<byte> content,
        string mediaType,
        PutOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        var body = new BytesBody(content, CheckedMediaType(mediaType));
        return PutAsync(container, name, body, isBinary: true, options, cancellationToken);
    }

    /// <summary>
    /// Stores the rest of a stream as a binary document. The stream stays open, and the upload is retried only if it
    /// is seekable.
    /// </summary>
    public Task<DocumentInfo> PutBinaryAsync(
        string container,
        string name,
        Stream content,
        string mediaType,
        PutOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(content);
        var body = new StreamBody(content, CheckedMediaType(mediaType));
        return PutAsync(container, name, body, isBinary: true, options, cancellationToken);
    }

    /// <summary>Reads the bytes of a document into memory.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<BinaryDocument> GetBinaryAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default)
    {
        return SendAsync(Read(container, "documents", name, options), ReadAsync, cancellationToken);

        async Task<BinaryDocument> ReadAsync(Response response, CancellationToken token)
        {
            DocumentInfo info = InfoOf(response, container, name);
            return new BinaryDocument(await response.Content.ReadAsByteArrayAsync(token).ConfigureAwait(false), info);
        }
    }

    private static string CheckedMediaType(string mediaType) => MediaTypeHeaderValue.TryParse(mediaType, out _)
        ? mediaType
        : throw new ArgumentException($"\"{mediaType}\" is not a media type; use type/subtype", nameof(mediaType));
}
