/// <summary>Behaves like a pipe, and optionally fails where it would end.</summary>
internal sealed class UnseekableStream(byte[] bytes, Exception? failure = null) : MemoryStream(bytes)
{
    public override bool CanSeek => false;

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int count = await base.ReadAsync(buffer, cancellationToken);
        return count == 0 && failure is not null ? throw failure : count;
    }
}
