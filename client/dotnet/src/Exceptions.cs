using System.Globalization;

namespace PhoenixmlDb.Cluster;

/// <summary>A request failed. Codes without a more specific exception use this class itself.</summary>
public class PhoenixmlDbException : Exception
{
    internal PhoenixmlDbException(Problem problem, Exception? cause = null)
        : base(problem.Help is null ? problem.Detail : $"{problem.Detail}; {problem.Help}", cause)
    {
        Problem = problem;
    }

    /// <summary>The stable error code, such as <c>DOCUMENT_NOT_FOUND</c>.</summary>
    public string Code => Problem.Code;

    /// <summary>The suggested next step, which is also part of the message.</summary>
    public string? Help => Problem.Help;

    /// <summary>Details for programs, such as <c>line</c> or <c>shard</c>.</summary>
    public IReadOnlyDictionary<string, string> Metadata => Problem.Metadata;

    internal Problem Problem { get; }

    internal static PhoenixmlDbException From(Problem problem, Exception? cause = null) => problem.Code switch
    {
        "CONTAINER_NOT_FOUND" => new ContainerNotFoundException(problem),
        "CONTAINER_EXISTS" => new ContainerExistsException(problem),
        "DOCUMENT_NOT_FOUND" => new DocumentNotFoundException(problem),
        "DOCUMENT_EXISTS" => new DocumentExistsException(problem),
        "VERSION_CONFLICT" => new VersionConflictException(problem),
        "MALFORMED_DOCUMENT" => new MalformedDocumentException(problem),
        "SCHEMA_VIOLATION" => new SchemaViolationException(problem),
        "UNIQUE_VIOLATION" => new UniqueViolationException(problem),
        "QUERY_STATIC" or "QUERY_DYNAMIC" or "QUERY_LIMIT" or "QUERY_KILLED" or "TOO_MANY_RESULTS" =>
            new XQueryException(problem),
        "TXN_CONFLICT" => new TransactionConflictException(problem),
        "TXN_ABORTED" or "TXN_TIMEOUT" or "TXN_NOT_FOUND" => new TransactionException(problem, cause),
        "UNAUTHENTICATED" or "PERMISSION_DENIED" or "TLS_REQUIRED" => new AccessDeniedException(problem, cause),
        "DEADLINE_EXCEEDED" => new DeadlineExceededException(problem, cause),
        "OUTCOME_UNKNOWN" => new OutcomeUnknownException(problem, cause),
        _ when problem.IsRetryable => new ClusterUnavailableException(problem, cause),
        _ => new PhoenixmlDbException(problem, cause),
    };

    private protected int? Number(string key) =>
        int.TryParse(Metadata.GetValueOrDefault(key), CultureInfo.InvariantCulture, out int number) ? number : null;
}

/// <summary>The container does not exist, or the caller has no permission on it.</summary>
public sealed class ContainerNotFoundException : PhoenixmlDbException
{
    internal ContainerNotFoundException(Problem problem) : base(problem) { }
}

/// <summary>A container of this name already exists.</summary>
public sealed class ContainerExistsException : PhoenixmlDbException
{
    internal ContainerExistsException(Problem problem) : base(problem) { }
}

/// <summary>The document does not exist.</summary>
public sealed class DocumentNotFoundException : PhoenixmlDbException
{
    internal DocumentNotFoundException(Problem problem) : base(problem) { }
}

/// <summary>The document exists, and <see cref="PutOptions.Overwrite"/> was false.</summary>
public sealed class DocumentExistsException : PhoenixmlDbException
{
    internal DocumentExistsException(Problem problem) : base(problem) { }
}

/// <summary>The document does not have the expected version.</summary>
public sealed class VersionConflictException : PhoenixmlDbException
{
    internal VersionConflictException(Problem problem) : base(problem) { }
}

/// <summary>The document is not well-formed XML or JSON.</summary>
public sealed class MalformedDocumentException : PhoenixmlDbException
{
    internal MalformedDocumentException(Problem problem) : base(problem) { }

    /// <summary>The line of the error, counted from 1, if it is known.</summary>
    public int? Line => Number("line");

    /// <summary>The column of the error, counted from 1, if it is known.</summary>
    public int? Column => Number("column");
}

