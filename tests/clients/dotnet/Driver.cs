using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;

/// <summary>Runs the operations of the shared tests. tests/clients/README.md describes the protocol.</summary>
internal sealed class Driver
{
    private PhoenixmlClusterClient? _client;

    private PhoenixmlClusterClient Client => _client ?? throw new InvalidOperationException("connect first");

    public async Task RunAsync()
    {
        using var input = new StreamReader(Console.OpenStandardInput());
        while (await input.ReadLineAsync() is { } line)
        {
            _ = Task.Run(() => ReplyAsync(JsonNode.Parse(line)!));
        }
    }

    private static string Text(JsonNode request, string name) => (string)request[name]!;

    private static ReadConsistency ConsistencyOf(JsonNode request) =>
        (bool?)request["strong"] == true ? ReadConsistency.Strong
        : (bool?)request["stale"] == true ? ReadConsistency.Stale
        : ReadConsistency.Default;

    private static ulong? IfVersionOf(JsonNode request) =>
        request["ifVersion"] is { } version ? ulong.Parse((string)version!) : null;

    private static JsonNode? TextsOf(QueryResult items) =>
        JsonSerializer.SerializeToNode(items.Select(item => item.Text));

    private static Task<PatchResult> PatchAsync(DocumentOperations scope, JsonNode request) =>
        scope.PatchDocumentAsync(
            Text(request, "container"),
            Text(request, "name"),
            Text(request, "content"),
            new PatchOptions { IfVersion = IfVersionOf(request) });

    private static Task<DocumentInfo> PutAsync(DocumentOperations scope, JsonNode request) =>
        scope.PutDocumentAsync(
            Text(request, "container"),
            Text(request, "name"),
            Text(request, "content"),
            new PutOptions
            {
                IfVersion = IfVersionOf(request),
                Label = (string?)request["label"],
                Overwrite = (bool?)request["createOnly"] != true,
            });

    private static Task SetLabelAsync(DocumentOperations scope, JsonNode request) =>
        scope.SetLabelAsync(Text(request, "container"), Text(request, "name"), (string?)request["label"]);

    private static JsonArray Stamp(string? label, Author? author) =>
        new(label ?? "", author?.Id ?? "", author?.Name ?? "");

    private static string MessageOf(PhoenixmlDbException error) => error.Message
        + (error.Metadata.TryGetValue("token", out string? reason) ? $" [token: {reason}]" : "")
        + (error.InnerException is { } cause ? $" [cause: {cause.Message}]" : "");

    private static Func<CancellationToken, ValueTask<string>> TokenSource(JsonNode tokens)
    {
        var left = new ConcurrentQueue<string>(tokens.Deserialize<string[]>()!);
        return async _ =>
        {
            await Task.Yield();
            return left.TryDequeue(out string? token) ? token : throw new IOException("no tokens are left");
        };
    }

    private static async Task AddAsync(DistributedTransaction txn, JsonNode step)
    {
        Document counter = await txn.GetDocumentAsync(Text(step, "container"), Text(step, "name"));
        long sum = (long)counter.AsXDocument().Root! + (long)step["amount"]!;
        await txn.PutDocumentAsync(counter.Info.Container, counter.Info.Name, $"<n>{sum}</n>");
    }

    private static async Task RunStepsAsync(DistributedTransaction txn, JsonArray steps)
    {
        foreach (JsonNode step in steps.OfType<JsonNode>())
        {
            await (Text(step, "op") switch
            {
                "put" => PutAsync(txn, step),
                "patch" => PatchAsync(txn, step),
                "setLabel" => SetLabelAsync(txn, step),
                "update" => txn.ExecuteAsync(Text(step, "query")),
                "add" => AddAsync(txn, step),
                string op => throw new ArgumentException($"unknown step {op}"),
            });
        }
    }

    private async Task ReplyAsync(JsonNode request)
    {
        var reply = new JsonObject { ["id"] = (long)request["id"]! };
        try
        {
            if (Text(request, "op") == "connect")
            {
                Connect(request);
            }
            else
            {
                using PhoenixmlClusterClient? view =
                    (string?)request["token"] is { } token ? Client.WithToken(token) : null;
                await ExecuteAsync(view ?? Client, request, reply);
            }
        }
        catch (Exception error)
        {
            reply["error"] = error is PhoenixmlDbException known
                ? new JsonObject { ["code"] = known.Code, ["message"] = MessageOf(known) }
                : new JsonObject { ["code"] = error.GetType().Name, ["message"] = error.ToString() };
        }

        Console.WriteLine(reply.ToJsonString());
    }

