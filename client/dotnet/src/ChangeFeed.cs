using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// The endless sequence of a container's changes, for one consumer. It needs no disposal. After an exception or a
/// cancellation, the next call or enumeration continues where the feed was.
/// </summary>
public sealed class ChangeFeed : IAsyncEnumerable<ChangeEvent>
{
    private readonly Transport _transport;
    private readonly WatchOptions _options;
    private readonly Request _request;

    /// <summary>Has been fetched, but only its first <see cref="_delivered"/> events have been returned.</summary>
    private ChangePage? _page;
    private int _delivered;

    private ChangeFeed(Transport transport, string path, WatchOptions options)
    {
        _transport = transport;
        _options = options;
        _request = new Request(HttpMethod.Get, path)
            .With("prefix", options.Prefix)
            .With("where", options.Where)
            .With("content", options.WithContent ? "true" : null)
            .With("limit", options.PageSize?.ToString(CultureInfo.InvariantCulture));
        Cursor = options.After;
    }

    /// <summary>Resumes after everything that has been returned. Can be null until the first event or page.</summary>
    public string? Cursor { get; private set; }

    /// <summary>Returns the next events, or an empty page after <see cref="WatchOptions.Wait"/>.</summary>
    public async Task<ChangePage> NextPageAsync(CancellationToken cancellationToken = default) =>
        TakeRest(await CurrentPageAsync(cancellationToken).ConfigureAwait(false));

    /// <summary>Yields <see cref="NextPageAsync"/> without end.</summary>
    public async IAsyncEnumerable<ChangePage> PagesAsync(
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        while (true)
        {
            yield return await NextPageAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Yields the events in commit order, without gaps or duplicates.</summary>
    public async IAsyncEnumerator<ChangeEvent> GetAsyncEnumerator(CancellationToken cancellationToken = default)
    {
        while (true)
        {
            ChangePage page = await CurrentPageAsync(cancellationToken).ConfigureAwait(false);
            if (_delivered + 1 < page.Events.Count)
            {
                Cursor = page.Events[_delivered].Cursor;
                yield return page.Events[_delivered++];
            }
            else if (TakeRest(page).Events is [ChangeEvent last])
            {
                yield return last;
            }
        }
    }

    internal static async Task<ChangeFeed> OpenAsync(
        Transport transport, string path, WatchOptions options, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(options.Wait, Limits.FeedWaitMin);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(options.Wait, Limits.FeedWaitMax);
        var feed = new ChangeFeed(transport, path, options);
        // A retried long poll without a cursor would start later than its first attempt, and miss changes.
        feed._page =
            await feed.FetchAsync(options.SinceTimestamp, TimeSpan.Zero, cancellationToken).ConfigureAwait(false);
        feed.Cursor = feed._page.Events.Count == 0 ? feed._page.Cursor : options.After;
        return feed;
    }

    private ChangePage TakeRest(ChangePage page)
    {
        ChangePage rest = page with { Events = [.. page.Events.Skip(_delivered)] };
        _page = null;
        _delivered = 0;
        Cursor = page.Cursor;
        return rest;
    }

    private async ValueTask<ChangePage> CurrentPageAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return _page ??= await PollAsync(cancellationToken).ConfigureAwait(false);
    }

    private async Task<ChangePage> PollAsync(CancellationToken cancellationToken)
    {
        Backoff backoff = Backoff.After(new RetryPolicy(), Random.Shared);
        long? failedAt = null;
        while (true)
        {
            try
            {
                return await FetchAsync(null, _options.Wait, cancellationToken).ConfigureAwait(false);
            }
            catch (PhoenixmlDbException error)
                when (error.Problem.IsRetryable || error.Code is "CANCELLED" or "DEADLINE_EXCEEDED")
            {
                failedAt ??= Stopwatch.GetTimestamp();
                if (Stopwatch.GetElapsedTime(failedAt.Value) >= _options.OutageTimeout
                    || backoff.NextUncounted() is not { } delay)
                {
                    throw;
                }

                delay = backoff.RespectingOverload(delay, error.Problem);
                await Task.Delay(delay, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private Task<ChangePage> FetchAsync(ulong? since, TimeSpan wait, CancellationToken cancellationToken)
    {
        Request request = _request
            .With("after", Cursor)
            .With("since", since?.ToString(CultureInfo.InvariantCulture))
            .With("wait", $"{(long)wait.TotalMilliseconds}ms");
        // A node waits for at most half of the deadline.
        TimeSpan timeout = Backoff.Min(_transport.Options.RequestTimeout + (2 * wait), Limits.TimeoutMax);
        return _transport.SendAsync(
            request with { Timeout = timeout },
            (response, token) => response.ReadJsonAsync(ChangePage.From, token),
            cancellationToken);
    }
}
