using System.Text.Json;
using System.Xml.Linq;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// The document and query calls of a <see cref="PhoenixmlClusterClient"/>, where each commits on its own, and of a
/// <see cref="DistributedTransaction"/>. Canceling a write does not undo it if the cluster has already received it.
/// </summary>
public abstract partial class DocumentOperations
{
    private protected DocumentOperations(Transport transport, WriteSession? session = null)
    {
        Transport = transport;
        Session = session ?? new();
    }

    private protected Transport Transport { get; }

    private protected WriteSession Session { get; }

    /// <summary>Creates or replaces a document from its XML or JSON text.</summary>
    /// <exception cref="MalformedDocumentException">The text is not well-formed.</exception>
    /// <exception cref="VersionConflictException"><see cref="PutOptions.IfVersion"/> does not match.</exception>
    public Task<DocumentInfo> PutDocumentAsync(
        string container,
        string name,
        string content,
        PutOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(content);
        return PutAsync(container, name, Body.Of(content), options, cancellationToken);
    }

    /// <summary>Creates or replaces a document from an <see cref="XElement"/> or <see cref="XDocument"/>.</summary>
    public Task<DocumentInfo> PutDocumentAsync(
        string container,
        string name,
        XContainer content,
        PutOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(content);
        return PutAsync(container, name, Body.Of(XmlText.Write(content)), options, cancellationToken);
    }

    /// <summary>
    /// Creates or replaces a document from the rest of a stream, which stays open. The upload may take 10 minutes, and
    /// is retried only if the stream is seekable. A document has at most 1 GiB, or 64 MiB in a transaction.
    /// </summary>
    public Task<DocumentInfo> PutDocumentAsync(
        string container,
        string name,
        Stream content,
        PutOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(content);
        return PutAsync(container, name, new StreamBody(content), options, cancellationToken);
    }

    /// <summary>Reads a document into memory as text. See also <see cref="GetBinaryAsync"/>.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<Document> GetDocumentAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default) =>
        ReadDocumentAsync(Read(container, "documents", name, options), container, name, cancellationToken);

    /// <summary>
    /// Opens a document as a stream of bytes, which the caller must dispose of within 10 minutes. If the download
    /// breaks off, reading throws an <see cref="IOException"/>.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<Stream> OpenDocumentAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default)
    {
        Request request = Read(container, "documents", name, options) with { ServerTimeout = Limits.TimeoutMax };
        return SendAsync(request, OpenAsync, cancellationToken);

        async Task<Stream> OpenAsync(Response response, CancellationToken token)
        {
            Stream body = await response.Content.ReadAsStreamAsync(token).ConfigureAwait(false);
            response.Detach();
            return new DownloadStream(body, Transport.Options.RequestTimeout);
        }
    }