    private static async Task ExecuteAsync(PhoenixmlClusterClient client, JsonNode request, JsonObject reply)
    {
        bool isSnapshot = (bool?)request["snapshot"] == true;
        var settings = new TransactionOptions { ShardKey = (string?)request["shardKey"] };
        settings = isSnapshot ? settings with { IsolationLevel = IsolationLevel.Snapshot } : settings;
        switch (Text(request, "op"))
        {
            case "whoami":
                Caller caller = await client.WhoAmIAsync();
                reply["user"] = caller.User;
                reply["name"] = caller.Name ?? "";
                reply["groups"] = JsonSerializer.SerializeToNode(caller.Groups);
                break;
            case "addLabels":
                ContainerInfo labeled = await client.UpdateContainerAsync(
                    Text(request, "container"), new() { AddLabels = request["labels"].Deserialize<string[]>()! });
                reply["labels"] = JsonSerializer.SerializeToNode(labeled.Labels);
                break;
            case "setLabel":
                await SetLabelAsync(client, request);
                break;
            case "putMany":
                await client.PutDocumentsAsync(Text(request, "container"), request["documents"]!.AsArray().Select(it =>
                    new NewDocument(Text(it!, "name"), Text(it!, "content")) { Label = (string?)it!["label"] }));
                break;
            case "info":
                DocumentInfo read =
                    await client.GetDocumentInfoAsync(Text(request, "container"), Text(request, "name"));
                reply["stamp"] = Stamp(read.Label, read.Author);
                break;
            case "history":
                reply["stamps"] = new JsonArray(await client
                    .ListVersionsAsync(Text(request, "container"), Text(request, "name"))
                    .Select(JsonNode? (it) => Stamp(it.Label, it.Author))
                    .ToArrayAsync());
                break;
            case "changes":
                ChangeFeed feed = await client.WatchAsync(
                    Text(request, "container"), new() { SinceTimestamp = ulong.Parse(Text(request, "since")) });
                ChangeEvent change = await feed.FirstAsync();
                reply["stamp"] = Stamp(change.Label, change.Author);
                break;
            case "createContainer":
                await client.OpenOrCreateContainerAsync(Text(request, "container"));
                break;
            case "put":
                reply["version"] = (await PutAsync(client, request)).Version.ToString();
                break;
            case "patch":
                reply["version"] = (await PatchAsync(client, request)).Version.ToString();
                break;
            case "get":
                Document document = await client.GetDocumentAsync(
                    Text(request, "container"),
                    Text(request, "name"),
                    new ReadOptions { Consistency = ConsistencyOf(request) });
                reply["content"] = document.Content;
                reply["stale"] = document.Staleness is not null;
                reply["version"] = document.Version.ToString();
                break;
            case "delete":
                await client.DeleteDocumentAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "query":
                QueryResult items = await client.QueryAsync(Text(request, "query"), new QueryOptions
                {
                    Consistency = ConsistencyOf(request),
                    DefaultContainer = (string?)request["container"],
                    ShardKey = (string?)request["shardKey"],
                });
                reply["items"] = TextsOf(items);
                reply["stale"] = items.Summary.Staleness is not null;
                break;
            case "csv":
                await client.QueryCsvAsync(Text(request, "query"));
                break;
            case "stream":
                await client.QueryStreamAsync(Text(request, "query")).ToListAsync();
                break;
            case "exists":
                await client.DocumentExistsAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "open":
                await client.OpenDocumentAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "list":
                await client.ListDocumentsAsync(Text(request, "container")).ToListAsync();
                break;
            case "revert":
                ulong version = ulong.Parse(Text(request, "version"));
                await client.RevertDocumentAsync(
                    Text(request, "container"), Text(request, "name"), version, IfVersionOf(request));
                break;
            case "expire":
                ContainerInfo info = await client.UpdateContainerAsync(Text(request, "container"), new()
                {
                    ExpireAfter = TimeSpan.FromMilliseconds((long)request["afterMs"]!),
                    Confirm = (bool?)request["confirm"] == true,
                });
                reply["afterMs"] = info.ExpireAfter?.TotalMilliseconds;
                break;
            case "update":
                reply["items"] = TextsOf(await client.ExecuteAsync(
                    Text(request, "query"), isSnapshot ? new() { IsolationLevel = IsolationLevel.Snapshot } : null));
                break;
            case "transaction" when Text(request, "form") == "manual":
                await using (DistributedTransaction manual = await client.BeginDistributedTransactionAsync(settings))
                {
                    await RunStepsAsync(manual, request["steps"]!.AsArray());
                    await manual.CommitAsync();
                }

                break;
            case "transaction" when Text(request, "form") == "other callback":
                await client.RunTransactionAsync(txn => RunStepsAsync(txn, request["steps"]!.AsArray()), settings);
                break;
            case "transaction":
                await client.RunTransactionAsync(txn => RunStepsAsync(txn, request["steps"]!.AsArray()), settings);
                break;
            case "deploy":
                DeploymentResult deployment = await client.DeployAsync(
                    Text(request, "folder"), new DeployOptions { Name = (string?)request["name"] });
                reply["application"] = deployment.Application;
                reply["skipped"] = JsonSerializer.SerializeToNode(deployment.Skipped.Keys);
                break;
            case string op:
                throw new ArgumentException($"unknown operation {op}");
        }
    }

    private void Connect(JsonNode request)
    {
        var options = ClusterClientOptions.Parse((string)(request["connection"] ?? request["url"])!);
        _client?.Dispose();
        _client = new PhoenixmlClusterClient(options with
        {
            Discovery = (bool?)request["discovery"],
            TokenCallback = request["tokens"] is { } tokens ? TokenSource(tokens) : null,
            RequestTimeout = (long?)request["timeoutMs"] is { } ms
                ? TimeSpan.FromMilliseconds(ms)
                : options.RequestTimeout,
            RetryPolicy = (int?)request["maxRetries"] is { } retries
                ? new RetryPolicy { MaxRetries = retries }
                : options.RetryPolicy,
        });
    }
}
