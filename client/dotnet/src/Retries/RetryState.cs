namespace PhoenixmlDb.Cluster;

/// <summary>What a request changes, which decides whether a rejection also covers its earlier attempts.</summary>
internal enum Effect
{
    None,
    Write,

    /// <summary>Here <c>CONTAINER_NOT_FOUND</c> comes from the controllers, not from a node that lags.</summary>
    ContainerWrite,

    /// <summary>An updating query or a patch in a transaction, which is not repeated once it may have run.</summary>
    Update,

    /// <summary>A write in a transaction that the node runs. Only a commit is recorded under its write ID.</summary>
    Patch,

    /// <summary>Like a patch, for an update. It is also repeated after a conflict, an abort or a timeout.</summary>
    Autocommit,
    Commit,
}

/// <summary>How one attempt failed.</summary>
internal sealed record Failure(Node Node, string Reason)
{
    /// <summary>The node's answer, or null if there was none.</summary>
    public Problem? Problem { get; init; }

    public Exception? Cause { get; init; }

    public bool MayHaveBeenApplied { get; init; }

    /// <summary>The node accepted the request, and then did not answer a health check.</summary>
    public bool IsSilent { get; init; }

    /// <summary>The node failed the check that precedes a request, or belongs to another cluster.</summary>
    public bool IsSkipped { get; init; }

    public bool IsForeign { get; init; }

    /// <summary>The attempt had no effect, for a reason that may concern only its node.</summary>
    public bool IsTurnedAway => Problem is null
        ? !MayHaveBeenApplied
        : Problem.Code is "FORMING" or "NOT_LEADER" or "NO_QUORUM" or "SHUTTING_DOWN";

    public static Failure Skipped(Node node, string reason) => new(node, reason) { IsSkipped = true };

    public static Failure Foreign(Node node) =>
        Skipped(node, "the node belongs to another cluster; to use that cluster, create a new client") with
        {
            IsForeign = true,
        };

    public static Failure Of(Node node, Problem problem) =>
        new(node, problem.Detail) { Problem = problem, MayHaveBeenApplied = problem.LeavesOpen };
}

/// <summary>Decides whether and when one call is retried, and which error ends it. It performs no I/O.</summary>
internal sealed class RetryState(Effect effect, bool isInTransaction, Backoff backoff, TimeSpan timeout)
{
    /// <summary>Except under overload, the server's delay can lengthen that of the policy at most this much.</summary>
    private const int ServerDelayFactorMax = 4;

    /// <summary>A single address may be a load balancer, whose next node may have a quorum.</summary>
    private const int BalancerAttempts = 3;

    private readonly OrderedDictionary<Node, string> _reasons = [];
    private readonly HashSet<Node> _skipped = [];

    /// <summary>The nodes whose latest attempt ended with an error of their own.</summary>
    private readonly Dictionary<Node, Problem> _answers = [];
    private bool _hasSilentPeers;
    private Failure? _last;
    private Problem? _outage;
    private bool _isOpen;
    private bool _isExpired;
    private int _failures;

    /// <summary>The failure of the strong read, once the call has fallen back to a stale one.</summary>
    private Problem? _noQuorum;

    public bool MayFallBack { get; init; }

    /// <summary>What an attempt may need. No later one is begun, unless the write may have been applied.</summary>
    public TimeSpan AttemptTime { get; init; }

    /// <summary>An answer came through a proxy, which may have delivered the request to another node first.</summary>
    public bool WasRelayed { get; set; }

    /// <summary>The node that gets the stale read, once the call has fallen back to one.</summary>
    public Node? StaleNode { get; private set; }

    /// <summary>How many attempts were abandoned because their node was silent.</summary>
    public int Silences { get; private set; }

    /// <summary>Whether the call is a write that an earlier attempt may have applied.</summary>
    public bool IsInDoubt => _isOpen;

    public bool WasTried(Node node) => _reasons.ContainsKey(node);

    /// <summary>Whether the client found the node silent after the cluster had reported silent ones.</summary>
    public bool Avoids(Node node) => _hasSilentPeers && _skipped.Contains(node);

