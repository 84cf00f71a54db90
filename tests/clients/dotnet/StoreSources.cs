using System.Xml;
using System.Xml.Linq;

/// <summary>Stores files from every kind of source, as KIND/FILE. test_dotnet.py compares the results.</summary>
internal static class StoreSources
{
    private static readonly XmlReaderSettings Reading =
        new() { DtdProcessing = DtdProcessing.Parse, XmlResolver = null };

    public static async Task RunAsync(string container, string[] files)
    {
        await using var client = new PhoenixmlClusterClient(Variable("PHOENIXMLDB_CONNECTION"));
        await client.CreateContainerAsync(container);
        foreach (string file in files)
        {
            string Name(string kind) => $"{kind}/{Path.GetFileName(file)}";
            Task<string> SerializeAsync(XContainer value) => client.QuerySingleAsync<string>(
                "declare variable $v external; serialize($v)",
                new QueryOptions { Parameters = { ["v"] = value } });

            await using FileStream stream = File.OpenRead(file);
            await client.PutDocumentAsync(container, Name("stream"), stream);
            Document read = await client.GetDocumentAsync(container, Name("stream"));
            using var reader = XmlReader.Create(file, Reading);
            XDocument document = XDocument.Load(reader, LoadOptions.PreserveWhitespace);
            XElement child = document.Root!.Elements().First();
            await Task.WhenAll(
                client.PutDocumentAsync(container, Name("string"), read.Content),
                client.PutDocumentAsync(container, Name("read"), read.AsXDocument()),
                client.PutDocumentAsync(container, Name("document"), document),
                client.PutDocumentAsync(container, Name("root"), document.Root),
                client.PutDocumentAsync(container, Name("child"), child),
                client.PutDocumentAsync(container, Name("variable"), await SerializeAsync(document)),
                client.PutDocumentAsync(container, Name("variable-child"), await SerializeAsync(child)));
        }
    }
}
