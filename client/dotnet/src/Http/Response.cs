using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>A successful response whose body has not been read yet.</summary>
internal sealed class Response(HttpResponseMessage message, Node node) : IDisposable
{
    private bool _isDetached;

    public Node Node => node;

    public HttpContent Content => message.Content;

    public string? Header(string name) =>
        message.Headers.NonValidated.TryGetValues(name, out var values) ? values.ToString() : null;

    public async Task<T> ReadJsonAsync<T>(Func<JsonElement, T> read, CancellationToken cancellationToken)
    {
        Stream body = await Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        using JsonDocument json = await JsonDocument.ParseAsync(body, default, cancellationToken).ConfigureAwait(false);
        return read(json.RootElement);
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
}

/// <summary>Reads a response. A failure in here fails the attempt, which may then be retried.</summary>
internal delegate Task<T> ResponseReader<T>(Response response, CancellationToken cancellationToken);
