/// <summary>Applications, endpoints and modules. The shared tests cover how a folder is read and uploaded.</summary>
internal static class ApplicationTests
{
    private const string Shop = """
        module namespace shop = 'urn:csharp-shop';
        declare %rest:GET %rest:path('/orders/{$id}') function shop:order($id as xs:string) { <é id='{$id}'/> };
        """;

    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task AnApplicationIsDeployedServedAndRemoved()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory();
        try
        {
            File.WriteAllText(Path.Join(folder.FullName, "shop.xqm"), Shop);
            File.WriteAllText(Path.Join(folder.CreateSubdirectory("static").FullName, "é %1.css"), "p {}");
            File.WriteAllText(Path.Join(folder.FullName, "application.json"), """{"path": "/csharp"}""");
            var named = new DeployOptions { Name = "csharp" };
            DeploymentResult planned = await Client.DeployAsync(folder.FullName, named with { DryRun = true });
            Equal(Shop, planned.Changes.Single(change => change.Kind == "module").After);
            Check((await Client.ListApplicationsAsync()).All(it => it.Name != "csharp"));

            EndpointInfo endpoint = (await Client.DeployAsync(folder.FullName, named)).Endpoints.Single();
            Equal("/app/csharp/orders/{$id}", endpoint.Template);
            Check(endpoint is { Application: "csharp", Error: null, Parameters: [{ Name: "id", Source: "path" }] });
            using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
            Equal("p {}", await http.GetStringAsync($"http://{Client.Nodes[0]}/app/csharp/static/é%20%251.css"));
            DeployedApplication listed = (await Client.ListApplicationsAsync()).Single(it => it.Name == "csharp");
            Check(listed is { Modules: ["urn:csharp-shop"], Endpoints: 1, StaticFiles: 1 });
            Check(await Client.DeployAsync(folder.FullName, named) is { Changes: [] });

            File.WriteAllText(Path.Join(folder.FullName, "sum.xq"), "1 +\n $nothing");
            var error = await ThrowsAsync<XQueryException>(() => Client.DeployAsync(folder.FullName, named));
            Check(error is { File: "sum.xq", Line: 2, Column: 2 });
            Contains("sum.xq", error.Message);
        }
        finally
        {
            folder.Delete(recursive: true);
        }

        Check(await Client.UndeployAsync("csharp", dryRun: true) is { Changes: [_, ..] });
        Check((await Client.UndeployAsync("csharp")).Changes.DistinctBy(it => it.Action).Single().Action == "remove");
        await ThrowsAsync<DocumentNotFoundException>(() => Client.UndeployAsync("csharp"));
        await ThrowsAsync<ArgumentException>(() => Client.UndeployAsync(".."));
    }

    public static async Task EndpointsAndModulesAreManagedOneByOne()
    {
        const string Uri = "http://example.com/c#/?a=%20é";
        const string Module = $"module namespace m = '{Uri}'; declare function m:f() {{ 'é' }};";
        const string Query = $"import module namespace m = '{Uri}'; m:f()";
        Check(await Client.PutModuleAsync(Uri, Module) is { Existed: false });
        Check(await Client.PutModuleAsync(Uri, Module) is { Existed: true });
        Equal(Module, await Client.GetModuleAsync(Uri));
        Check((await Client.ListModulesAsync()).Any(module => module.Namespace == Uri));

        await ThrowsAsync<XQueryException>(() => Client.PutEndpointAsync("single", "1 +"));
        Equal("/app/single", (await Client.PutEndpointAsync("single", Query)).Path);
        Equal(Query, await Client.GetEndpointAsync("single"));
        Check(await Client.DeleteModuleAsync(Uri) is { Existed: true, BrokenEndpoints: [{ Name: "single" }] });
        Check((await Client.ListEndpointsAsync()).Single(it => it.Name == "single").Error is not null);
        Check(await Client.DeleteEndpointAsync("single"));
        Check(!await Client.DeleteEndpointAsync("single", ifExists: true));
        Check(await Client.DeleteModuleAsync(Uri, ifExists: true) is { Existed: false });
        await ThrowsAsync<DocumentNotFoundException>(() => Client.GetModuleAsync(Uri));
        await ThrowsAsync<DocumentNotFoundException>(() => Client.DeleteEndpointAsync("single"));
    }
}