/// <summary>The document does not satisfy a schema of its container.</summary>
public sealed class SchemaViolationException : PhoenixmlDbException
{
    internal SchemaViolationException(Problem problem) : base(problem) { }

    /// <summary>Up to 20 places.</summary>
    public IReadOnlyList<SchemaViolation> Violations => Problem.Violations;
}

/// <summary>Another document has the same value in a unique index. Nothing was stored.</summary>
public sealed class UniqueViolationException : PhoenixmlDbException
{
    internal UniqueViolationException(Problem problem) : base(problem) { }
}

/// <summary>A bulk load has run to its end, but has not stored every document.</summary>
public sealed class DocumentsRejectedException : PhoenixmlDbException
{
    internal const string ErrorCode = "DOCUMENTS_REJECTED";

    internal DocumentsRejectedException(BulkLoadResult result)
        : base(new Problem(
            ErrorCode,
            $"rejected {result.Rejected.Count} of {result.Rejected.Count + result.Stored} documents; "
                + $"the first is {result.Rejected[0].Name}: {result.Rejected[0].Message}",
            "correct the documents in Result.Rejected, and load them again; the others are stored"))
    {
        Result = result;
    }

    /// <summary>The number of stored documents, and the rejected ones.</summary>
    public BulkLoadResult Result { get; }
}

/// <summary>A query is invalid, failed at run time, exceeded a limit or was killed.</summary>
public sealed class XQueryException : PhoenixmlDbException
{
    internal XQueryException(Problem problem)
        : base(problem.Metadata.GetValueOrDefault("needs") == "update"
            ? problem with { Detail = "this query updates documents", Help = "run it with ExecuteAsync" }
            : problem)
    {
    }

    /// <summary>The description of the error, with its W3C code and position if they are known.</summary>
    public override string Message =>
        (ErrorCode is null ? "" : $"{ErrorCode}: ")
        + base.Message
        + (Line is null ? "" : $" (line {Line}, column {Column})");

    /// <summary>In a deployment, the file with the error, relative to the folder.</summary>
    public string? File => Metadata.GetValueOrDefault("file");

    /// <summary>The W3C error code, such as <c>XPST0003</c>, if there is one.</summary>
    public string? ErrorCode => Metadata.GetValueOrDefault("xquery_code");

    /// <summary>The line of the error, counted from 1, if it is known.</summary>
    public int? Line => Number("line");

    /// <summary>The column of the error, counted from 1, if it is known.</summary>
    public int? Column => Number("column");
}

/// <summary>The transaction was rolled back, timed out or is unknown. Run it again from the beginning.</summary>
public class TransactionException : PhoenixmlDbException
{
    internal TransactionException(Problem problem, Exception? cause = null) : base(problem, cause) { }
}

/// <summary>A concurrent transaction or write committed first. Nothing was changed.</summary>
public sealed class TransactionConflictException : TransactionException
{
    internal TransactionConflictException(Problem problem) : base(problem) { }
}

/// <summary>
/// The credentials are missing or invalid, lack a permission, or require TLS; or the token callback has failed. For a
/// rejected token, <c>Metadata["token"]</c> is the reason, such as <c>expired</c>.
/// </summary>
public sealed class AccessDeniedException : PhoenixmlDbException
{
    internal AccessDeniedException(Problem problem, Exception? cause) : base(problem, cause) { }
}

/// <summary>No node could serve the request. Nothing was changed, and the call may succeed later.</summary>
public sealed class ClusterUnavailableException : PhoenixmlDbException
{
    internal ClusterUnavailableException(Problem problem, Exception? cause) : base(problem, cause) { }
}

/// <summary>The call timed out. Nothing was changed.</summary>
public sealed class DeadlineExceededException : PhoenixmlDbException
{
    internal DeadlineExceededException(Problem problem, Exception? cause) : base(problem, cause) { }
}

/// <summary>A write or commit may or may not have been applied. Read the data before writing it again.</summary>
public sealed class OutcomeUnknownException : PhoenixmlDbException
{
    internal OutcomeUnknownException(Problem problem, Exception? cause) : base(problem, cause) { }
}
