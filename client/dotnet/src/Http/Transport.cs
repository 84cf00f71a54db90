using System.Diagnostics;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Text;

namespace PhoenixmlDb.Cluster;

/// <summary>Turns a request into attempts on one node after another, as <see cref="RetryState"/> decides.</summary>
internal sealed partial class Transport : IDisposable
{
    /// <summary>A frozen process still accepts connections, so a node this silent gets a health check.</summary>
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(1);

    /// <summary>Doubles with each silent node of a call, so that a slow network still lets it finish.</summary>
    private static readonly TimeSpan HealthTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>An upload may saturate the link, and is expensive to repeat.</summary>
    private static readonly TimeSpan HealthTimeoutMax = TimeSpan.FromSeconds(8);

    /// <summary>Below the idle timeouts of nodes and common load balancers.</summary>
    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(45);

    /// <summary>Reconnecting now and then picks up DNS changes.</summary>
    private static readonly TimeSpan ConnectionLifetime = TimeSpan.FromMinutes(5);

    private readonly HttpMessageInvoker _http;
    private readonly AuthenticationHeaderValue? _authorization;

    /// <summary>A client without credentials may discover nodes that must get no token, so views have a pool.</summary>
    private readonly NodePool _viewPool;

    /// <summary>Whether a proxy may deliver a request to one node, and return the response of another.</summary>
    private volatile bool _isProxied;

