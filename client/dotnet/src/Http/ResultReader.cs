using System.Text;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>Reads a query result in NDJSON: one line per item, then a summary or an error.</summary>
internal sealed class ResultReader(Stream body, Response response) : IDisposable
{
    /// <summary>Fragments of CSV in NDJSON, which unlike plain CSV can end with an error.</summary>
    public const string FramedCsv = "application/vnd.phoenixmldb.csv+ndjson";

    private readonly StreamReader _lines = new(body, bufferSize: response.TextBufferBytes);
    private readonly Homes.Slot? _homeSlot = response.HomeSlot;
    private QuerySummary? _summary;

    /// <summary>The first item, which was read while the query could still be retried.</summary>
    public QueryItem? First { get; private set; }

    public static async Task<ResultReader> OpenAsync(
        Response response, TimeSpan idleTimeout, CancellationToken cancellationToken)
    {
        Stream body = await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false);
        var reader = new ResultReader(new DownloadStream(body, idleTimeout), response);
        reader.First = await reader.NextAsync(cancellationToken).ConfigureAwait(false);
        response.Detach();
        return reader;
    }

    public static async Task<QueryResult> ReadAllAsync(Response response, CancellationToken cancellationToken)
    {
        using var reader = new ResultReader(
            await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false), response);
        var items = new List<QueryItem>();
        while (await reader.NextAsync(cancellationToken).ConfigureAwait(false) is { } item)
        {
            items.Add(item);
        }

        return new QueryResult(items, reader._summary!);
    }

    public static async Task<string> ReadCsvAsync(Response response, CancellationToken cancellationToken)
    {
        using var reader = new ResultReader(
            await response.Content.ReadAsStreamAsync(cancellationToken).ConfigureAwait(false), response);
        var csv = new StringBuilder();
        while (await reader.NextAsync(Fragment, cancellationToken).ConfigureAwait(false) is { } fragment)
        {
            csv.Append(fragment);
        }

        // Text in .NET does not include its byte order mark.
        return csv.ToString().TrimStart('\uFEFF');

        static string Fragment(JsonElement json) => json.Optional("text")?.GetString() ?? "";
    }

    /// <summary>Returns the next item, or null after the summary.</summary>
    public ValueTask<QueryItem?> NextAsync(CancellationToken cancellationToken) => NextAsync(
        json => new QueryItem(json.Text("kind"), json.Text("text"), json.Optional("document")?.GetString()),
        cancellationToken);

    public void Dispose() => _lines.Dispose();

    private async ValueTask<T?> NextAsync<T>(Func<JsonElement, T> read, CancellationToken cancellationToken)
        where T : class
    {
        // Reading continues past the summary, because only a finished response leaves its connection reusable.
        while (await _lines.ReadLineAsync(cancellationToken).ConfigureAwait(false) is { } line)
        {
            using JsonDocument document = JsonDocument.Parse(line);
            JsonElement json = document.RootElement;
            if (json.Optional("error") is { } error)
            {
                throw PhoenixmlDbException.From(Problem.From(error));
            }

            if (json.Optional("summary") is not { } summary)
            {
                return read(json);
            }

            _summary = QuerySummary.From(summary);
            _homeSlot?.Learn(summary);
        }

        return _summary is null ? throw new IOException("the result ended without its summary") : null;
    }
}
