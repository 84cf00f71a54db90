/// <summary>Index builds, plans, and the descriptions and snapshots of documents.</summary>
internal static class ContainerTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task ACompoundIndexIsAwaitedAndUsed()
    {
        await Client.CreateContainerAsync("compound");
        await Client.PutDocumentsAsync("compound", Enumerable.Range(0, 200).Select(number =>
            new NewDocument($"{number}", $"<o><customer>c{number}</customer><date>2026-01-02</date></o>")));
        IndexInfo index = await Client.CreateIndexAsync("compound", "recent", "(customer, date as date)");
        Equal(index with { State = "complete" }, await Client.WaitForIndexAsync("compound", index));
        Contains("recent", await Client.ExplainAsync(
            "declare variable $c external; collection()/o[customer = $c][date > xs:date('2026-01-01')]",
            new() { DefaultContainer = "compound", Parameters = { ["c"] = "c1" } }));
        await ThrowsAsync<XQueryException>(() => Client.ExplainAsync("1 +"));
        await ThrowsAsync<ContainerNotFoundException>(() => Client.WaitForIndexAsync("absent", index));
    }

    public static async Task ADescriptionListsPathsWithTheirValues()
    {
        await Client.CreateContainerAsync("described-paths");
        await Client.PutDocumentsAsync(
            "described-paths", [new NewDocument("x/a", "<a><n>1</n><n>2</n><n>2</n><n/></a>"), new("y/b", "<b/>")]);
        ContainerDescription description = await Client.DescribeContainerAsync("described-paths", "x/");
        Check(description is { Documents: 1, Paths: [{ Range: null }, { Path: "/a/n", MaxPerParent: 4 }] });
        PathDescription path = description.Paths[1];
        Equal(1L, path.Types["empty"]);
        Equal(new ValueCount("2", 2), path.Values[0]);
        Equal(new HistogramBucket(2, 3, 2), path.Range!.Histogram[1]);
        await ThrowsAsync<ContainerNotFoundException>(() => Client.DescribeContainerAsync("absent"));

        description = await Client.DescribeContainerAsync("described-paths", DescriptionView.Names, path: "/a/n");
        Check(description is { View: DescriptionView.Names, Paths: [{ Path: "//n", Parents: [("a", 4)] }] });
    }

    public static async Task AFailedUniqueIndexSaysWhetherItIsEnforced()
    {
        const string Index = """{"name":"i","definition":"a unique","state":"failed" """;
        var node = new ScriptedNode(ScriptedNode.Ok($$"""{"indexes":[{{Index}},"enforced":true},{{Index}} }]}"""));
        using PhoenixmlClusterClient client = node.Connect();
        Check(await client.ListIndexesAsync("c") is [{ IsEnforced: true }, { IsEnforced: false }]);
    }

    public static async Task HintsArriveOnlyOnRequest()
    {
        await Client.CreateContainerAsync("hinted");
        await Client.PutDocumentsAsync("hinted", [new NewDocument("a", "<a><name/></a>")]);
        const string query = "collection('hinted')/a/nmae";
        Equal(0, (await Client.QueryAsync(query)).Summary.Hints.Count);
        QueryResult result = await Client.QueryAsync(query, new QueryOptions { Hints = true });
        Check(result.Summary.Hints is [{ Code: "NO_MATCH", Help: "did you mean name?", Line: 1, Column: 24 }]);
    }

    public static async Task AWaitEndsWhenTheBuildIsCancelled()
    {
        var node = new ScriptedNode(ScriptedNode.Ok("""{"indexes":[]}"""), Listing("building"), Listing("cancelled"));
        using PhoenixmlClusterClient client = node.Connect();
        var error = await ThrowsAsync<PhoenixmlDbException>(() => client.WaitForIndexAsync("c", new("i", "a", "")));
        Equal(("CANCELLED", 3), (error.Code, node.Requests.Count));

        static string Listing(string state) =>
            ScriptedNode.Ok($$"""{"indexes":[{"name":"i","definition":"a","state":"{{state}}"}]}""");
    }

    public static async Task APartialResultNamesTheMissingShards()
    {
        var node = new ScriptedNode(ScriptedNode.Ok(
            """{"summary":{"truncated":false,"elapsedUs":1,"shardsQueried":1,"shardsTotal":2,"documentsChanged":0,"""
            + "\"missingShards\":[7]}}\n"));
        using PhoenixmlClusterClient client = node.Connect();
        var partial = new QueryOptions { AllowPartial = true };
        Check(await client.QueryAsync("()", partial) is { Summary.MissingShards: [7] });
        Contains("\"allowPartial\":true", node.Requests.Single());
        Check(await Client.QueryAsync("()", partial) is { Summary.MissingShards: [] });
    }

    public static async Task DocumentsAreDescribedAndListedInASnapshot()
    {
        const string Name = "2026/ö +&;%2F.png";
        await Client.CreateContainerAsync("described");
        var metadata = new Dictionary<string, string> { ["old"] = "1" };
        await Client.PutDocumentsAsync("described", [NewDocument.Binary(Name, [0xff, 0], "image/png", metadata)]);
        Check((await Client.GetBinaryAsync("described", Name)).Content.ToArray() is [0xff, 0]);
        DocumentInfo info = await Client.GetDocumentInfoAsync("described", Name);
        Check(info is { Name: Name, MediaType: "image/png" });

        await Client.ReplaceMetadataAsync("described", Name, new Dictionary<string, string> { ["new"] = "é" });
        Equal(new("new", "é"), (await Client.GetMetadataAsync("described", Name)).Single());
        await Client.DeleteDocumentAsync("described", Name);
        await ThrowsAsync<DocumentNotFoundException>(() => Client.GetDocumentInfoAsync("described", Name));
        var before = new ReadOptions { AtTimestamp = info.Version };
        Equal(metadata.Single(), (await Client.GetMetadataAsync("described", Name, before)).Single());
        Equal(Name, (await Client.ListDocumentsAsync("described", null, before).SingleAsync()).Name);
        // This form must not become ambiguous.
        Equal(0, await Client.ListDocumentsAsync("described", null, default).CountAsync());
    }
}
