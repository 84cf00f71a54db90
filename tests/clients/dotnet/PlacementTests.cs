/// <summary>Compact and co-located containers, and global and unique indexes.</summary>
internal static class PlacementTests
{
    private const string User = "<user><email>a</email></user>";

    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task APlacementIsDescribed()
    {
        await Client.CreateContainerAsync("small", new() { Compact = true });
        await Client.CreateContainerAsync("beside", new() { ColocateWith = "small" });
        Check(await Client.GetContainerAsync("beside") is
        { Compact: true, PlacementGroup: "small", Colocated: ["small"] });
    }

    public static async Task AnInvalidPlacementIsRejected()
    {
        await Client.CreateContainerAsync("spread");
        Check(await Client.GetContainerAsync("spread") is { Compact: false, PlacementGroup: null, Colocated: [] });
        await ThrowsAsync<ContainerNotFoundException>(() => Create(new() { ColocateWith = "never-created" }));
        await ThrowsAsync<ArgumentException>(() => Create(new() { ColocateWith = "" }));
        var mixed = new ContainerOptions { ColocateWith = "spread", Compact = true };
        Equal("INVALID_ARGUMENT", (await ThrowsAsync<PhoenixmlDbException>(() => Create(mixed))).Code);

        static Task Create(ContainerOptions options) => Client.CreateContainerAsync("misplaced", options);
    }

    public static async Task AUniqueIndexRejectsADuplicate()
    {
        await Client.CreateContainerAsync("unique");
        IndexInfo index = await Client.CreateIndexAsync("unique", "user/email", null, IndexScope.Unique);
        Equal(new("user/email", "user/email unique", "complete"), await Client.WaitForIndexAsync("unique", index));
        await Client.PutDocumentAsync("unique", "a", User);
        await ThrowsAsync<UniqueViolationException>(() => Client.PutDocumentAsync("unique", "b", User));
        var load =
            await ThrowsAsync<DocumentsRejectedException>(() => Client.PutDocumentsAsync("unique", [new("b", User)]));
        Equal("UNIQUE_VIOLATION", load.Result.Rejected.Single().Code);

        await using DistributedTransaction transaction = await Client.BeginDistributedTransactionAsync();
        await transaction.PutDocumentAsync("unique", "b", User);
        await ThrowsAsync<UniqueViolationException>(() => transaction.CommitAsync());
        await transaction.RollbackAsync();
        Equal(1, (await Client.GetContainerAsync("unique")).Documents);
    }

    public static async Task AWaitEndsWhenExistingDocumentsFailTheBuild()
    {
        await Client.CreateContainerAsync("duplicates");
        await Client.PutDocumentsAsync("duplicates", [new("a", User), new("b", User)]);
        IndexInfo unique = await Client.CreateIndexAsync("duplicates", "emails", "email", IndexScope.Unique);
        var error = await ThrowsAsync<UniqueViolationException>(() => Client.WaitForIndexAsync("duplicates", unique));
        Contains("could not be built: the index rejects", error.Message);
        IndexInfo global = await Client.CreateIndexAsync("duplicates", "numbers", "email as number", IndexScope.Global);
        await ThrowsAsync<SchemaViolationException>(() => Client.WaitForIndexAsync("duplicates", global));
        Check((await Client.ListIndexesAsync("duplicates"))[0] is { State: "failed", Failure: not null });
        await Client.PutDocumentsAsync("duplicates", [new("c", "<n xmlns=\"urn:it's\">one</n>")]);
        IndexInfo odd = await Client.CreateIndexAsync("duplicates", "Q{urn:it's}n as number", null, IndexScope.Global);
        var unfit = await ThrowsAsync<SchemaViolationException>(() => Client.WaitForIndexAsync("duplicates", odd));
        Contains(@" 'Q{urn:it'\''s}n'", unfit.Message);
    }

    public static async Task AnIncompleteDefinitionDoesNotBecomeALocalIndex()
    {
        foreach (string definition in new[] { "", "email, ", "t:" })
        {
            await ThrowsAsync<ArgumentException>(
                () => Client.CreateIndexAsync("c", "i", definition, IndexScope.Unique));
        }

        await ThrowsAsync<ArgumentOutOfRangeException>(() => Client.CreateIndexAsync("c", "i", "a", (IndexScope)7));
        // This form must not become ambiguous.
        await ThrowsAsync<ContainerNotFoundException>(() => Client.CreateIndexAsync("absent", "i", "a", default));
    }
}
