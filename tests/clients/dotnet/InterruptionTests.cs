using System.Text.RegularExpressions;
using static ScriptedNode;

/// <summary>Streams and cancellation, which the driver protocol of the shared tests does not cover.</summary>
internal static class InterruptionTests
{
    private const string Item = """{"kind":"xs:integer","text":"1"}""" + "\n";

    private const string Summary = """
        {"summary":{"truncated":false,"elapsedUs":1,"shardsQueried":1,"shardsTotal":1,"documentsChanged":0}}
        """;

    private static readonly string Stored = Ok("""{"version":"7","createdMs":1,"modifiedMs":1,"bytes":4,"shard":0}""");
    private static readonly string Begun = Ok("""{"id":"1@node1"}""");
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    public static async Task ASeekableStreamIsSentAgainFromWhereItStarted()
    {
        var node = new ScriptedNode(Drop, Stored);
        using PhoenixmlClusterClient client = node.Connect();
        await client.PutDocumentAsync("c", "a.xml", new MemoryStream("skip<a/>"u8.ToArray()) { Position = 4 });
        Equal(2, node.Requests.Count(request => request.EndsWith("\r\n\r\n<a/>")));
        Equal(1, node.Requests.Select(request => Regex.Match(request, @"Write-Id: \w+\.\d+").Value).Distinct().Count());
    }

    public static async Task AnUnseekableStreamIsNeverSentTwice()
    {
        var node = new ScriptedNode(Drop, Stored);
        using PhoenixmlClusterClient client = node.Connect();
        await ThrowsAsync<OutcomeUnknownException>(
            () => client.PutDocumentAsync("c", "a.xml", new UnseekableStream("<a/>"u8.ToArray())));
        Equal(1, node.Requests.Count);
    }

    public static async Task AFailureOfTheCallersStreamIsRethrownAndEndsNoUpload()
    {
        var node = new ScriptedNode(Stored);
        using PhoenixmlClusterClient client = node.Connect();
        var failure = new IOException("the disk failed");
        Equal(failure, await ThrowsAsync<IOException>(
            () => client.PutDocumentAsync("c", "a.xml", new UnseekableStream("<a/>"u8.ToArray(), failure))));
        Equal(0, node.Requests.Count);
    }

    public static async Task TheSizeLimitOfAProxyIsFinalButSettlesNoEarlierAttempt()
    {
        const string tooLarge = "HTTP/1.1 413 Content Too Large\r\nConnection: close\r\n\r\n";
        using PhoenixmlClusterClient client = new ScriptedNode(tooLarge, Drop, tooLarge).Connect();
        Equal("TOO_LARGE", (await ThrowsAsync<PhoenixmlDbException>(() => client.PutDocumentAsync("c", "a", ""))).Code);
        await ThrowsAsync<OutcomeUnknownException>(() => client.PutDocumentAsync("c", "a", ""));
    }

    public static async Task AStreamedQueryIsRetriedOnlyBeforeItsFirstItem()
    {
        var node = new ScriptedNode(Ok(""), Ok(Item), Ok(Item + Summary));
        using PhoenixmlClusterClient client = node.Connect();
        await using IAsyncEnumerator<QueryItem> items = client.QueryStreamAsync("1").GetAsyncEnumerator();
        Check(await items.MoveNextAsync());
        var error = await ThrowsAsync<ClusterUnavailableException>(() => items.MoveNextAsync().AsTask());
        Contains("without its summary", error.Message);
        Equal(2, node.Requests.Count);
    }

    public static async Task AnErrorAfterTheFirstItemKeepsItsType()
    {
        var node = new ScriptedNode(Ok(Item + """{"error":{"code":"QUERY_DYNAMIC","detail":"x","retry":"never"}}"""));
        using PhoenixmlClusterClient client = node.Connect();
        await ThrowsAsync<XQueryException>(() => client.QueryStreamAsync("1").CountAsync().AsTask());
    }

    public static async Task LeavingAStreamedQueryClosesItsConnection()
    {
        var node = new ScriptedNode(Ok(Item) + Stall);
        using PhoenixmlClusterClient client = node.Connect();
        await client.QueryStreamAsync("1").FirstAsync();
        await node.Abandoned.Task.WaitAsync(Patience);
    }

    public static async Task ADownloadFromAFrozenNodeFailsInsteadOfHanging()
    {
        var node = new ScriptedNode(Ok("<a>") + Stall);
        using PhoenixmlClusterClient client = node.Connect(timeout: TimeSpan.FromSeconds(2));
        await using Stream download = await client.OpenDocumentAsync("c", "a.xml");
        await ThrowsAsync<IOException>(() => download.CopyToAsync(Stream.Null).WaitAsync(Patience));
    }

    public static async Task ACanceledWriteKeepsItsTransactionFromCommitting()
    {
        var node = new ScriptedNode(Begun, Stall, Ok("""{"rolledBack":true}"""));
        using PhoenixmlClusterClient client = node.Connect();
        using var cancellation = new CancellationTokenSource();
        await using (DistributedTransaction txn = await client.BeginDistributedTransactionAsync())
        {
            Task put = txn.PutDocumentAsync("c", "a.xml", "<a/>", null, cancellation.Token);
            await node.Stalled.Task.WaitAsync(Patience);
            await cancellation.CancelAsync();
            Equal(cancellation.Token, (await ThrowsAsync<OperationCanceledException>(() => put)).CancellationToken);
            await ThrowsAsync<TransactionException>(() => txn.CommitAsync());
        }

        Equal("POST PUT DELETE", string.Join(' ', node.Requests.Select(request => request.Split(' ')[0])));
    }

    public static async Task DisposingOfATransactionNeverThrows()
    {
        var node = new ScriptedNode(Begun, Begun);
        PhoenixmlClusterClient client = node.Connect();
        DistributedTransaction unreachable = await client.BeginDistributedTransactionAsync();
        DistributedTransaction orphaned = await client.BeginDistributedTransactionAsync();
        await unreachable.DisposeAsync();
        client.Dispose();
        await orphaned.DisposeAsync();
    }

    public static async Task CredentialsAreSentUnencryptedOnlyWhenAllowed()
    {
        var node = new ScriptedNode(Ok(Summary));
        using PhoenixmlClusterClient careful = node.Connect("ApiKey=pxk_1");
        Contains("not encrypted", (await ThrowsAsync<AccessDeniedException>(() => careful.QueryAsync("()"))).Message);
        using PhoenixmlClusterClient trusting = node.Connect("ApiKey=pxk_1;AllowPlainPasswords=true");
        await trusting.QueryAsync("()");
        Contains("Authorization: Bearer pxk_1", node.Requests.Single());
    }
}
