using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;

namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>
    /// Starts to build an index, unless it already exists with the same definition. The definition, such as
    /// <c>line/price</c> or <c>(customer, date as date)</c>, defaults to the name.
    /// </summary>
    public Task<IndexInfo> CreateIndexAsync(
        string container, string name, string? definition = null, CancellationToken cancellationToken = default)
    {
        Request request = Write(HttpMethod.Put, PathOf(container, "indexes", name)) with
        {
            Body = Body.Of(new JsonObject { ["definition"] = Json.String(definition) }.WithoutNulls()),
        };
        return SendJsonAsync(request, IndexInfo.From, cancellationToken);
    }

    /// <summary>Starts to build an index that may be global or unique. A null definition stands for the name.</summary>
    public Task<IndexInfo> CreateIndexAsync(
        string container,
        string name,
        string? definition,
        IndexScope scope,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(name);
        definition ??= name;
        string scoped = scope switch
        {
            IndexScope.Local => definition,
            // The server would read the scope as one more path.
            _ when definition.Trim() is "" or [.., ',' or ':'] =>
                throw new ArgumentException($"the index definition \"{definition}\" is incomplete", nameof(definition)),
            IndexScope.Global => $"{definition} global",
            IndexScope.Unique => $"{definition} unique",
            _ => throw new ArgumentOutOfRangeException(nameof(scope), scope, "unknown index scope"),
        };
        // The server names an index after its path, which need not be valid as an explicit name.
        return CreateIndexAsync(container, definition == name ? scoped : name, scoped, cancellationToken);
    }

    /// <summary>Lists the indexes of a container. The list can lag briefly behind a change.</summary>
    public Task<IReadOnlyList<IndexInfo>> ListIndexesAsync(
        string container, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, $"{PathOf(container)}/indexes"),
            json => json.List("indexes", IndexInfo.From),
            cancellationToken);

    /// <summary>Drops an index, and returns whether it existed. A missing one is an error by default.</summary>
    public Task<bool> DropIndexAsync(
        string container, string name, bool ifExists = false, CancellationToken cancellationToken = default) =>
        DeleteAsync(Write(HttpMethod.Delete, PathOf(container, "indexes", name)), ifExists, cancellationToken);

    /// <summary>Waits until an index is complete. Canceling the wait does not stop the build.</summary>
    /// <exception cref="UniqueViolationException">Existing documents have failed a unique index.</exception>
    /// <exception cref="SchemaViolationException">Existing documents have failed a global index.</exception>
    /// <exception cref="PhoenixmlDbException">The build was cancelled, or the index was dropped.</exception>
    public async Task<IndexInfo> WaitForIndexAsync(
        string container, IndexInfo index, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(index);
        long lastSeen = Stopwatch.GetTimestamp();
        for (TimeSpan pause = Limits.IndexPollMin; ; pause = Backoff.Min(2 * pause, Limits.IndexPollMax))
        {
            IndexInfo? listed = (await ListIndexesAsync(container, cancellationToken).ConfigureAwait(false))
                .FirstOrDefault(other => other.Name == index.Name && other.Definition == index.Definition);
            switch (listed?.State)
            {
                case "complete":
                    return listed;
                case "failed":
                    throw BuildFailure(container, listed);
                case "cancelled":
                    throw Failure(
                        "CANCELLED", "cancelled", $"resume it with: phoenixmldb-cluster index rebuild {container}");
                case not null:
                    lastSeen = Stopwatch.GetTimestamp();
                    break;
                // Until then, the node may not have heard of the index yet.
                case null when Stopwatch.GetElapsedTime(lastSeen) >= Options.RequestTimeout:
                    throw Failure("INDEX_NOT_FOUND", "dropped", "create it again");
            }

            await Task.Delay(pause, cancellationToken).ConfigureAwait(false);
        }

        PhoenixmlDbException Failure(string code, string fate, string help) =>
            PhoenixmlDbException.From(new Problem(code, $"index \"{index.Name}\" was {fate} during its build", help));
    }

    /// <summary>Has the code with which the index rejects a write.</summary>
    private static PhoenixmlDbException BuildFailure(string container, IndexInfo index) =>
        PhoenixmlDbException.From(new Problem(
            index.Definition.EndsWith(" unique", StringComparison.Ordinal) ? "UNIQUE_VIOLATION" : "SCHEMA_VIOLATION",
            $"index \"{index.Name}\" could not be built: {index.Failure}",
            $"correct the documents, and run: phoenixmldb-cluster index rebuild {container} {ShellWord(index.Name)}"));

    /// <summary>
    /// Quotes a value in a suggested command. Invisible characters become escapes, because a terminal obeys them.
    /// </summary>
    private static string ShellWord(string text)
    {
        if (text.Length > 0 && text.All(one => char.IsAsciiLetterOrDigit(one) || "_./@-".Contains(one)))
        {
            return text;
        }

        static string Escape(byte part) => $"'$'\\{Convert.ToString(part, 8).PadLeft(3, '0')}''";
        static string Quote(Rune character) =>
            Rune.GetUnicodeCategory(character) is UnicodeCategory.Control or UnicodeCategory.Format
                ? string.Concat(Encoding.UTF8.GetBytes(character.ToString()).Select(Escape))
                : character.Value == '\'' ? @"'\''" : character.ToString();
        return $"'{string.Concat(text.EnumerateRunes().Select(Quote))}'";
    }
}
