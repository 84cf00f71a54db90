using System.Net;
using System.Net.Http.Headers;
using System.Runtime.ExceptionServices;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

/// <summary>A request body that is identical in every attempt.</summary>
internal abstract class Body(string? mediaType, long? length)
{
    /// <summary>
    /// Requests without a body send this one, because <see cref="SocketsHttpHandler"/> silently repeats a request that
    /// has no content. A delete that was applied could then appear never to have been sent.
    /// </summary>
    public static readonly Body Empty = new BytesBody(ReadOnlyMemory<byte>.Empty, null);

    public string? MediaType => mediaType;

    public long? Length => length;

    public bool IsLarge => length is null or > Limits.EagerBodyBytesMax;

    public virtual bool CanRepeat => true;

    public static Body Of(JsonNode json, string mediaType = "application/json") =>
        new BytesBody(json.ToUtf8(), mediaType);

    /// <summary>The charset overrides an encoding declaration, which no longer describes a string.</summary>
    public static Body Of(string text) =>
        new BytesBody(Json.StrictUtf8.GetBytes(text), "application/octet-stream; charset=utf-8");

    public abstract Task WriteAsync(Stream connection, CancellationToken cancellationToken);

    /// <summary>Rethrows a failure of the caller's stream, which must not be mistaken for one of the node.</summary>
    public virtual void ThrowIfSourceFailed()
    {
    }
}

internal sealed class BytesBody(ReadOnlyMemory<byte> bytes, string? mediaType) : Body(mediaType, bytes.Length)
{
    public override Task WriteAsync(Stream connection, CancellationToken cancellationToken) =>
        connection.WriteAsync(bytes, cancellationToken).AsTask();
}

/// <summary>The rest of a caller's stream. It can be sent again only if it is seekable or still unread.</summary>
internal sealed class StreamBody(Stream source, string mediaType = "application/octet-stream")
    : Body(mediaType, source.CanSeek ? Math.Max(0, source.Length - source.Position) : null)
{
    private const int BufferBytes = 64 << 10;

    private readonly long? _start = source.CanSeek ? source.Position : null;
    private Task _previous = Task.CompletedTask;
    private volatile bool _wasRead;
    private volatile ExceptionDispatchInfo? _failure;

    public override bool CanRepeat => _start is not null || !_wasRead;

    public override void ThrowIfSourceFailed() => _failure?.Throw();

    public override async Task WriteAsync(Stream connection, CancellationToken cancellationToken)
    {
        // An abandoned attempt may still be reading, and would move the position under this one.
        var finished = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await Interlocked.Exchange(ref _previous, finished.Task).ConfigureAwait(false);
        try
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (!CanRepeat)
            {
                throw new IOException("the stream cannot be sent again, because it is not seekable");
            }

            _wasRead = true;
            if (_start is { } start)
            {
                source.Position = start;
            }

            byte[] buffer = new byte[BufferBytes];
            while (await ReadAsync(buffer, cancellationToken).ConfigureAwait(false) is > 0 and int count)
            {
                await connection.WriteAsync(buffer.AsMemory(0, count), cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            finished.SetResult();
        }
    }

    private async ValueTask<int> ReadAsync(byte[] buffer, CancellationToken cancellationToken)
    {
        try
        {
            return await source.ReadAsync(buffer, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            _failure = ExceptionDispatchInfo.Capture(error);
            throw;
        }
    }
}

/// <summary>The body of one attempt. It records whether the request can have left this process.</summary>
internal sealed class AttemptContent : HttpContent
{
    private const int Unsent = 0;
    private const int Sent = 1;
    private const int Withdrawn = 2;

    private readonly Body _body;
    private int _state;

    public AttemptContent(Body body)
    {
        _body = body;
        Headers.ContentType = body.MediaType is null ? null : MediaTypeHeaderValue.Parse(body.MediaType);
    }

    /// <summary>Returns true if the body has not been sent, and ensures that it never will be.</summary>
    public bool TryWithdraw() => Interlocked.CompareExchange(ref _state, Withdrawn, Unsent) != Sent;

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
        SerializeToStreamAsync(stream, context, CancellationToken.None);

    protected override Task SerializeToStreamAsync(
        Stream stream, TransportContext? context, CancellationToken cancellationToken) =>
        Interlocked.CompareExchange(ref _state, Sent, Unsent) == Withdrawn
            ? Task.FromException(new IOException("the attempt was abandoned"))
            : _body.WriteAsync(stream, cancellationToken);

    protected override bool TryComputeLength(out long length)
    {
        length = _body.Length ?? 0;
        return _body.Length is not null;
    }
}
