using System.Net;
using System.Text;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>A successful response whose body has not been read yet.</summary>
internal sealed class Response(HttpResponseMessage message, Node node) : IDisposable
{
    private const int TextBufferBytesMax = 16 << 10;

    private bool _isDetached;

    public Node Node => node;

    /// <summary>Learns the request's home, unless it is a stale read or part of a transaction.</summary>
    public Homes.Slot? HomeSlot { get; init; }

    public HttpStatusCode Status => message.StatusCode;

    public HttpContent Content => message.Content;

    /// <summary>A reader allocates three times this much, which would far exceed a short body.</summary>
    public int TextBufferBytes =>
        (int)Math.Clamp(Content.Headers.ContentLength ?? TextBufferBytesMax, 1, TextBufferBytesMax);

    public string? Header(string name) =>
        message.Headers.NonValidated.TryGetValues(name, out var values) ? values.ToString() : null;

    public async Task<T> ReadJsonAsync<T>(Func<JsonElement, T> read, CancellationToken cancellationToken)
    {
        Stream body = await Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        using JsonDocument json = await JsonDocument.ParseAsync(body, default, cancellationToken).ConfigureAwait(false);
        return read(json.RootElement);
    }

    /// <summary>Decodes the body by its charset, or else by its byte order mark, or else as UTF-8.</summary>
    public async Task<string> ReadTextAsync(CancellationToken cancellationToken)
    {
        Encoding encoding = Content.Headers.ContentType?.CharSet?.Trim('"') is [_, ..] charset
            ? EncodingOf(charset)
            : Encoding.UTF8;
        Stream body = await Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        using var reader = new StreamReader(body, encoding, !encoding.Preamble.IsEmpty, TextBufferBytes);
        return await reader.ReadToEndAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Keeps the response open after its attempt. The caller must dispose of the body's stream.</summary>
    public void Detach() => _isDetached = true;

    public void Dispose()
    {
        if (!_isDetached)
        {
            message.Dispose();
        }
    }

    private static Encoding EncodingOf(string charset)
    {
        try
        {
            // Registering the provider would change the whole process.
            return CodePagesEncodingProvider.Instance.GetEncoding(charset) ?? Encoding.GetEncoding(charset);
        }
        catch (Exception error) when (error is ArgumentException or NotSupportedException)
        {
            throw PhoenixmlDbException.From(new Problem(
                "UNSUPPORTED",
                $".NET does not support the charset \"{charset}\"",
                "read a document with GetBinaryAsync, or remove output:encoding from a query"));
        }
    }
}

/// <summary>Reads a response. A failure in here fails the attempt, which may then be retried.</summary>
internal delegate Task<T> ResponseReader<T>(Response response, CancellationToken cancellationToken);
