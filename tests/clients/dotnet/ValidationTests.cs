using System.Text.Json.Nodes;

/// <summary>The schemas and default namespaces of containers.</summary>
internal static class ValidationTests
{
    private const string Schema =
        "<schema xmlns='http://www.w3.org/2001/XMLSchema'><element name='n' type='int'/></schema>";

    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task APatchTakesAJsonObjectAndReportsWarnings()
    {
        await Client.CreateContainerAsync("json-schemas");
        await Client.PutDocumentAsync("json-schemas", "n.json", """{"required":["n"]}""");
        await Client.CreateContainerAsync(
            "patched", new() { JsonSchema = "json-schemas/n.json", ValidationMode = ValidationMode.Warn });
        await Client.PutDocumentAsync("patched", "a.json", """{"n":1}""");
        Check(await Client.PatchDocumentAsync("patched", "a.json", new JsonObject { ["m"] = 2 }) is { Warnings: [] });
        PatchResult patched = await Client.PatchDocumentAsync("patched", "a.json", new JsonObject { ["n"] = null });
        Document document = await Client.GetDocumentAsync("patched", "a.json");
        Equal(("""{"m":2}""", patched.Version, 1), (document.Content, document.Version, patched.Warnings.Count));
    }

    public static async Task ViolationsAndWarningsReachTheWriter()
    {
        await Client.CreateContainerAsync("xsd");
        await Client.PutDocumentAsync("xsd", "n.xsd", Schema);
        var namespaces = new Dictionary<string, string> { ["t"] = "urn:t" };
        await Client.CreateContainerAsync("ints", new() { XmlSchema = "xsd/n.xsd", DefaultNamespaces = namespaces });
        var error = await ThrowsAsync<SchemaViolationException>(() => Client.PutDocumentAsync("ints", "a", "<n/>"));
        Check(error.Violations is [{ Path: "/n", Line: 1 }]);
        var load =
            await ThrowsAsync<DocumentsRejectedException>(() => Client.PutDocumentsAsync("ints", [new("a", "<n/>")]));
        Check(load.Result.Rejected is [{ Violations: [_] }]);

        ContainerInfo info = await Client.UpdateContainerAsync("ints", new() { ValidationMode = ValidationMode.Warn });
        Check(info.Rules is { ValidationMode: ValidationMode.Warn, DefaultNamespaces.Count: 1 });
        Check(await Client.PutDocumentAsync("ints", "a", "<n/>") is { Warnings: [{ Document: "ints/a" }] });
        Check(await Client.ValidateContainerAsync("ints").ToListAsync() is [{ Name: "a" }]);
        Check(await Client.UpdateContainerAsync("ints", new() { XmlSchema = "" }) is { Rules.ValidationMode: null });
    }
}
