/// <summary>Undeletion, purges and expiry.</summary>
internal static class DeletionTests
{
    private static readonly PhoenixmlClusterClient Client = new(Variable("PHOENIXMLDB_CONNECTION"));

    public static async Task AContainerCanBeUndeletedUntilItIsPurged()
    {
        await Client.CreateContainerAsync("mistake");
        await Client.PutDocumentAsync("mistake", "a.xml", "<a/>");
        await Client.DeleteContainerAsync("mistake");
        DeletedContainer deleted = (await Client.ListDeletedContainersAsync()).Single(it => it.Name == "mistake");
        Check(deleted.Created <= deleted.Deleted && deleted.Deleted < deleted.RetainedUntil);
        await Client.CreateContainerAsync("mistake");
        await ThrowsAsync<ContainerExistsException>(() => Client.UndeleteContainerAsync(deleted));
        await ThrowsAsync<ArgumentNullException>(() => Client.UndeleteContainerAsync(null!));
        var unnamed = await ThrowsAsync<PhoenixmlDbException>(() => Client.UndeleteContainerAsync(deleted, ""));
        Equal("INVALID_ARGUMENT", unnamed.Code);
        await Client.UndeleteContainerAsync(deleted, "undeleted");
        Equal("a.xml", (await Client.ListDocumentsAsync("undeleted").SingleAsync()).Name);

        Check(await Client.DeleteAndPurgeContainerAsync("undeleted"));
        await ThrowsAsync<ContainerNotFoundException>(() => Client.UndeleteContainerAsync(deleted, "undeleted"));
        await ThrowsAsync<ContainerNotFoundException>(() => Client.DeleteAndPurgeContainerAsync("undeleted"));
        Check(!await Client.DeleteAndPurgeContainerAsync("undeleted", ifExists: true));
    }

    public static async Task APurgeErasesTheVersionsOfADocument()
    {
        await Client.CreateContainerAsync("purged");
        await Client.PutDocumentAsync("purged", "a.xml", "<a/>");
        await ThrowsAsync<VersionConflictException>(
            () => Client.DeleteAndPurgeDocumentAsync("purged", "a.xml", new() { IfVersion = 1 }));
        Check(await Client.DeleteAndPurgeDocumentAsync("purged", "a.xml"));
        Check(await Client.ListVersionsAsync("purged", "a.xml").AllAsync(it => it.Kind == ChangeKind.Delete));
        await ThrowsAsync<DocumentNotFoundException>(() => Client.DeleteAndPurgeDocumentAsync("purged", "typo"));
        Check(!await Client.DeleteAndPurgeDocumentAsync("purged", "typo", new() { IfExists = true }));
    }

    public static async Task ADeleteByExpiryIsMarked()
    {
        await Client.CreateContainerAsync("expiring");
        await Client.UpdateContainerAsync("expiring", new() { ExpireAfter = TimeSpan.FromSeconds(1), Confirm = true });
        ChangeFeed feed = await Client.WatchAsync("expiring");
        await Client.PutDocumentAsync("expiring", "a.xml", "<a/>");
        Check(await feed.Take(2).ToListAsync() is [{ Expired: false }, { Kind: ChangeKind.Delete, Expired: true }]);
    }
}
