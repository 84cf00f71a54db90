using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace PhoenixmlDb.Cluster;

internal static class Tls
{
    /// <summary>Reads the files that the options name, so that an unusable one is reported at once.</summary>
    public static SslClientAuthenticationOptions Configure(ClusterClientOptions options)
    {
        var tls = new SslClientAuthenticationOptions();
        if (options.TlsSkipVerify)
        {
#pragma warning disable CA5359 // This is the documented purpose of the option.
            tls.RemoteCertificateValidationCallback = (_, _, _, _) => true;
#pragma warning restore CA5359
        }
        else if (options.TlsCa is { } ca)
        {
            tls.CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                // The cluster's CA publishes no revocation lists.
                RevocationMode = X509RevocationMode.NoCheck,
            };
            tls.CertificateChainPolicy.CustomTrustStore.AddRange(Read("TlsCa", ca, Certificates));
        }

        if (options is { TlsCertificate: { } certificate, TlsKey: { } key })
        {
            X509Certificate2Collection chain = Read("TlsCertificate", certificate, Certificates);
            X509Certificate2 own = Read("TlsKey", key, pem => WithKey(chain[0], pem));
            tls.ClientCertificateContext = SslStreamCertificateContext.Create(own, chain, offline: true);
        }

        return tls;
    }

    private static X509Certificate2Collection Certificates(string pem)
    {
        var certificates = new X509Certificate2Collection();
        certificates.ImportFromPem(pem);
        return certificates.Count > 0 ? certificates : throw new CryptographicException("it has no PEM certificate");
    }

    // Windows cannot use a key that exists only in memory for TLS, but accepts one imported from PKCS #12.
    private static X509Certificate2 WithKey(X509Certificate2 certificate, string keyPem)
    {
        using var ephemeral = X509Certificate2.CreateFromPem(certificate.ExportCertificatePem(), keyPem);
        return X509CertificateLoader.LoadPkcs12(ephemeral.Export(X509ContentType.Pkcs12), null);
    }

    private static T Read<T>(string option, string path, Func<string, T> parse)
    {
        try
        {
            return parse(File.ReadAllText(path));
        }
        catch (Exception error)
            when (error is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            throw new ArgumentException($"{option}: cannot use the file \"{path}\": {error.Message}", error);
        }
    }
}
