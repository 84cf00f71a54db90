using System.Collections.ObjectModel;
using System.Net;

namespace PhoenixmlDb.Cluster;

public sealed partial class PhoenixmlClusterClient
{
    /// <summary>
    /// Makes the cluster match the folder of an application, and uploads only the files that it lacks. The code and the
    /// static files change atomically. After any error, it is safe to deploy again. Symbolic links are followed only to
    /// files within the folder.
    /// </summary>
    /// <exception cref="XQueryException">The code does not compile.</exception>
    /// <exception cref="ArgumentException">The folder holds no application, or exceeds a limit.</exception>
    /// <exception cref="IOException">The folder cannot be read.</exception>
    public async Task<DeploymentResult> DeployAsync(
        string folder, DeployOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(folder);
        ApplicationFolder application = await Task
            .Run(() => new ApplicationFolder(folder, options?.Name, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        Request request = ChangeApplication(HttpMethod.Put, application.Name, options is { DryRun: true });
        var uploads = new Uploads(application.Files);
        while (true)
        {
            Body body = await Task.Run(() => application.ToBody(uploads.Round), cancellationToken)
                .ConfigureAwait(false);
            (DeploymentResult result, IReadOnlyList<string> missing) = await SendJsonAsync(
                request with { Body = body, Timeout = uploads.Round.Count > 0 ? Limits.TimeoutMax : null },
                json => (DeploymentResult.From(json, application.Skipped), json.Texts("missingFiles")),
                cancellationToken).ConfigureAwait(false);
            if (missing.Count == 0)
            {
                return result;
            }

            uploads.Advance(missing);
        }
    }

    /// <summary>Removes the code and the static files of an application. Its containers are kept.</summary>
    /// <exception cref="DocumentNotFoundException">The application does not exist.</exception>
    public Task<DeploymentResult> UndeployAsync(
        string name, bool dryRun = false, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            ChangeApplication(HttpMethod.Delete, name, dryRun),
            json => DeploymentResult.From(json, ReadOnlyDictionary<string, string>.Empty),
            cancellationToken);

    /// <summary>Lists the deployed applications.</summary>
    public Task<IReadOnlyList<DeployedApplication>> ListApplicationsAsync(
        CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, "/v1/applications"),
            json => json.List("applications", DeployedApplication.From),
            cancellationToken);

    /// <summary>Lists the stored endpoints and the resource functions of stored modules, in name order.</summary>
    public Task<IReadOnlyList<EndpointInfo>> ListEndpointsAsync(CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            new Request(HttpMethod.Get, "/v1/endpoints"),
            json => json.List("endpoints", EndpointInfo.From),
            cancellationToken);

    /// <summary>Reads the source of an endpoint, or the module of a resource function.</summary>
    /// <exception cref="DocumentNotFoundException">The endpoint does not exist.</exception>
    public Task<string> GetEndpointAsync(string name, CancellationToken cancellationToken = default) =>
        GetSourceAsync(EndpointPath(name), cancellationToken);

    /// <summary>Stores a query as an endpoint.</summary>
    /// <exception cref="XQueryException">The query does not compile.</exception>
    public Task<EndpointInfo> PutEndpointAsync(
        string name, string source, CancellationToken cancellationToken = default) =>
        SendJsonAsync(PutSource(EndpointPath(name), source), EndpointInfo.From, cancellationToken);

    /// <summary>Deletes an endpoint, and returns whether it existed.</summary>
    /// <exception cref="DocumentNotFoundException">It does not exist, and <c>ifExists</c> is false.</exception>
    public Task<bool> DeleteEndpointAsync(
        string name, bool ifExists = false, CancellationToken cancellationToken = default) =>
        DeleteAsync(Write(HttpMethod.Delete, EndpointPath(name)), ifExists, cancellationToken);

    /// <summary>Lists the stored library modules, sorted by namespace.</summary>
    public async Task<IReadOnlyList<ModuleInfo>> ListModulesAsync(CancellationToken cancellationToken = default)
    {
        var modules = new List<ModuleInfo>();
        string? pageToken = null;
        do
        {
            (IReadOnlyList<ModuleInfo> page, pageToken) = await SendJsonAsync(
                new Request(HttpMethod.Get, "/v1/modules").With("pageToken", pageToken),
                json => (json.List("modules", ModuleInfo.From), json.NonEmptyText("nextPageToken")),
                cancellationToken).ConfigureAwait(false);
            modules.AddRange(page);
        }
        while (pageToken is not null);

        return [.. modules.OrderBy(module => module.Namespace, StringComparer.Ordinal)];
    }

    /// <summary>Reads the source of a library module.</summary>
    /// <exception cref="DocumentNotFoundException">The module does not exist.</exception>
    public Task<string> GetModuleAsync(string namespaceUri, CancellationToken cancellationToken = default) =>
        GetSourceAsync(ModulePath(namespaceUri), cancellationToken);

    /// <summary>Stores a library module, even if that breaks endpoints. Store those that it imports first.</summary>
    /// <exception cref="XQueryException">The module does not compile.</exception>
    public Task<ModuleChange> PutModuleAsync(
        string namespaceUri, string source, CancellationToken cancellationToken = default) =>
        SendAsync(
            PutSource(ModulePath(namespaceUri), source),
            (response, token) => response.ReadJsonAsync(
                json => ModuleChange.From(json, response.Status != HttpStatusCode.Created), token),
            cancellationToken);

    /// <summary>Deletes a library module, even if that breaks endpoints.</summary>
    /// <exception cref="DocumentNotFoundException">It does not exist, and <c>ifExists</c> is false.</exception>
    public Task<ModuleChange> DeleteModuleAsync(
        string namespaceUri, bool ifExists = false, CancellationToken cancellationToken = default) =>
        SendJsonAsync(
            Write(HttpMethod.Delete, ModulePath(namespaceUri)).With("ifExists", ifExists ? "true" : null),
            json => ModuleChange.From(json, json.GetProperty("deleted").GetBoolean()),
            cancellationToken);

    private static string EndpointPath(string name) => $"/v1/endpoints/{Request.Segment(name)}";

    private static string ModulePath(string namespaceUri) => $"/v1/modules/{Request.Segment(namespaceUri)}";

    private Request ChangeApplication(HttpMethod method, string name, bool dryRun)
    {
        string path = $"/v1/applications/{Request.Segment(name)}";
        return dryRun ? new Request(method, path).With("dryRun", "true") : Write(method, path);
    }

    private Task<string> GetSourceAsync(string path, CancellationToken cancellationToken) => SendAsync(
        new Request(HttpMethod.Get, path), (response, token) => response.ReadTextAsync(token), cancellationToken);

    private Request PutSource(string path, string source)
    {
        ArgumentNullException.ThrowIfNull(source);
        var body = new BytesBody(Json.StrictUtf8.GetBytes(source), "application/xquery; charset=utf-8");
        return Write(HttpMethod.Put, path) with { Body = body };
    }
}
