/// <summary>
/// The seven C# samples on the Cluster Mode page of PhoenixmlDb for .NET. Each method has the text of one sample,
/// which must not be edited, and then after a blank line whatever hands its result to the test.
/// </summary>
internal static class ClusterModeSamples
{
    public static PhoenixmlClusterClient ConnectToCluster()
    {
        var options = new ClusterClientOptions
        {
            Nodes = [
                "node1.example.com:5432",
                "node2.example.com:5432",
                "node3.example.com:5432"
            ],
            LoadBalancing = LoadBalanceStrategy.RoundRobin
        };
        var client = new PhoenixmlClusterClient(options);

        return client;
    }

    public static PhoenixmlClusterClient AutomaticFailover()
    {
        var options = new ClusterClientOptions
        {
            Nodes = ["node1:5432", "node2:5432", "node3:5432"],
            RetryPolicy = new RetryPolicy
            {
                MaxRetries = 3,
                RetryDelay = TimeSpan.FromMilliseconds(100),
                ExponentialBackoff = true
            }
        };
        // Client automatically retries on node failure
        var client = new PhoenixmlClusterClient(options);

        return client;
    }

    public static async Task<ContainerInfo> ShardKey(PhoenixmlClusterClient client)
    {
        // Documents are sharded by container + document name
        // Customize shard key:
        var options = new ContainerOptions
        {
            ShardKeyPath = "/order/customerId"  // Shard by customer
        };
        var container = await client.CreateContainerAsync("orders", options);

        return container;
    }

    public static async Task<QueryResult> CrossShardQueries(PhoenixmlClusterClient client)
    {
        // Queries across shards are automatic
        var results = await client.QueryAsync("""
            for $order in collection('orders')//order
            where $order/total > 1000
            return $order
            """);

        return results;
    }

    public static async Task<QueryResult> ShardLocalQueries(PhoenixmlClusterClient client)
    {
        // Force query to specific shard for efficiency
        var results = await client.QueryAsync("""
            for $order in collection('orders')//order
            where $order/customerId = 'C123'
            return $order
            """,
            new QueryOptions { ShardKey = "C123" });

        return results;
    }

    public static async Task BasicTransaction(PhoenixmlClusterClient client, string order1Xml, string inventory1Xml)
    {
        await using var txn = await client.BeginDistributedTransactionAsync();
        // Operations may span multiple shards
        await txn.PutDocumentAsync("orders", "o1.xml", order1Xml);
        await txn.PutDocumentAsync("inventory", "i1.xml", inventory1Xml);
        // Two-phase commit ensures atomicity
        await txn.CommitAsync();
    }

    public static async Task TransactionIsolation(
        PhoenixmlClusterClient client, Func<DistributedTransaction, Task> work)
    {
        var options = new TransactionOptions
        {
            IsolationLevel = IsolationLevel.Serializable,
            Timeout = TimeSpan.FromSeconds(30)
        };
        await using var txn = await client.BeginDistributedTransactionAsync(options);

        await work(txn);
    }
}