    /// <summary>Returns whether a document exists.</summary>
    /// <exception cref="ContainerNotFoundException">The container does not exist.</exception>
    public async Task<bool> DocumentExistsAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default)
    {
        try
        {
            // The response to HEAD has no problem document, so it would not say what is missing.
            await GetMetadataAsync(container, name, options, cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (DocumentNotFoundException)
        {
            return false;
        }
    }

    /// <summary>Reads the version, size and times of a document, without its content.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<DocumentInfo> GetDocumentInfoAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default) =>
        SendAsync(
            Read(container, "metadata", name, options),
            (response, token) => response.ReadJsonAsync(_ => InfoOf(response, container, name), token),
            cancellationToken);

    /// <summary>Deletes a document, and returns whether it existed.</summary>
    /// <exception cref="DocumentNotFoundException">It does not exist, and <c>IfExists</c> is not set.</exception>
    public Task<bool> DeleteDocumentAsync(
        string container, string name, DeleteOptions? options = null, CancellationToken cancellationToken = default)
    {
        Request request = Write(HttpMethod.Delete, container, "documents", name).IfVersion(options?.IfVersion);
        return DeleteAsync(request, options is { IfExists: true }, cancellationToken);
    }

    /// <summary>Reads the metadata of a document.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<IReadOnlyDictionary<string, string>> GetMetadataAsync(
        string container, string name, ReadOptions? options = null, CancellationToken cancellationToken = default) =>
        SendJsonAsync(Read(container, "metadata", name, options), Json.Strings, cancellationToken);

    /// <summary>Sets metadata keys, removes those whose value is null, and returns the resulting metadata.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task<IReadOnlyDictionary<string, string>> SetMetadataAsync(
        string container,
        string name,
        IReadOnlyDictionary<string, string?> changes,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(changes);
        Request request = Write(HttpMethod.Patch, container, "metadata", name) with
        {
            Body = Body.Of(Json.Object(changes), "application/merge-patch+json"),
        };
        return SendJsonAsync(request, Json.Strings, cancellationToken);
    }

    /// <summary>
    /// Changes the label of a document, or removes it if the label is null or <see cref="Labels.None"/>. This needs the
    /// put permission on both labels.
    /// </summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task SetLabelAsync(
        string container, string name, string? label, CancellationToken cancellationToken = default)
    {
        var changes = new Dictionary<string, string?> { [Labels.MetadataKey] = Labels.Member(label) ?? "" };
        return SetMetadataAsync(container, name, changes, cancellationToken);
    }

    /// <summary>Replaces all metadata of a document.</summary>
    /// <exception cref="DocumentNotFoundException">The document does not exist.</exception>
    public Task ReplaceMetadataAsync(
        string container,
        string name,
        IReadOnlyDictionary<string, string> metadata,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(metadata);
        Request request = Write(HttpMethod.Put, container, "metadata", name);
        return SendJsonAsync(request with { Body = Body.Of(Json.Object(metadata!)) }, Json.Strings, cancellationToken);
    }

    private protected static string PathOf(string container) => $"/v1/containers/{Request.Segment(container)}";

    private protected static string PathOf(string container, string collection, string name) =>
        $"{PathOf(container)}/{collection}/{Request.Segment(name)}";

    private protected virtual Task<T> SendAsync<T>(
        Request request, ResponseReader<T> read, CancellationToken cancellationToken) =>
        Transport.SendAsync(request, read, cancellationToken);

    private protected Task<T> SendJsonAsync<T>(
        Request request, Func<JsonElement, T> read, CancellationToken cancellationToken) =>
        SendAsync(request, (response, token) => response.ReadJsonAsync(read, token), cancellationToken);

    private protected Request Write(HttpMethod method, string path) =>
        new(method, path) { Effect = Effect.Write, Session = Session };

    private protected Request Write(HttpMethod method, string container, string collection, string name) =>
        Write(method, PathOf(container, collection, name)) with { Document = (container, name) };

    private protected Task<bool> DeleteAsync(Request request, bool ifExists, CancellationToken cancellationToken) =>
        SendJsonAsync(
            request.With("ifExists", ifExists ? "true" : null),
            json => json.GetProperty("deleted").GetBoolean(),
            cancellationToken);

    private protected Task<Document> ReadDocumentAsync(
        Request request, string container, string name, CancellationToken cancellationToken)
    {
        return SendAsync(request with { MarksStale = true }, ReadAsync, cancellationToken);

        async Task<Document> ReadAsync(Response response, CancellationToken token)
        {
            DocumentInfo info = InfoOf(response, container, name);
            TimeSpan? staleness = long.TryParse(response.Header("Phoenixml-Stale-Ms"), out long staleMs)
                ? TimeSpan.FromMilliseconds(staleMs)
                : null;
            return new Document(await response.ReadTextAsync(token).ConfigureAwait(false), info, staleness);
        }
    }

    private protected static DocumentInfo InfoOf(Response response, string container, string name)
    {
        string header = response.Header("Phoenixml-Document")
            ?? throw new JsonException("the header Phoenixml-Document is missing");
        return DocumentInfo.From(JsonElement.Parse(header), container, name);
    }

    private protected static Request Read(string container, string collection, string name, ReadOptions? options) =>
        new Request(HttpMethod.Get, PathOf(container, collection, name)).With(options) with
        {
            ReadsDocuments = true,
            // Any replica serves a stale read.
            Document = options is { Consistency: ReadConsistency.Stale } ? null : (container, name),
        };

    private Task<DocumentInfo> PutAsync(
        string container, string name, Body body, PutOptions? options, CancellationToken cancellationToken) =>
        PutAsync(container, name, body, isBinary: false, options, cancellationToken);

    private protected Task<DocumentInfo> PutAsync(
        string container,
        string name,
        Body body,
        bool isBinary,
        PutOptions? options,
        CancellationToken cancellationToken)
    {
        // The default encoder escapes everything outside ASCII, as a header requires.
        string? metadata = options?.Metadata is { } values ? Json.Object(values!).ToJsonString() : null;
        if (metadata?.Length > Limits.MetadataHeaderBytesMax)
        {
            throw new ArgumentException(
                $"the metadata takes {metadata.Length} bytes as JSON, but a put can carry only "
                + $"{Limits.MetadataHeaderBytesMax}; store it with SetMetadataAsync",
                nameof(options));
        }

        bool expectsNone = options?.IfVersion is 0;
        Request request = Write(HttpMethod.Put, container, "documents", name)
            .With("binary", isBinary ? "true" : null)
            .IfVersion(expectsNone ? null : options?.IfVersion)
            .WithHeader("If-None-Match", expectsNone || options is { Overwrite: false } ? "*" : null)
            .WithHeader("Phoenixml-Label", Labels.Checked(options?.Label))
            .WithHeader("Phoenixml-Metadata", metadata);
        TimeSpan? timeout = body is StreamBody { IsLarge: true } ? Limits.TimeoutMax : null;
        return StoreAsync(request with { Body = body, Timeout = timeout });

        async Task<DocumentInfo> StoreAsync(Request put)
        {
            try
            {
                return await SendJsonAsync(put, json => DocumentInfo.From(json, container, name), cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (DocumentExistsException error) when (expectsNone)
            {
                throw new VersionConflictException(
                    error.Problem with { Code = "VERSION_CONFLICT", Help = "read the document again, and retry" });
            }
        }
    }
}
