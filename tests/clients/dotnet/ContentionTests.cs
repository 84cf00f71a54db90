/// <summary>Locking reads, and retries that wait for contended documents.</summary>
internal static class ContentionTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task ConcurrentTasksLoseNoIncrement()
    {
        await Client.CreateContainerAsync("contended");
        await Client.PutDocumentAsync("contended", "n.xml", "<n>0</n>");
        await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Client.RunTransactionAsync(async txn =>
        {
            Document counter = await txn.GetDocumentForUpdateAsync("contended", "n.xml");
            int value = int.Parse(counter.AsXDocument().Root!.Value);
            await txn.PutDocumentAsync("contended", "n.xml", $"<n>{value + 1}</n>");
        })));
        Equal("<n>20</n>", (await Client.GetDocumentAsync("contended", "n.xml")).Content);
    }

    public static async Task TheSecondLockingReadConflictsEvenIfTheDocumentIsMissing()
    {
        await Client.CreateContainerAsync("locking");
        await using DistributedTransaction first = await Client.BeginDistributedTransactionAsync();
        await using DistributedTransaction second = await Client.BeginDistributedTransactionAsync();
        await ThrowsAsync<DocumentNotFoundException>(() => first.GetDocumentForUpdateAsync("locking", "a.xml"));
        await ThrowsAsync<TransactionConflictException>(() => second.GetDocumentForUpdateAsync("locking", "a.xml"));
        await ThrowsAsync<TransactionConflictException>(() => second.CommitAsync());
        await first.PutDocumentAsync("locking", "a.xml", "<a/>");
        await first.CommitAsync();
        Equal("<a/>", (await Client.GetDocumentAsync("locking", "a.xml")).Content);
    }

    public static async Task ATransactionWithoutRetriesAnnouncesNone()
    {
        string begun = ScriptedNode.Ok("""{"id":"1@node1"}""");
        string committed = ScriptedNode.Ok("""{"commitTimestamp":"7"}""");
        var node = new ScriptedNode(begun, committed, begun, committed);
        using PhoenixmlClusterClient client = node.Connect();
        await client.RunTransactionAsync(_ => Task.CompletedTask, new TransactionOptions { MaxRetries = 0 });
        await using DistributedTransaction txn = await client.BeginDistributedTransactionAsync();
        await txn.CommitAsync();
        Equal(4, node.Requests.Count);
        Check(!node.Requests.Any(request => request.Contains("willRetry")));
    }
}
