using System.Globalization;
using System.Net;

namespace PhoenixmlDb.Cluster;

/// <summary>The address of a node or a load balancer.</summary>
/// <param name="Url">The scheme, host, port and path prefix, without a trailing slash.</param>
/// <param name="Address">The host and port.</param>
/// <param name="IsEncrypted">Whether connections use TLS.</param>
/// <param name="IsLoopback">Whether the host is this machine.</param>
internal sealed record Node(string Url, string Address, bool IsEncrypted, bool IsLoopback)
{
    public const int DefaultPort = 5432;

    public static bool IsUrl(string text) => text.Contains("://", StringComparison.Ordinal);

    public static string WithPort(string host, int port) =>
        host.LastIndexOf(':') > host.LastIndexOf(']')
            ? host
            : string.Create(CultureInfo.InvariantCulture, $"{host}:{port}");

    public static Node Parse(string text, bool isEncrypted)
    {
        if (text is null || text.Contains('@'))
        {
            throw new ArgumentException("a node must be a host or a URL without credentials; set Username or ApiKey");
        }

        Node node = TryParse(text, isEncrypted) ?? throw new ArgumentException(
            $"node \"{text}\" is neither host:port nor an HTTP URL; "
            + "the port must be between 1 and 65535, and an IPv6 address needs brackets, as in [::1]:5432");
        return isEncrypted && !node.IsEncrypted
            ? throw new ArgumentException($"node \"{text}\" is not encrypted, but the options require TLS; use https")
            : node;
    }

    public static Node? TryParse(string text, bool isEncrypted)
    {
        text = text.Trim();
        string url = IsUrl(text) ? text : $"{(isEncrypted ? "https" : "http")}://{WithPort(text, DefaultPort)}";
        if (text.EndsWith(':')
            || !Uri.TryCreate(url, UriKind.Absolute, out Uri? uri)
            || uri is not { Scheme: "http" or "https", Port: > 0, UserInfo: "", Query: "", Fragment: "" }
            || (!IsUrl(text) && uri.AbsolutePath != "/"))
        {
            return null;
        }

        bool isLoopback = uri.Host == "localhost"
            || (IPAddress.TryParse(uri.IdnHost, out IPAddress? address) && IPAddress.IsLoopback(address));
        return new Node(uri.AbsoluteUri.TrimEnd('/'), $"{uri.Host}:{uri.Port}", uri.Scheme == "https", isLoopback);
    }
}
