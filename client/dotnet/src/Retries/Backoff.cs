namespace PhoenixmlDb.Cluster;

/// <summary>The delays between the attempts of one call.</summary>
internal sealed class Backoff(int retries, TimeSpan delay, int factor, TimeSpan delayMax, Random random)
{
    /// <summary>Keeps clients that fail together from returning together.</summary>
    private const double Jitter = 0.2;

    /// <summary>Spreads a crowd that an overloaded node has asked for the same delay.</summary>
    private const double OverloadJitter = 0.5;

    private static readonly TimeSpan TransientDelayMin = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan TransientDelayMax = TimeSpan.FromSeconds(1);

    /// <summary>Without a limit, doubling would soon skip most of the time until the deadline.</summary>
    private static readonly TimeSpan DoublingMax = TimeSpan.FromSeconds(2);

    // A commit takes a few milliseconds.
    private static readonly TimeSpan ConflictDelay = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan ConflictDelayMax = TimeSpan.FromMilliseconds(500);

    private int _used;
    private TimeSpan _next = delay;

    public bool AllowsRetries => retries > 0;

    public static Backoff After(RetryPolicy policy, Random random)
    {
        TimeSpan first = Min(policy.RetryDelay, Limits.TimeoutMax);
        return new(policy.MaxRetries, first, policy.ExponentialBackoff ? 2 : 1, Max(first, DoublingMax), random);
    }

    public static Backoff AfterConflicts(int retries, Random random) =>
        new(retries, ConflictDelay, 2, ConflictDelayMax, random);

    public static TimeSpan Min(TimeSpan first, TimeSpan second) => first < second ? first : second;

    public static TimeSpan Max(TimeSpan first, TimeSpan second) => first > second ? first : second;

    /// <summary>The delay after a failure, or null if the retries are used up.</summary>
    public TimeSpan? NextCounted()
    {
        if (_used >= retries)
        {
            return null;
        }

        _used++;
        return WithJitter(Advance());
    }

    /// <summary>The delay during an election or overload, or null if the policy allows only one attempt.</summary>
    public TimeSpan? NextUncounted() =>
        AllowsRetries ? WithJitter(Max(TransientDelayMin, Min(Advance(), TransientDelayMax))) : null;

    /// <summary>Lengthens a delay after <c>OVERLOADED</c> to at least what the server asks for.</summary>
    public TimeSpan RespectingOverload(TimeSpan planned, Problem problem) => problem.Code == "OVERLOADED"
        ? Max(planned, problem.RetryAfter * (1 + (OverloadJitter * random.NextDouble())))
        : planned;

    private TimeSpan Advance()
    {
        TimeSpan current = _next;
        _next = Min(current * factor, delayMax);
        return current;
    }

    private TimeSpan WithJitter(TimeSpan nominal) => nominal * (1 + (Jitter * ((2 * random.NextDouble()) - 1)));
}
