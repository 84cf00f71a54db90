using System.Globalization;
using System.Net.Http.Headers;
using System.Runtime.CompilerServices;

namespace PhoenixmlDb.Cluster;

/// <summary>One call of the HTTP API, independent of the node that receives it.</summary>
internal sealed record Request(HttpMethod Method, string Target)
{
    public Body Body { get; init; } = Body.Empty;

    public IReadOnlyList<KeyValuePair<string, string>> Headers { get; init; } = [];

    public Effect Effect { get; init; }

    /// <summary>Numbers the request if it is a write.</summary>
    public WriteSession? Session { get; init; }

    /// <summary>The time for all attempts, if it differs from that of the client's options.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>The node's deadline, if the response may still be read after the call has returned.</summary>
    public TimeSpan? ServerTimeout { get; init; }

    /// <summary>The node to try first.</summary>
    public Node? Preferred { get; init; }

    /// <summary>The document whose leader gets the first attempt, unless the request is in a transaction.</summary>
    public (string Container, string Name)? Document { get; init; }

    /// <summary>For a query, an update or the start of a transaction: the key of its remembered home.</summary>
    public int? Kind { get; init; }

    /// <summary>Whether the request belongs to an open transaction.</summary>
    public bool IsInTransaction { get; init; }

    /// <summary>The credentials of one attempt.</summary>
    public AuthenticationHeaderValue? Authorization { get; init; }

    /// <summary>Whether the request reads documents, and is therefore strong by default.</summary>
    public bool ReadsDocuments { get; init; }

    /// <summary>Whether the result carries the stale mark, so that the read may fall back to a stale one.</summary>
    public bool MarksStale { get; init; }

    public ReadConsistency Consistency { get; init; }

    /// <summary>A problem document may be long, and one with status 422 is read like a success.</summary>
    public bool ListsRejections { get; init; }

    public bool MayFallBack => MarksStale && !IsInTransaction && Consistency == ReadConsistency.Default;

    /// <summary>The target with the parameters that can change between attempts.</summary>
    public string AttemptTarget => With("consistency", Consistency switch
    {
        ReadConsistency.Strong => "strong",
        ReadConsistency.Stale => "stale",
        // A node of 0.6.0 would otherwise fall back by itself.
        _ => ReadsDocuments && !IsInTransaction ? "strong" : null,
    }).Target;

    /// <summary>Escapes a name for use in a path.</summary>
    public static string Segment(string name, [CallerArgumentExpression(nameof(name))] string? parameter = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(name, parameter);
        // URL normalization would turn these into the path of another resource.
        return name is "." or ".."
            ? throw new ArgumentException($"\"{name}\" is not a valid name", parameter)
            : Escape(name);
    }

    /// <summary>Adds a URL parameter, unless its value is null.</summary>
    public Request With(string name, string? value) => value is null
        ? this
        : this with { Target = $"{Target}{(Target.Contains('?') ? '&' : '?')}{name}={Escape(value)}" };

    public Request With(ReadOptions? options) => options is null
        ? this
        : (this with { Consistency = options.Consistency })
            .With("shardKey", options.ShardKey)
            .With("at", options.AtTimestamp?.ToString(CultureInfo.InvariantCulture));

    /// <summary>Adds a header, unless its value is null.</summary>
    public Request WithHeader(string name, string? value) =>
        value is null ? this : this with { Headers = [.. Headers, new(name, value)] };

    /// <summary>A node honors If-None-Match only in a put, so any other write with version 0 is rejected.</summary>
    public Request IfVersion(ulong? version) => version is 0
        ? throw new ArgumentException(
            "only a put accepts version 0, which means that the document must not exist; "
            + "set IfVersion to the version of a committed document, or to null")
        : WithHeader("If-Match", version is null ? null : $"\"{version}\"");

    private static string Escape(string text) => Uri.EscapeDataString(Json.WellFormed(text));
}
