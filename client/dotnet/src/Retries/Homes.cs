using System.Globalization;
using System.Text.Json;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// Remembers where the data of recent requests was in one cluster. A <i>home</i> is a hash of the one shard that keeps
/// all documents of a request, as the server reports it. A <i>kind</i> is a hash of what requests with the same home
/// have in common. A collision costs one hop.
/// </summary>
internal sealed class Homes
{
    /// <summary>The kind of all transactions that have no callback.</summary>
    public const int ManualTransaction = 0;

    private readonly OrderedDictionary<int, ulong> _homes = [];

    public static int QueryKind(string query, QueryOptions? options) =>
        HashCode.Combine(query, options?.DefaultContainer, options?.ShardKey);

    /// <summary>The closures of one lambda expression share its method.</summary>
    public static int CallbackKind(Delegate work) => work.Method.GetHashCode();

    /// <summary>Leaves the kind unchanged if there is no shard key.</summary>
    public static int TransactionKind(int kind, TransactionOptions options) =>
        options.ShardKey is null ? kind : HashCode.Combine(kind, options.ShardKey);

    private static ulong? Parse(JsonElement response) =>
        response.Optional("home") is { ValueKind: JsonValueKind.String } text
        && ulong.TryParse(text.GetString(), NumberStyles.None, CultureInfo.InvariantCulture, out ulong home)
            ? home
            : null;

    /// <summary>The place of one kind, which may be empty.</summary>
    internal readonly struct Slot(Homes owner, int kind)
    {
        public ulong? Read()
        {
            lock (owner._homes)
            {
                return owner._homes.TryGetValue(kind, out ulong home) ? home : null;
            }
        }

        /// <summary>Records the <c>home</c> of a successful response. Without a valid one, empties the slot.</summary>
        public void Learn(JsonElement response)
        {
            ulong? home = Parse(response);
            lock (owner._homes)
            {
                if (home is null)
                {
                    owner._homes.Remove(kind);
                    return;
                }

                owner._homes[kind] = home.Value;
                if (owner._homes.Count > Limits.HomesMax)
                {
                    owner._homes.RemoveAt(0);
                }
            }
        }
    }
}