    public Transport(ClusterClientOptions options)
    {
        options.Validate();
        Options = options;
        Pool = new NodePool(options, options.HasCredentials, TimeProvider.System, Random.Shared);
        _viewPool = new NodePool(options, carriesCredentials: true, TimeProvider.System, Random.Shared);
        _isProxied = options.Nodes.Any(Node.IsUrl);
        _authorization = options switch
        {
            { ApiKey: { } key } => new("Bearer", key.Trim()),
            { Username: { } user } =>
                new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user.Trim()}:{options.Password}"))),
            _ => null,
        };
        var handler = new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            // A proxy from the environment would see credentials that were meant for a loopback address.
            UseProxy = false,
            ConnectTimeout = options.ConnectTimeout,
            PooledConnectionIdleTimeout = IdleTimeout,
            PooledConnectionLifetime = ConnectionLifetime,
            // Closing the connection is what cancels an abandoned query.
            MaxResponseDrainSize = 0,
            SslOptions = Tls.Configure(options),
        };
        options.ConfigureHandler?.Invoke(handler);
        _http = new HttpMessageInvoker(handler);
    }

    /// <summary>Creates a view, which uses the connections of another transport with its own token.</summary>
    public Transport(Transport owner, string token)
    {
        Options = owner.Options with { Username = null, Password = null, ApiKey = null, TokenCallback = null };
        Pool = _viewPool = owner._viewPool;
        _http = owner._http;
        _isProxied = owner._isProxied;
        _authorization = Bearer(token);
    }

    public ClusterClientOptions Options { get; }

    public NodePool Pool { get; }

    /// <summary>Does nothing on a view.</summary>
    public void Dispose()
    {
        if (Pool != _viewPool)
        {
            _http.Dispose();
        }
    }

    public async Task<T> SendAsync<T>(Request request, ResponseReader<T> read, CancellationToken cancellationToken)
    {
        TimeSpan timeout = request.Timeout ?? Options.RequestTimeout;
        request = request.With("timeout", $"{(long)(request.ServerTimeout ?? timeout).TotalMilliseconds}ms");
        var state = new RetryState(
            request.Effect, request.IsInTransaction, Backoff.After(Options.RetryPolicy, Random.Shared), timeout)
        {
            MayFallBack = request.MayFallBack,
            AttemptTime = request.Effect == Effect.Autocommit ? request.ServerTimeout.GetValueOrDefault() : default,
        };
        using WriteSession.Ticket? ticket = request.Session?.Begin();
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        long begun = Stopwatch.GetTimestamp();
        Homes.Slot? slot = request is { IsInTransaction: false, Consistency: not ReadConsistency.Stale, Kind: { } kind }
            ? new(Pool.Homes, kind)
            : null;
        ulong? home = slot?.Read();
        // The home selects the shard that records the write ID. Attempts with different ones could all commit.
        string? idSuffix = home is not null && request.Effect == Effect.Autocommit ? $".{home}" : null;
        Node? routed = request switch
        {
            { IsInTransaction: false, Document: var (container, name) } => Pool.Route(container, name),
            { Preferred: null } when slot is not null => Pool.Route(home),
            _ => null,
        };
        Node? preferred = request.Preferred ?? routed;
        // The cluster of the first attempt that may have been applied.
        string? origin = null;
        ulong promotedMs = 0;
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            AuthenticationHeaderValue? authorization;
            try
            {
                authorization = Options.TokenCallback is { } callback
                    ? Bearer(await callback(deadline.Token).ConfigureAwait(false))
                    : _authorization;
            }
            catch (Exception error)
            {
                cancellationToken.ThrowIfCancellationRequested();
                throw state.WithoutToken(error);
            }

            Choice choice = Pool.Pick(preferred, state.WasTried, state.Avoids);
            Node node = choice.Node;
            TimeSpan healthTimeout = request.Body.IsLarge
                ? HealthTimeoutMax
                : Backoff.Min(HealthTimeout * Math.Pow(2, Math.Min(state.Silences, 8)), HealthTimeoutMax);
            (string? incarnation, Failure? failure) =
                await CheckAsync(choice, state.Suspects(node), healthTimeout, deadline.Token).ConfigureAwait(false);
            if (failure is null)
            {
                bool hasMoved = origin is not null && origin != incarnation;
                if (!state.IsInDoubt)
                {
                    (origin, promotedMs) = (incarnation, Pool.SiteOf(incarnation).PromotedMs);
                }
                else if ((hasMoved && !await ExamineAsync(node, authorization, deadline.Token).ConfigureAwait(false))
                    || Pool.SiteOf(incarnation).PromotedMs != promotedMs)
                {
                    // A promoted cluster may have a write without the record that prevents its repetition.
                    throw RetryState.UnknownOutcome("another cluster has taken over since it was sent", null);
                }

                Request attempt = (request with { Authorization = authorization })
                    .WithHeader(ClusterHeader, incarnation)
                    .WithHeader("Phoenixml-Write-Id", ticket is null ? null : ticket.WriteId() + idSuffix);
                (T? value, failure) =
                    await AttemptAsync(node, attempt, read, slot, healthTimeout, deadline.Token).ConfigureAwait(false);
                if (failure is null)
                {
                    Pool.Answered(node);
                    await DiscoverIfDueAsync(node, authorization, deadline.Token).ConfigureAwait(false);
                    return value!;
                }
            }

            cancellationToken.ThrowIfCancellationRequested();
            request.Body.ThrowIfSourceFailed();
            if (failure.Problem is not null)
            {
                Pool.Answered(node);
                if (!failure.Problem.PreventsDiscovery)
                {
                    await DiscoverIfDueAsync(node, authorization, deadline.Token).ConfigureAwait(false);
                }
            }
            else if (!failure.IsForeign && !deadline.IsCancellationRequested)
            {
                Pool.Failed(node);
            }

            state.WasRelayed |= _isProxied && failure.Problem is { IsFromGateway: false };
            preferred = failure.Problem is { IsRetryable: true, LeaderAddress: { } leader }
                ? Pool.Learn(leader, node)
                : null;
            bool isMisrouted = node == routed && !state.WasTried(node) && failure.IsTurnedAway;
            if (isMisrouted)
            {
                Pool.ForgetLeader(node);
            }

            isMisrouted |= await FindsPrimaryAsync(choice, failure, authorization, deadline.Token)
                .ConfigureAwait(false);
            TimeSpan elapsed = deadline.IsCancellationRequested ? timeout : Stopwatch.GetElapsedTime(begun);
            Alternatives others = Pool.AlternativesTo(node, state.WasTried);
            if (state.Next(failure, preferred is not null, isMisrouted, others, elapsed) is not { } delay
                || !request.Body.CanRepeat)
            {
                throw state.Error();
            }

            if (state.StaleNode is { } stale && request.Consistency != ReadConsistency.Stale)
            {
                request = request with { Consistency = ReadConsistency.Stale };
                preferred = stale;
                slot = null;
            }

            await Task.Delay(delay, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Whether the exception means that a response was lost, cut off or garbled.</summary>
    public static bool IsLost(Exception error) =>
        error is HttpRequestException or IOException or OperationCanceledException || Json.IsMalformed(error);

    private static AuthenticationHeaderValue Bearer(string? token) =>
        token?.Trim() is [_, ..] trimmed && !trimmed.AsSpan().ContainsAnyExceptInRange('!', '~')
            ? new("Bearer", trimmed)
            : throw new ArgumentException(
                "the token must be a non-empty string of printable ASCII characters without spaces", nameof(token));

    /// <summary>Waits until the task ends in any way, and returns false if the wait ends first.</summary>
    private static async Task<bool> WaitAsync(Task task, TimeSpan limit, CancellationToken cancellationToken)
    {
        await task.WaitAsync(limit, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }

    private async Task<(T? Value, Failure? Failure)> AttemptAsync<T>(
        Node node,
        Request request,
        ResponseReader<T> read,
        Homes.Slot? slot,
        TimeSpan healthTimeout,
        CancellationToken deadline)
    {
        using var abandon = CancellationTokenSource.CreateLinkedTokenSource(deadline);
        using var content = new AttemptContent(request.Body);
        using HttpRequestMessage message = Message(node, request, content);
        Task<T> exchange = ExchangeAsync(node, message, read, slot, request.ListsRejections, abandon.Token);
        bool isSilent = await FallsSilentAsync(node, exchange, healthTimeout, deadline).ConfigureAwait(false);
        if (isSilent)
        {
            await abandon.CancelAsync().ConfigureAwait(false);
        }

        try
        {
            return (await exchange.ConfigureAwait(false), null);
        }
        catch (PhoenixmlDbException error)
        {
            return (default, error.Problem.IsForeign ? Failure.Foreign(node) : Failure.Of(node, error.Problem));
        }
        catch (Exception error) when (IsLost(error))
        {
            bool wasSent = !content.TryWithdraw();
            string reason = isSilent || deadline.IsCancellationRequested ? "no response"
                : Json.IsMalformed(error) ? $"invalid response: {error.Message}"
                : error.GetBaseException().Message;
            // A client error without a problem document comes from a proxy, or from another kind of server.
            bool isRejected = error is HttpRequestException { StatusCode: { } status } && (int)status < 500;
            return (default, new Failure(node, reason.TrimEnd('.'))
            {
                Cause = error,
                MayHaveBeenApplied = wasSent && !isRejected,
                IsSilent = isSilent && wasSent,
            });
        }
    }

    private HttpRequestMessage Message(Node node, Request request, HttpContent content)
    {
        if (request.Authorization is not null && !node.IsEncrypted && !node.IsLoopback && !Options.AllowPlainPasswords)
        {
            throw PhoenixmlDbException.From(new Problem(
                "UNAUTHENTICATED",
                $"the connection to {node.Address} is not encrypted, so no credentials were sent",
                "set UseTls or TlsCa, or AllowPlainPasswords on a trusted network"));
        }

        var message = new HttpRequestMessage(request.Method, node.Url + request.AttemptTarget) { Content = content };
        message.Headers.Authorization = request.Authorization;
        message.Headers.ExpectContinue = request.Body.IsLarge ? true : null;
        message.Headers.TryAddWithoutValidation("Accept-Encoding", "identity");
        foreach ((string name, string value) in request.Headers)
        {
            message.Headers.TryAddWithoutValidation(name, value);
        }

        return message;
    }

    private async Task<T> ExchangeAsync<T>(
        Node node,
        HttpRequestMessage message,
        ResponseReader<T> read,
        Homes.Slot? slot,
        bool listsRejections,
        CancellationToken cancellationToken)
    {
        HttpResponseMessage answer = await _http.SendAsync(message, cancellationToken).ConfigureAwait(false);
        using var response = new Response(answer, node) { HomeSlot = slot };
        string? named = NoteCluster(response);
        // A node sends neither header.
        if ((response.Header("Server") ?? response.Header("Via")) is not null)
        {
            _isProxied = true;
        }

        int status = (int)answer.StatusCode;
        bool isProblem = answer.Content.Headers.ContentType?.MediaType == "application/problem+json";
        if (answer.IsSuccessStatusCode || (listsRejections && isProblem && status == 422))
        {
            return await read(response, cancellationToken).ConfigureAwait(false);
        }

        if (!isProblem)
        {
            throw status is 413 or 414 or 431
                ? PhoenixmlDbException.From(Problem.TooLargeFor(node.Address, status))
                : new HttpRequestException($"HTTP status {status} without a problem document", null, answer.StatusCode);
        }

        if (!listsRejections)
        {
            await answer.Content.LoadIntoBufferAsync(Limits.ProblemBytesMax, cancellationToken).ConfigureAwait(false);
        }

        Problem problem = await response.ReadJsonAsync(Problem.From, cancellationToken).ConfigureAwait(false);
        // A node of the client's cluster can pass on the same code from a peer.
        bool isForeign = problem.Code == "WRONG_CLUSTER"
            && message.Headers.NonValidated.TryGetValues(ClusterHeader, out HeaderStringValues meant)
            && meant.ToString() != named;
        if (isForeign && named is null)
        {
            Pool.Identified(node, null);
        }

        throw PhoenixmlDbException.From(problem with { IsForeign = isForeign });
    }

    /// <summary>Returns when the exchange ends, or true if its node stops answering health checks before.</summary>
    private async Task<bool> FallsSilentAsync(
        Node node, Task exchange, TimeSpan healthTimeout, CancellationToken deadline)
    {
        while (!await WaitAsync(exchange, Silence, deadline).ConfigureAwait(false) && !deadline.IsCancellationRequested)
        {
            Task<bool> check = IsAliveAsync(node, healthTimeout);
            await Task.WhenAny(exchange, check).ConfigureAwait(false);
            if (!exchange.IsCompleted && !await check.ConfigureAwait(false))
            {
                return true;
            }
        }

        return false;
    }

    private async Task<bool> IsAliveAsync(Node node, TimeSpan timeout)
    {
        using var limit = new CancellationTokenSource(timeout);
        using var message = new HttpRequestMessage(HttpMethod.Get, $"{node.Url}/health");
        try
        {
            using HttpResponseMessage answer = await _http.SendAsync(message, limit.Token).ConfigureAwait(false);
            await answer.Content.CopyToAsync(Stream.Null, limit.Token).ConfigureAwait(false);
            return true;
        }
        catch (Exception error) when (IsLost(error) || error is ObjectDisposedException)
        {
            // A node that refuses or closes connections may be finishing its requests before it stops.
            return error is not OperationCanceledException
                && error.GetBaseException() is not SocketException
                {
                    SocketErrorCode: SocketError.HostUnreachable or SocketError.NetworkUnreachable,
                };
        }
    }
}
