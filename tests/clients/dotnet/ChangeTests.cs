using static ScriptedNode;

/// <summary>The change feed, history and container settings.</summary>
internal static class ChangeTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task AFeedDeliversEachChangeOnceAndResumes()
    {
        await Client.CreateContainerAsync("feed");
        ChangeFeed feed = await Client.WatchAsync("feed", new() { WithContent = true, Prefix = "a" });
        ulong version = (await Client.PutDocumentAsync("feed", "a.xml", "<é/>")).Version;
        await Client.PutDocumentAsync("feed", "b.xml", "<b/>");
        await Client.PutBinaryAsync("feed", "a.png", new byte[] { 255 }, "image/png");
        await Client.DeleteDocumentAsync("feed", "a.xml");
        ChangeEvent first = await feed.FirstAsync();
        Check(first is { Content: "<é/>", BinaryContent: null, EndsCommit: true } && first.Version == version);
        ChangeFeed resumed = await Client.WatchAsync("feed", new() { After = feed.Cursor, Prefix = "a" });
        Check(await feed.Take(2).ToListAsync() is [{ BinaryContent.Span: [255] }, { Kind: ChangeKind.Delete }]);
        Equal("a.png", (await resumed.FirstAsync()).Name);
        ChangeFeed filtered = await Client.WatchAsync("feed", new() { SinceTimestamp = version - 1, Where = "/b" });
        Equal("b.xml", (await filtered.FirstAsync()).Name);

        var malformed = await ThrowsAsync<PhoenixmlDbException>(() => Client.WatchAsync("feed", new() { After = "x" }));
        Equal("INVALID_ARGUMENT", malformed.Code);
        await ThrowsAsync<ArgumentException>(() => Client.WatchAsync("feed", new() { Wait = TimeSpan.Zero }));
        await Client.DeleteContainerAsync("feed");
        await ThrowsAsync<ContainerNotFoundException>(async () => await feed.FirstAsync());
    }

    public static async Task AFeedOutlastsTheRetriesOfOneCall()
    {
        var node = new ScriptedNode(Page("one"), Drop, Drop, Drop, Drop, Drop, Page("two"), Page("three"));
        using PhoenixmlClusterClient client = node.Connect();
        ChangeFeed feed = await client.WatchAsync("c");
        Check(await feed.PagesAsync().Take(2).ToListAsync() is [{ Cursor: "one" }, { Cursor: "two" }]);
        Contains("wait=0ms", node.Requests[0]);
        Equal(6, node.Requests.Count(request => request.Contains("after=one")));
        feed = await client.WatchAsync("c", new() { OutageTimeout = TimeSpan.Zero });
        await ThrowsAsync<ClusterUnavailableException>(async () => await feed.FirstAsync());

        static string Page(string cursor) =>
            Ok($$"""{"events":[],"cursor":"{{cursor}}","completeTimestamp":"1","lagMs":0,"more":false}""");
    }

    public static async Task ARevertRestoresContentMetadataAndMediaType()
    {
        await Client.CreateContainerAsync("past");
        TimeSpan period = TimeSpan.FromDays(90);
        await Client.UpdateContainerAsync("past", new() { History = period, ExpireAfter = period });
        ContainerInfo info = await Client.UpdateContainerAsync("past", new() { ExpireAfter = TimeSpan.Zero });
        Check(info.History == period && info.ExpireAfter is null);
        await ThrowsAsync<ArgumentException>(() => Client.UpdateContainerAsync("past", new() { History = -period }));

        await Client.PutDocumentAsync("past", "a", "<é/>");
        await Client.PutBinaryAsync("past", "a", new byte[] { 255 }, "image/png");
        await Client.SetMetadataAsync("past", "a", new Dictionary<string, string?> { ["k"] = new('x', 20_000) });
        await Client.DeleteDocumentAsync("past", "a");
        List<DocumentVersion> versions = await Client.ListVersionsAsync("past", "a").ToListAsync();
        Check(versions is [{ Kind: ChangeKind.Delete }, _, _, _]);
        foreach (DocumentVersion old in versions.Skip(1))
        {
            ulong version = await Client.RevertDocumentAsync("past", "a", old.Version);
            DocumentVersion newest = await Client.ListVersionsAsync("past", "a").FirstAsync();
            Equal(old with { Version = version, Modified = newest.Modified }, newest);
            Equal(old == versions[1], (await Client.GetMetadataAsync("past", "a")).ContainsKey("k"));
        }

        ulong oldest = versions[^1].Version;
        await ThrowsAsync<VersionConflictException>(() => Client.RevertDocumentAsync("past", "a", oldest, oldest));
    }
}
