using System.Numerics;
using System.Text;
using System.Text.Json.Nodes;
using System.Xml.Linq;

/// <summary>The public API against a healthy cluster. The shared tests cover failures.</summary>
internal static class ClientTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task ContainersAndIndexesAreCreatedListedAndDeleted()
    {
        // Only the node that made a change is certain to list it at once.
        using var client = new PhoenixmlClusterClient($"http://{Client.Nodes[0]}");
        await client.CreateContainerAsync("lifecycle", new ContainerOptions { Indexes = ["total"] });
        await ThrowsAsync<ContainerExistsException>(() => client.CreateContainerAsync("lifecycle"));
        await client.CreateIndexAsync("lifecycle", "price", "line/price");
        Equal(2, (await client.ListIndexesAsync("lifecycle")).Count);
        Check(await client.DropIndexAsync("lifecycle", "price"));
        Check(!await client.DropIndexAsync("lifecycle", "price", ifExists: true));
        await client.PutDocumentAsync("lifecycle", "a.xml", "<a/>");
        Equal(1, (await client.GetContainerAsync("lifecycle")).Documents);
        Check((await client.ListContainersAsync()).Any(container => container.Name == "lifecycle"));
        Check((await client.RenameContainerAsync("lifecycle", "lifecycle-2")).Name == "lifecycle-2");
        await client.RenameContainerAsync("lifecycle-2", "lifecycle");
        Check(await client.DeleteContainerAsync("lifecycle"));
        await ThrowsAsync<ContainerNotFoundException>(() => client.DocumentExistsAsync("absent", "a.xml"));
    }

    public static async Task FailedConditionsThrowTheirOwnExceptions()
    {
        await Client.CreateContainerAsync("conditions");
        ulong first = (await Client.PutDocumentAsync("conditions", "a.xml", "<one/>")).Version;
        await ThrowsAsync<DocumentExistsException>(
            () => Client.PutDocumentAsync("conditions", "a.xml", "<two/>", new PutOptions { Overwrite = false }));
        await ThrowsAsync<VersionConflictException>(
            () => Client.PutDocumentAsync("conditions", "a.xml", "<two/>", new PutOptions { IfVersion = 0 }));
        await ThrowsAsync<ArgumentException>(
            () => Client.DeleteDocumentAsync("conditions", "a.xml", new DeleteOptions { IfVersion = 0 }));
        await Client.PutDocumentAsync("conditions", "a.xml", "<two/>", new PutOptions { IfVersion = first });
        await ThrowsAsync<VersionConflictException>(
            () => Client.DeleteDocumentAsync("conditions", "a.xml", new DeleteOptions { IfVersion = first }));
        Equal("<one/>", (await Client.GetDocumentAsync("conditions", "a.xml", new() { AtTimestamp = first })).Content);
        Check(await Client.DeleteDocumentAsync("conditions", "a.xml"));
        Check(!await Client.DocumentExistsAsync("conditions", "a.xml"));
        Check(!await Client.DeleteDocumentAsync("conditions", "a.xml", new DeleteOptions { IfExists = true }));
        await ThrowsAsync<DocumentNotFoundException>(() => Client.GetDocumentAsync("conditions", "a.xml"));
        var malformed = await ThrowsAsync<MalformedDocumentException>(
            () => Client.PutDocumentAsync("conditions", "a.xml", "<a>\n</b>"));
        Equal(2, malformed.Line);
    }

    public static async Task NamesAndMetadataStayText()
    {
        const string name = "Köln 2026/a+b&c=d.xml";
        const string note = "Grüße, \"😀\"\r\nX-Injected: 1";
        await Client.CreateContainerAsync("names");
        var metadata = new Dictionary<string, string> { ["note"] = note, ["draft"] = "yes" };
        await Client.PutDocumentAsync("names", name, "<a/>", new PutOptions { Metadata = metadata });
        await Client.SetMetadataAsync("names", name, new Dictionary<string, string?> { ["draft"] = null });
        Equal(note, (await Client.GetMetadataAsync("names", name)).Single().Value);
        Equal(name, (await Client.ListDocumentsAsync("names", "Köln 2026/a+b&").SingleAsync()).Name);
        await ThrowsAsync<ArgumentException>(() => Client.DeleteDocumentAsync("names", ".."));
        metadata["note"] = new string('x', 40_000);
        await ThrowsAsync<ArgumentException>(
            () => Client.PutDocumentAsync("names", name, "<a/>", new PutOptions { Metadata = metadata }));
        Equal(40_000, (await Client.SetMetadataAsync("names", name, metadata!))["note"].Length);
    }

    public static async Task EveryFormOfContentStoresTheSameText()
    {
        const string text = "é\r\n ";
        const string xml = "<a>é&#13;\n </a>";
        static string Declared(string encoding) => $"<?xml version=\"1.0\" encoding=\"{encoding}\"?>{xml}";
        await Client.CreateContainerAsync("forms");
        await Client.PutDocumentAsync("forms", "string", Declared("utf-16"));
        await Client.PutDocumentAsync("forms", "string-with-bom", $"\uFEFF{xml}");
        await Client.PutDocumentAsync("forms", "element", new XElement("a", text));
        await Client.PutDocumentAsync("forms", "document", new XDocument(new XElement("a", text)));
        await Client.PutDocumentAsync(
            "forms", "latin1", new MemoryStream(Encoding.Latin1.GetBytes(Declared("ISO-8859-1"))));
        await Client.PutDocumentAsync(
            "forms", "utf16", new MemoryStream(Encoding.Unicode.GetBytes($"\uFEFF{Declared("UTF-16")}")));
        await foreach (DocumentInfo info in Client.ListDocumentsAsync("forms"))
        {
            Equal(text, (await Client.GetDocumentAsync("forms", info.Name)).AsXDocument().Root!.Value);
        }

        await ThrowsAsync<ArgumentException>(() => Client.PutDocumentAsync("forms", "surrogate", "<a>\uD800</a>"));
        await Client.PutDocumentAsync("forms", "json", """{"customer": "é", "total": 1.5}""");
        Equal(new Sale("é", 1.5m), (await Client.GetDocumentAsync("forms", "json")).FromJson<Sale>());
    }

    public static async Task BinaryDocumentsKeepTheirBytesAndMediaType()
    {
        byte[] bytes = [0x89, 0x00, 0xFF, 0x0D, 0x0A];
        await Client.CreateContainerAsync("binary");
        Equal("image/png", (await Client.PutBinaryAsync("binary", "a.png", bytes, "image/png")).MediaType);
        await Client.PutBinaryAsync("binary", "b.png", new UnseekableStream(bytes), "image/png");
        foreach (string name in new[] { "a.png", "b.png" })
        {
            BinaryDocument read = await Client.GetBinaryAsync("binary", name);
            Equal("8900FF0D0A", Convert.ToHexString(read.Content.ToArray()));
            Equal("image/png", read.Info.MediaType);
        }

        await Client.PutBinaryAsync("binary", "broken.xml", Encoding.UTF8.GetBytes("<a>"), "application/xml");
        Equal("<a>", (await Client.GetDocumentAsync("binary", "broken.xml")).Content);
        Check((await Client.PutDocumentAsync("binary", "a.png", "<a/>")).MediaType is null);
        await ThrowsAsync<ArgumentException>(() => Client.PutBinaryAsync("binary", "c", bytes, "png"));
    }

    public static async Task CopiesAndMovesKeepMetadataAndOverwriteOnlyOnRequest()
    {
        const string name = "it's {$x}.xml";
        await Client.CreateContainerAsync("inbox");
        await Client.CreateContainerAsync("outbox");
        var metadata = new Dictionary<string, string> { ["by"] = "ann" };
        await Client.PutDocumentAsync("inbox", name, "<a/>", new PutOptions { Metadata = metadata });
        await Client.PutDocumentAsync("outbox", "b.xml", "<old/>");
        await Client.CopyDocumentAsync("inbox", name, "copy.xml");
        Equal("<a/>", (await Client.GetDocumentAsync("inbox", "copy.xml")).Content);

        var options = new TransferOptions { ToContainer = "outbox" };
        await ThrowsAsync<DocumentExistsException>(() => Client.MoveDocumentAsync("inbox", name, "b.xml", options));
        await Client.MoveDocumentAsync("inbox", name, "b.xml", options with { Overwrite = true });
        Equal("<a/>", (await Client.GetDocumentAsync("outbox", "b.xml")).Content);
        Equal("ann", (await Client.GetMetadataAsync("outbox", "b.xml"))["by"]);
        await ThrowsAsync<DocumentNotFoundException>(() => Client.CopyDocumentAsync("inbox", name, "c.xml"));
        await ThrowsAsync<ArgumentException>(() => Client.CopyDocumentAsync("inbox/a", "b.xml", "c.xml"));
    }

    public static async Task AStreamOfUnknownLengthIsUploadedAndDownloaded()
    {
        byte[] xml = Encoding.UTF8.GetBytes($"<a>{new string('é', 1 << 20)}</a>");
        await ThrowsAsync<ContainerNotFoundException>(
            () => Client.PutDocumentAsync("absent", "large.xml", new MemoryStream(xml)));
        await Client.CreateContainerAsync("streams");
        await Client.PutDocumentAsync("streams", "large.xml", new UnseekableStream(xml));
        await using Stream download = await Client.OpenDocumentAsync("streams", "large.xml");
        Equal(1 << 20, XElement.Load(download).Value.Length);
    }

    public static async Task AnUploadThatIsRejectedMidwayReportsWhy()
    {
        await Client.CreateContainerAsync("rejected");
        byte[] xml = Encoding.UTF8.GetBytes($"<a></b>{new string('x', 20 << 20)}");
        await ThrowsAsync<MalformedDocumentException>(
            () => Client.PutDocumentAsync("rejected", "a.xml", new UnseekableStream(xml)));
    }

    public static async Task ABulkLoadSpansBatchesAndAListSpansPages()
    {
        await Client.CreateContainerAsync("bulk");
        var error = await ThrowsAsync<DocumentsRejectedException>(() => Client.PutDocumentsAsync(
            "bulk", Enumerable.Range(0, 1003).Select(n => new NewDocument($"{n:D4}", n == 1 ? "<a>" : "<a/>"))));
        Equal(1002, error.Result.Stored);
        Check(error.Result.Rejected is [{ Name: "0001", Code: "MALFORMED_DOCUMENT" }]);
        Equal(1002, await Client.ListDocumentsAsync("bulk").Select(info => info.Name).Distinct().CountAsync());
    }

    public static async Task ABulkLoadThrowsIfAnOlderServerListsRejectionsInASuccess()
    {
        var node = new ScriptedNode(
            ScriptedNode.Ok("""{"stored":0,"errors":[{"name":"a","code":"MALFORMED_DOCUMENT","detail":"open"}]}"""));
        using PhoenixmlClusterClient client = node.Connect();
        var error = await ThrowsAsync<DocumentsRejectedException>(() => client.PutDocumentsAsync("c", [new("a", "<")]));
        Contains("rejected 1 of 1 documents; the first is a: open", error.Message);
    }

    public static async Task ValuesSurviveARoundTripAsTypedVariables()
    {
        await RoundTripAsync("a<b & \"c\"\n😀", "xs:string");
        await RoundTripAsync(true, "xs:boolean");
        await RoundTripAsync(long.MinValue + 1, "xs:integer");
        await RoundTripAsync(BigInteger.Pow(10, 60) + 1, "xs:integer");
        await RoundTripAsync(-1234.5678m, "xs:decimal");
        await RoundTripAsync(0.0000000123456789012345678901m, "xs:decimal");
        await RoundTripAsync(1.5e300, "xs:double");
        await RoundTripAsync(double.NegativeInfinity, "xs:double");
        await RoundTripAsync(new DateOnly(2026, 2, 28), "xs:date");
        await RoundTripAsync(new TimeOnly(23, 59, 1, 500), "xs:time");
        await RoundTripAsync(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.FromHours(-7)), "xs:dateTime");
        await RoundTripAsync(new DateTime(2026, 1, 2, 3, 4, 5, DateTimeKind.Utc), "xs:dateTime");
        await RoundTripAsync(new TimeSpan(-1, -2, -3, -4), "xs:dayTimeDuration");
        Equal("0001FF", Convert.ToHexString((await EvaluateAsync("$v", new byte[] { 0, 1, 255 }))[0].As<byte[]>()));
        Equal("1 2 3", string.Join(' ', await EvaluateAsync("$v", new[] { 1, 2, 3 })));
        Equal(0, (await EvaluateAsync("$v", null)).Count);
        Equal(5, (await EvaluateAsync("$v/b", XElement.Parse("<a><b>5</b></a>")))[0].As<int>());
        Equal("a", (await EvaluateAsync("$v", XDocument.Parse("<a/>")))[0].AsXElement().Name);
        var sale = new JsonObject { ["customer"] = "C1", ["total"] = 2 };
        Equal(new Sale("C1", 2), (await EvaluateAsync("$v", sale))[0].As<Sale>());
        Contains("$v", (await ThrowsAsync<ArgumentException>(() => EvaluateAsync("$v", new Sale("C1", 2)))).Message);
    }

    public static async Task FloatArraysAreSequencesAndVectors()
    {
        const string similarity = "round(dbxml:similarity([1, 0], $v), 3)";
        float[] padded = [0, 0.3f, 0.4f];
        Memory<float> slice = padded.AsMemory(1);
        foreach (object vector in new object[] { padded[1..], new[] { 0.3, 0.4 }, slice, (ReadOnlyMemory<float>)slice })
        {
            Equal("0.3 0.4", string.Join(' ', await EvaluateAsync("$v", vector)));
            Equal(0.6, (await EvaluateAsync(similarity, vector))[0].As<double>());
        }

        float[] invalid = [1, float.NaN];
        Equal("1 NaN", string.Join(' ', await EvaluateAsync("$v", invalid)));
        Contains("NaN", (await ThrowsAsync<PhoenixmlDbException>(() => EvaluateAsync(similarity, invalid))).Message);
        await ThrowsAsync<ArgumentException>(() => EvaluateAsync("$v", new JsonArray(float.NaN)));
    }

    public static async Task ConversionsNeverLoseInformationSilently()
    {
        Equal(12_000_000, await Client.QuerySingleAsync<int>("1.2e7"));
        await ThrowsAsync<InvalidCastException>(() => Client.QuerySingleAsync<int>("1.5"));
        await ThrowsAsync<InvalidCastException>(() => Client.QuerySingleAsync<int>("3000000000"));
        await ThrowsAsync<InvalidCastException>(() => Client.QuerySingleAsync<XElement>("'<a/>'"));
        await ThrowsAsync<InvalidCastException>(() => Client.QuerySingleAsync<TimeSpan>("xs:duration('P1M')"));
        await ThrowsAsync<InvalidOperationException>(() => Client.QuerySingleAsync<int>("1, 2"));
    }

    public static async Task QueryErrorsSayWhereAndWhatToDo()
    {
        var syntax = await ThrowsAsync<XQueryException>(() => Client.QueryAsync("1,\n)"));
        Check(syntax.Message.StartsWith("XPST0003: ") && syntax.Message.EndsWith("(line 2, column 1)"), syntax.Message);
        var update = await ThrowsAsync<XQueryException>(() => Client.QueryAsync("delete node doc('c/a.xml')/a"));
        Contains("ExecuteAsync", update.Message);
    }

    public static async Task StoredJsonCanBeReturnedAsJson()
    {
        await Client.CreateContainerAsync("json-nodes");
        await Client.PutDocumentAsync(
            "json-nodes", "a.json", """{"customer": "a\"b", "total": 9007199254740993, "note": null}""");
        const string Root = "doc('json-nodes/a.json')/map";
        Equal("element", (await Client.QueryAsync(Root)).Single().Kind);
        QueryResult items = await Client.QueryAsync(
            $"{Root} ! (., customer, total, note)", new QueryOptions { JsonNodes = true });
        Equal(new Sale("a\"b", 9007199254740993m), items[0].As<Sale>());
        Equal("a\"b", items[1].As<string>());
        Equal(9007199254740993L, items[2].As<long>());
        Check(items[3].As<long?>() is null, items[3].Text);
    }

    public static async Task AResultCanBeReadAsCsv()
    {
        string csv = await Client.QueryCsvAsync("map { 'name': 'Café, noir', 'price': -2 }, map { 'name': '=1+1' }");
        Equal("name,price\n\"Café, noir\",-2\n'=1+1,\n", csv);
        await ThrowsAsync<XQueryException>(() => Client.QueryCsvAsync("true#0"));
        var plain = new QueryOptions { Delimiter = ';', EscapeFormulas = false };
        Equal("a;=1\n", await Client.QueryCsvAsync("['a', '=1']", plain));
        Equal("é\n", await Client.QueryCsvAsync("declare option output:byte-order-mark 'yes'; 'é'"));
    }

    public static async Task ALateErrorOfACsvQueryIsNotAnOutage()
    {
        string rows = $"(1 to 10100) ! map {{ (if (. lt 10100) then 'note' else 'late'): '{new string('x', 40)}' }}";
        var options = new QueryOptions { MaxResults = 20_000 };
        Equal("SENR0001", (await ThrowsAsync<XQueryException>(() => Client.QueryCsvAsync(rows, options))).ErrorCode);
    }

    public static async Task TextIsDecodedByItsCharset()
    {
        await Client.CreateContainerAsync("charsets");
        await Client.PutBinaryAsync("charsets", "a.txt", new byte[] { 0x80 }, "text/plain; charset=windows-1252");
        Equal("€", (await Client.GetDocumentAsync("charsets", "a.txt")).Content);
        await Client.PutBinaryAsync("charsets", "a.txt", new byte[] { 0x80 }, "text/plain; charset=unheard-of");
        var error = await ThrowsAsync<PhoenixmlDbException>(() => Client.GetDocumentAsync("charsets", "a.txt"));
        Contains("GetBinaryAsync", error.Message);
    }

    public static async Task ANameWithAnUnpairedSurrogateIsRejected()
    {
        await ThrowsAsync<EncoderFallbackException>(() => Client.PutDocumentAsync("c", "a\ud83d.xml", "<a/>"));
        await ThrowsAsync<EncoderFallbackException>(
            () => Client.GetDocumentAsync("c", "a.xml", new ReadOptions { ShardKey = "\ud83d" }));
    }

    public static async Task ResultsArePagedLimitedAndStreamed()
    {
        QueryResult page = await Client.QueryAsync("1 to 9", new QueryOptions { Offset = 2, Limit = 3 });
        Equal("3 4 5", string.Join(' ', page));
        Check(page.Summary.Truncated);
        await ThrowsAsync<XQueryException>(() => Client.QueryAsync("1 to 9", new QueryOptions { MaxResults = 3 }));
        var many = new QueryOptions { MaxResults = 20_000 };
        Equal(20_000, await Client.QueryStreamAsync("1 to 20000", many).CountAsync());
        Equal("1", (await Client.QueryStreamAsync("1 to 20000", many).FirstAsync()).Text);
    }

    public static async Task ATransactionSeesItsWritesAndRollsBackWhenDisposed()
    {
        await Client.CreateContainerAsync("disposed");
        DistributedTransaction txn = await Client.BeginDistributedTransactionAsync();
        await using (txn)
        {
            await txn.PutDocumentAsync("disposed", "a.xml", "<n>1</n>");
            await ThrowsAsync<ContainerNotFoundException>(() => txn.PutDocumentAsync("absent", "a.xml", "<a/>"));
            await txn.ExecuteAsync("replace value of node doc('disposed/a.xml')/n with 2");
            Equal(2, await txn.QuerySingleAsync<int>("doc('disposed/a.xml')/n"));
            Check(await txn.DocumentExistsAsync("disposed", "a.xml"));
        }

        await ThrowsAsync<InvalidOperationException>(() => txn.CommitAsync());
        Check(!await Client.DocumentExistsAsync("disposed", "a.xml"));
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        string open = await http.GetStringAsync($"http://{Client.Nodes[0]}/v1/transactions");
        Check(!open.Contains(txn.Id.Split('@', '.')[0]), open);
    }

    public static async Task TheCallbackRunsAgainAfterAConflictButNotAfterItsOwnError()
    {
        await Client.CreateContainerAsync("callback");
        await Client.PutDocumentAsync("callback", "n.xml", "<n>0</n>");
        int runs = 0;
        int seen = await Client.RunTransactionAsync(async txn =>
        {
            int value = await txn.QuerySingleAsync<int>("doc('callback/n.xml')");
            if (++runs == 1)
            {
                await Client.PutDocumentAsync("callback", "n.xml", "<n>10</n>");
            }

            await txn.PutDocumentAsync("callback", "n.xml", $"<n>{value + 1}</n>");
            return value;
        });
        Equal(10, seen);
        await ThrowsAsync<FormatException>(() => Client.RunTransactionAsync(async txn =>
        {
            runs++;
            await txn.DeleteDocumentAsync("callback", "n.xml");
            throw new FormatException();
        }));
        Equal(3, runs);
        Equal("<n>11</n>", (await Client.GetDocumentAsync("callback", "n.xml")).Content);
    }

    public static async Task OneSeedIsEnoughToDiscoverTheOtherNodes()
    {
        string seed = Client.Nodes[0];
        using var byHost = new PhoenixmlClusterClient($"Host={seed}");
        using var byUrl = new PhoenixmlClusterClient($"http://{seed}");
        await byUrl.QueryAsync("1");
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        while (byHost.Nodes.Count < 3)
        {
            await byHost.QueryAsync("1", null, patience.Token);
        }

        Equal(1, byUrl.Nodes.Count);
    }

    private static Task<QueryResult> EvaluateAsync(string expression, object? value) =>
        Client.QueryAsync($"declare variable $v external; {expression}", new() { Parameters = { ["v"] = value } });

    private static async Task RoundTripAsync<T>(T value, string type)
    {
        QueryItem item = (await EvaluateAsync("$v", value)).Single();
        Equal(type, item.Kind);
        Equal(value, item.As<T>());
    }

    private sealed record Sale(string Customer, decimal Total);
}
