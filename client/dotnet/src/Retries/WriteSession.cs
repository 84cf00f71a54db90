using System.Diagnostics;
using System.Security.Cryptography;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// Numbers writes so that a retried one is applied once. Shards remember the outcome of each number until a later
/// write reports that it is no longer in flight.
/// </summary>
internal sealed class WriteSession
{
    private readonly string _id = RandomNumberGenerator.GetHexString(32, lowercase: true);
    private readonly SortedSet<long> _inFlight = [];
    private long _last;

    public Ticket Begin()
    {
        lock (_inFlight)
        {
            _inFlight.Add(++_last);
            return new Ticket(this, _last);
        }
    }

    /// <summary>The number of one write, in flight until it is disposed.</summary>
    internal sealed class Ticket(WriteSession session, long sequence) : IDisposable
    {
        private readonly long _begun = Stopwatch.GetTimestamp();
        private readonly DateTime _begunUtc = DateTime.UtcNow;

        /// <summary>The value of <c>Phoenixml-Write-Id</c> for the next attempt.</summary>
        public string WriteId()
        {
            // The monotonic clock stops while the machine sleeps, and the wall clock may be set back.
            TimeSpan age = Backoff.Max(Stopwatch.GetElapsedTime(_begun), DateTime.UtcNow - _begunUtc);
            lock (session._inFlight)
            {
                return $"{session._id}.{sequence}.{session._inFlight.Min}.{(long)age.TotalMilliseconds}";
            }
        }

        public void Dispose()
        {
            lock (session._inFlight)
            {
                session._inFlight.Remove(sequence);
            }
        }
    }
}
