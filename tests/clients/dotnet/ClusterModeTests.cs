using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

/// <summary>Runs the Cluster Mode samples against three nodes.</summary>
internal static class ClusterModeTests
{
    public static async Task TheConnectionSampleUsesItsNodesInTurn()
    {
        var contacted = new ConcurrentBag<string>();
        using PhoenixmlClusterClient client = OnTestCluster(ClusterModeSamples.ConnectToCluster(), contacted.Add);
        for (int call = 0; call < 3; call++)
        {
            Equal(2, await client.QuerySingleAsync<int>("1 + 1"));
        }

        Equal("node1.example.com node2.example.com node3.example.com", string.Join(' ', contacted.Distinct().Order()));
    }

    public static async Task TheFailoverSampleSurvivesANodeThatIsDown()
    {
        int refusals = 0;
        using PhoenixmlClusterClient client = OnTestCluster(ClusterModeSamples.AutomaticFailover(), host =>
        {
            if (host == "node1")
            {
                refusals++;
                throw new SocketException((int)SocketError.ConnectionRefused);
            }
        });
        Equal(2, await client.QuerySingleAsync<int>("1 + 1"));
        Equal(1, refusals);
    }

    public static async Task TheShardingAndTransactionSamplesWorkTogether()
    {
        using var client = new PhoenixmlClusterClient(Variable("PHOENIXMLDB_CONNECTION"));
        await client.DeleteContainerAsync("orders", ifExists: true);
        Equal("/order/customerId", (await ClusterModeSamples.ShardKey(client)).ShardKeyPath);
        await client.CreateContainerAsync("inventory");

        await ClusterModeSamples.BasicTransaction(client, Order("C123", 1500), "<item/>");
        DocumentInfo order = (await client.GetDocumentAsync("orders", "o1.xml")).Info;
        Equal(order.Version, (await client.GetDocumentAsync("inventory", "i1.xml")).Version);
        Equal(order.Shard, (await client.PutDocumentAsync("orders", "o2.xml", Order("C123", 5))).Shard);
        await client.PutDocumentAsync("orders", "o3.xml", Order("C7", 2000));

        QueryResult large = await ClusterModeSamples.CrossShardQueries(client);
        Equal("1500 2000", Totals(large));
        Equal(large.Summary.ShardsTotal, large.Summary.ShardsQueried);
        QueryResult local = await ClusterModeSamples.ShardLocalQueries(client);
        Equal("5 1500", Totals(local));
        Equal(1, local.Summary.ShardsQueried);

        // Snapshot isolation would commit this transaction, because it does not write what has changed.
        await ClusterModeSamples.TransactionIsolation(client, async txn =>
        {
            await txn.GetDocumentAsync("orders", "o3.xml");
            await txn.PutDocumentAsync("inventory", "i2.xml", "<item/>");
            await client.PutDocumentAsync("orders", "o3.xml", Order("C7", 1));
            await ThrowsAsync<TransactionConflictException>(() => txn.CommitAsync());
        });
    }

    private static string Order(string customer, int total) =>
        $"<order><customerId>{customer}</customerId><total>{total}</total></order>";

    private static string Totals(QueryResult orders) =>
        string.Join(' ', orders.Select(order => (int)order.AsXElement().Element("total")!).Order());

    /// <summary>Keeps a sample's options, but connects nodeN to the test's Nth node without resolving it.</summary>
    private static PhoenixmlClusterClient OnTestCluster(PhoenixmlClusterClient sample, Action<string> onConnect)
    {
        sample.Dispose();
        string[] endpoints = Variable("PHOENIXMLDB_ENDPOINTS").Split(',');
        return new PhoenixmlClusterClient(sample.Options with
        {
            Discovery = false,
            ConfigureHandler = handler => handler.ConnectCallback = async (context, token) =>
            {
                string host = context.DnsEndPoint.Host;
                onConnect(host);
                var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                await socket.ConnectAsync(IPEndPoint.Parse(endpoints[host["node".Length] - '1']), token);
                return new NetworkStream(socket, ownsSocket: true);
            },
        });
    }
}
