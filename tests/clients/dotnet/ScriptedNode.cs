using System.Net.Sockets;
using System.Text;

/// <summary>
/// A node that answers each request with the next raw HTTP response and then closes the connection. Its clients
/// connect through a Unix socket and resolve no name.
/// </summary>
internal sealed class ScriptedNode(params string[] responses)
{
    /// <summary>Closes the connection without a response.</summary>
    public const string Drop = "";

    /// <summary>Ends a response whose connection stays open and silent.</summary>
    public const string Stall = "\0";

    private readonly Queue<string> _responses = new(responses);

    /// <summary>The requests so far, with their headers and bodies, except for health checks.</summary>
    public List<string> Requests { get; } = [];

    /// <summary>Completes when the first connection has stalled.</summary>
    public TaskCompletionSource Stalled { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when the client has closed a stalled connection.</summary>
    public TaskCompletionSource Abandoned { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public static string Ok(string body) => $"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{body}";

    public PhoenixmlClusterClient Connect(string settings = "", TimeSpan? timeout = null) =>
        new(ClusterClientOptions.Parse($"Host=http://scripted.invalid;{settings}") with
        {
            RetryPolicy = new RetryPolicy { RetryDelay = TimeSpan.Zero },
            RequestTimeout = timeout ?? TimeSpan.FromSeconds(30),
            ConfigureHandler = handler => handler.ConnectCallback = (_, _) => ValueTask.FromResult(Accept()),
        });

    private Stream Accept()
    {
        var address = new UnixDomainSocketEndPoint(Path.Combine(Path.GetTempPath(), Path.GetRandomFileName()));
        using var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(address);
        listener.Listen();
        var client = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        client.Connect(address);
        _ = ServeAsync(new NetworkStream(listener.Accept(), ownsSocket: true));
        return new NetworkStream(client, ownsSocket: true);
    }

    private async Task ServeAsync(Stream output)
    {
        using var input = new StreamReader(output);
        string request = "";
        char[] next = new char[1];
        while (!IsComplete(request) && await input.ReadAsync(next) > 0)
        {
            request += next[0];
            if (request.EndsWith("\r\n\r\n") && request.Contains("100-continue") && !IsComplete(request))
            {
                await output.WriteAsync("HTTP/1.1 100 Continue\r\n\r\n"u8.ToArray());
            }
        }

        string response = Ok("");
        if (IsComplete(request) && !request.StartsWith("GET /health"))
        {
            Requests.Add(request);
            response = _responses.TryDequeue(out string? scripted) ? scripted : Drop;
        }

        await output.WriteAsync(Encoding.UTF8.GetBytes(response.TrimEnd('\0')));
        if (response.EndsWith('\0'))
        {
            Stalled.TrySetResult();
            await input.ReadToEndAsync();
            Abandoned.TrySetResult();
        }
    }

    private static bool IsComplete(string request) =>
        request.Split("\r\n\r\n", 2) is [string head, string body]
        && (head.Split("Content-Length: ") is [_, string length]
            ? body.Length == int.Parse(length.Split('\r')[0])
            : !head.Contains("chunked") || body.EndsWith("0\r\n\r\n"));
}
