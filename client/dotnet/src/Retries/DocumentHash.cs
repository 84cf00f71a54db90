using System.Buffers.Binary;
using System.Text;

namespace PhoenixmlDb.Cluster;

/// <summary>
/// The hash that assigns a document to its shard: XXH3-64 with seed 0, for inputs of up to 240 bytes.
/// System.IO.Hashing would be the client's only dependency.
/// </summary>
internal static class DocumentHash
{
    /// <summary>Longer inputs need another algorithm, which would save a hop only for unusually long names.</summary>
    private const int InputBytesMax = 240;

    /// <summary>The bits of a compact container's hashes that depend on the document.</summary>
    private const ulong CompactKeyMask = (1UL << 40) - 1;

    private const ulong Prime1 = 0x9E3779B185EBCA87;
    private const ulong Prime2 = 0xC2B2AE3D27D4EB4F;
    private const ulong Prime3 = 0x165667B19E3779F9;
    private const ulong PrimeMx1 = 0x165667919E3779F9;
    private const ulong PrimeMx2 = 0x9FB21C651E98DF25;

    /// <summary>The part of the specification's default secret that short inputs use.</summary>
    private static readonly byte[] Secret = Convert.FromHexString(
        "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
        + "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
        + "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
        + "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364"
        + "eac5ac8334d3ebc3");

    /// <summary>Returns null if the names are too long.</summary>
    public static ulong? Of(string container, string name)
    {
        byte[] data = Encoding.UTF8.GetBytes($"{container}\0{name}");
        return data.Length switch
        {
            <= 3 => Hash1To3(data),
            <= 8 => Hash4To8(data),
            <= 16 => Hash9To16(data),
            <= 128 => Hash17To128(data),
            <= InputBytesMax => Hash129To240(data),
            _ => null,
        };
    }

    /// <summary>Like <see cref="Of"/>, for a compact container, whose hashes are adjacent.</summary>
    public static ulong? OfCompact(string container, string name) =>
        (Of(container, "") & ~CompactKeyMask) | (Of(container, name) & CompactKeyMask);

    private static ulong Hash1To3(byte[] data)
    {
        uint combined = (uint)(data[^1] | (data.Length << 8) | (data[0] << 16) | (data[data.Length / 2] << 24));
        ulong value = Read32(Secret, 0) ^ Read32(Secret, 4) ^ combined;
        value = (value ^ (value >> 33)) * Prime2;
        value = (value ^ (value >> 29)) * Prime3;
        return value ^ (value >> 32);
    }

    private static ulong Hash4To8(byte[] data)
    {
        ulong value = Read(Secret, 8) ^ Read(Secret, 16) ^ ((Read32(data, 0) << 32) | Read32(data, data.Length - 4));
        value = (value ^ ulong.RotateLeft(value, 49) ^ ulong.RotateLeft(value, 24)) * PrimeMx2;
        value = (value ^ ((value >> 35) + (ulong)data.Length)) * PrimeMx2;
        return value ^ (value >> 28);
    }

    private static ulong Hash9To16(byte[] data)
    {
        ulong low = Read(Secret, 24) ^ Read(Secret, 32) ^ Read(data, 0);
        ulong high = Read(Secret, 40) ^ Read(Secret, 48) ^ Read(data, data.Length - 8);
        return Avalanche((ulong)data.Length + BinaryPrimitives.ReverseEndianness(low) + high + Fold(low, high));
    }

    private static ulong Hash17To128(byte[] data)
    {
        ulong total = (ulong)data.Length * Prime1;
        for (int offset = 0; 2 * offset < data.Length; offset += 16)
        {
            total += Mix(data, offset, 2 * offset) + Mix(data, data.Length - offset - 16, (2 * offset) + 16);
        }

        return Avalanche(total);
    }

    private static ulong Hash129To240(byte[] data)
    {
        ulong total = (ulong)data.Length * Prime1;
        for (int offset = 0; offset < 128; offset += 16)
        {
            total += Mix(data, offset, offset);
        }

        total = Avalanche(total);
        for (int offset = 128; offset + 16 <= data.Length; offset += 16)
        {
            total += Mix(data, offset, offset - 125);
        }

        return Avalanche(total + Mix(data, data.Length - 16, 119));
    }

    private static ulong Read(byte[] data, int offset) => BinaryPrimitives.ReadUInt64LittleEndian(data.AsSpan(offset));

    private static ulong Read32(byte[] data, int offset) =>
        BinaryPrimitives.ReadUInt32LittleEndian(data.AsSpan(offset));

    private static ulong Mix(byte[] data, int offset, int secretOffset) =>
        Fold(Read(data, offset) ^ Read(Secret, secretOffset), Read(data, offset + 8) ^ Read(Secret, secretOffset + 8));

    private static ulong Fold(ulong first, ulong second) => Math.BigMul(first, second, out ulong low) ^ low;

    private static ulong Avalanche(ulong value)
    {
        value = (value ^ (value >> 37)) * PrimeMx1;
        return value ^ (value >> 32);
    }
}