    /// <summary>
    /// Whether the node must pass a health check first, because a write to a frozen node has an unknown outcome. A node
    /// that its peer reports as silent may be on the majority side of a partition, so it is not simply skipped.
    /// </summary>
    public bool Suspects(Node node) => _hasSilentPeers && !_answers.ContainsKey(node);

    /// <summary>Records a failure. Returns the delay before the next attempt, or null if the call ends.</summary>
    public TimeSpan? Next(
        Failure failure, bool canFollowLeader, bool isMisrouted, Alternatives others, TimeSpan elapsed)
    {
        bool isFirstOnNode = !WasTried(failure.Node);
        Problem? problem = failure.Problem;
        _reasons[failure.Node] = failure.Reason;
        _last = failure;
        _failures++;
        _isOpen |= LeavesOpen(failure);
        // An attempt that the deadline cuts off would turn a certain failure into an unknown outcome.
        elapsed += _isOpen ? TimeSpan.Zero : AttemptTime;
        _outage = problem is { IsOutage: true } ? problem : _outage;
        Silences += failure.IsSilent ? 1 : 0;
        _isExpired = problem is null && elapsed >= timeout;
        _hasSilentPeers |= problem is { ReportsSilentPeers: true };
        if (problem is null)
        {
            _answers.Remove(failure.Node);
        }
        else
        {
            _answers[failure.Node] = problem;
            _skipped.Remove(failure.Node);
        }

        if (MayFallBack && StaleNode is null && !isMisrouted && problem is { Code: "STANDBY", IsRoleChanging: false })
        {
            StaleNode = failure.Node;
            return TimeSpan.Zero;
        }

        // Any node forwards a transaction's requests, so NOT_LEADER means that its coordinator is gone.
        bool endsTransaction = isInTransaction && problem?.Code == "NOT_LEADER";
        bool mayRepeat = !_isOpen || effect != Effect.Update;
        bool isFinal = problem is not null && !isMisrouted && !MaySucceedAfter(problem);
        if (_isExpired || endsTransaction || !mayRepeat || isFinal)
        {
            return null;
        }

        // Once per node, because two nodes that name each other would otherwise be asked without a pause.
        bool isNewlySkipped = failure.IsSkipped && _skipped.Add(failure.Node);
        if (SeeksQuorum(others) || isMisrouted || (isFirstOnNode && canFollowLeader) || isNewlySkipped)
        {
            return TimeSpan.Zero;
        }

        // Detecting the silence took longer than any delay. It is not counted, because the node may only be busy.
        if (backoff.AllowsRetries
            && (failure.IsSilent || (isFirstOnNode && effect == Effect.None && problem?.Code == "SHUTTING_DOWN")))
        {
            return TimeSpan.Zero;
        }

        // A node that is down must not end the wait for one that is starting or electing a leader.
        bool isWaiting = problem is not null
            ? problem.IsTransient || problem.Code == "TXN_CONFLICT"
            : !failure.MayHaveBeenApplied && _answers.Values.Any(answer => answer.IsTransient);
        if ((isWaiting ? backoff.NextUncounted() : backoff.NextCounted()) is not { } delay)
        {
            return null;
        }

        // A full disk needs an operator, so a longer delay would only postpone the error.
        if (problem is { Code: not "READ_ONLY" })
        {
            delay = Backoff.Max(delay, Backoff.Min(problem.RetryAfter, delay * ServerDelayFactorMax));
            delay = backoff.RespectingOverload(delay, problem);
        }

        _isExpired = elapsed + delay >= timeout;
        return _isExpired ? null : delay;
    }

