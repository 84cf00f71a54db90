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
                Overwrite = (bool?)request["createOnly"] != true,
            });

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
            await ExecuteAsync(request, reply);
        }
        catch (Exception error)
        {
            reply["error"] = error is PhoenixmlDbException known
                ? new JsonObject { ["code"] = known.Code, ["message"] = known.Message }
                : new JsonObject { ["code"] = error.GetType().Name, ["message"] = error.ToString() };
        }

        Console.WriteLine(reply.ToJsonString());
    }

    private async Task ExecuteAsync(JsonNode request, JsonObject reply)
    {
        bool isSnapshot = (bool?)request["snapshot"] == true;
        var settings = new TransactionOptions { ShardKey = (string?)request["shardKey"] };
        settings = isSnapshot ? settings with { IsolationLevel = IsolationLevel.Snapshot } : settings;
        switch (Text(request, "op"))
        {
            case "connect":
                Connect(request);
                break;
            case "createContainer":
                await Client.OpenOrCreateContainerAsync(Text(request, "container"));
                break;
            case "put":
                reply["version"] = (await PutAsync(Client, request)).Version.ToString();
                break;
            case "patch":
                reply["version"] = (await PatchAsync(Client, request)).Version.ToString();
                break;
            case "get":
                Document document = await Client.GetDocumentAsync(
                    Text(request, "container"),
                    Text(request, "name"),
                    new ReadOptions { Consistency = ConsistencyOf(request) });
                reply["content"] = document.Content;
                reply["stale"] = document.Staleness is not null;
                reply["version"] = document.Version.ToString();
                break;
            case "delete":
                await Client.DeleteDocumentAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "query":
                QueryResult items = await Client.QueryAsync(Text(request, "query"), new QueryOptions
                {
                    Consistency = ConsistencyOf(request),
                    DefaultContainer = (string?)request["container"],
                    ShardKey = (string?)request["shardKey"],
                });
                reply["items"] = TextsOf(items);
                reply["stale"] = items.Summary.Staleness is not null;
                break;
            case "csv":
                await Client.QueryCsvAsync(Text(request, "query"));
                break;
            case "stream":
                await Client.QueryStreamAsync(Text(request, "query")).ToListAsync();
                break;
            case "exists":
                await Client.DocumentExistsAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "open":
                await Client.OpenDocumentAsync(Text(request, "container"), Text(request, "name"));
                break;
            case "list":
                await Client.ListDocumentsAsync(Text(request, "container")).ToListAsync();
                break;
            case "revert":
                ulong version = ulong.Parse(Text(request, "version"));
                await Client.RevertDocumentAsync(
                    Text(request, "container"), Text(request, "name"), version, IfVersionOf(request));
                break;
            case "expire":
                ContainerInfo info = await Client.UpdateContainerAsync(Text(request, "container"), new()
                {
                    ExpireAfter = TimeSpan.FromMilliseconds((long)request["afterMs"]!),
                    Confirm = (bool?)request["confirm"] == true,
                });
                reply["afterMs"] = info.ExpireAfter?.TotalMilliseconds;
                break;
            case "update":
                reply["items"] = TextsOf(await Client.ExecuteAsync(
                    Text(request, "query"), isSnapshot ? new() { IsolationLevel = IsolationLevel.Snapshot } : null));
                break;
            case "transaction" when Text(request, "form") == "manual":
                await using (DistributedTransaction manual = await Client.BeginDistributedTransactionAsync(settings))
                {
                    await RunStepsAsync(manual, request["steps"]!.AsArray());
                    await manual.CommitAsync();
                }

                break;
            case "transaction" when Text(request, "form") == "other callback":
                await Client.RunTransactionAsync(txn => RunStepsAsync(txn, request["steps"]!.AsArray()), settings);
                break;
            case "transaction":
                await Client.RunTransactionAsync(txn => RunStepsAsync(txn, request["steps"]!.AsArray()), settings);
                break;
            case "deploy":
                DeploymentResult deployment = await Client.DeployAsync(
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
            RequestTimeout = (long?)request["timeoutMs"] is { } ms
                ? TimeSpan.FromMilliseconds(ms)
                : options.RequestTimeout,
            RetryPolicy = (int?)request["maxRetries"] is { } retries
                ? new RetryPolicy { MaxRetries = retries }
                : options.RetryPolicy,
        });
    }
}