    /// <summary>The error that ends the call. Only <c>OUTCOME_UNKNOWN</c> admits that a write was applied.</summary>
    public PhoenixmlDbException Error()
    {
        // An error has no place for the stale mark: a document that the minority lacks may well exist.
        if (_noQuorum is not null)
        {
            return PhoenixmlDbException.From(_noQuorum);
        }

        Problem? answer = _last!.Problem;
        string attempts = string.Join(", ", _reasons.Select(tried => $"{tried.Key.Address} ({tried.Value})"));
        // After these failures, no node has looked for an earlier delivery of the write.
        bool isUnchecked = answer is null or { IsRetryable: true } or { Code: "DEADLINE_EXCEEDED" };
        bool mayBeApplied = _isOpen || (WasRelayed && isUnchecked && effect != Effect.None);
        if (mayBeApplied && answer?.Code != "OUTCOME_UNKNOWN" && !(answer is not null && Settles(answer)))
        {
            return UnknownOutcome(attempts, answer is null ? _last.Cause : PhoenixmlDbException.From(answer));
        }

        Problem problem = answer ?? _outage ?? (_isExpired || _last.IsSilent
            ? new Problem(
                "DEADLINE_EXCEEDED",
                $"no response in time: {attempts}",
                $"check the cluster's status, or raise the timeout of {(long)timeout.TotalMilliseconds} ms")
            : Problem.Unreachable(
                $"no node reachable: {attempts}", "check that the nodes are running, and the address and TLS options"));
        return PhoenixmlDbException.From(problem, _last.Cause);
    }

    /// <summary>The error that ends the call when the token callback has failed.</summary>
    public PhoenixmlDbException WithoutToken(Exception cause)
    {
        string detail = $"the token callback failed, or returned an invalid token ({cause.GetType().Name})";
        return _isOpen || (WasRelayed && effect != Effect.None)
            ? UnknownOutcome(detail, cause)
            : PhoenixmlDbException.From(new Problem("UNAUTHENTICATED", detail, "see the inner exception"), cause);
    }

    public static PhoenixmlDbException UnknownOutcome(string reason, Exception? cause) => PhoenixmlDbException.From(
        new Problem(
            "OUTCOME_UNKNOWN",
            $"the outcome of the request is unknown: {reason}",
            "check whether it was applied before you retry it"),
        cause);

    /// <summary>Whether a read goes on at once: to a node that may have a quorum, or else as a stale read.</summary>
    private bool SeeksQuorum(Alternatives others)
    {
        if (effect != Effect.None || isInTransaction || _noQuorum is not null)
        {
            return false;
        }

        // A node that is starting or stopping has no quorum to offer either.
        var serving = _answers.Where(answer => answer.Value.Code is not ("FORMING" or "SHUTTING_DOWN")).ToList();
        if (serving.Count == 0 || !serving.TrueForAll(answer => answer.Value.HasLostQuorum))
        {
            return false;
        }

        bool isExhausted = others == Alternatives.None ? _failures >= BalancerAttempts : others != Alternatives.Untried;
        if (MayFallBack && isExhausted)
        {
            (StaleNode, _noQuorum) = serving[0];
        }

        return MayFallBack || others == Alternatives.Untried;
    }

    // For an update in its own transaction, a node reports every commit that may have succeeded as OUTCOME_UNKNOWN.
    private bool LeavesOpen(Failure failure) => effect == Effect.Autocommit && failure.Problem is { } problem
        ? problem.Code is "CANCELLED" or "INTERNAL" or "OUTCOME_UNKNOWN"
        : failure.MayHaveBeenApplied && effect != Effect.None;

    // A repetition either replays the commit that is in doubt, or runs in a new transaction.
    private bool MaySucceedAfter(Problem problem) => problem.IsRetryable
        || (effect == Effect.Autocommit
            && (problem.Retry == "transaction" || problem.Code is "DEADLINE_EXCEEDED" or "TXN_NOT_FOUND"))
        || (_isOpen
            && effect is Effect.Patch or Effect.Autocommit
            && (problem.Retry == "transaction" || problem.LeavesOpen));

    private bool Settles(Problem problem) => effect switch
    {
        // A version never returns. After any other failure, a slower attempt can still commit.
        Effect.Patch => problem.Code == "VERSION_CONFLICT",
        Effect.Autocommit => false,
        _ when problem.Settles => true,
        Effect.ContainerWrite => problem.Code == "CONTAINER_NOT_FOUND",
        Effect.Commit => problem.Retry == "transaction",
        _ => isInTransaction && problem.Retry == "transaction",
    };
}
