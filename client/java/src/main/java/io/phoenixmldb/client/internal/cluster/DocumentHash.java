package io.phoenixmldb.client.internal.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.HexFormat;
import java.util.OptionalLong;

/**
 * The hash that assigns a document to its shard: XXH3-64 with seed 0, for inputs of up to 240 bytes. It is written by
 * hand because Debian, which supplies the libraries of the build, lacks hash4j.
 */
final class DocumentHash {
    /** Longer inputs need another algorithm, which would save a hop only for unusually long names. */
    private static final int INPUT_BYTES_MAX = 240;

    private static final long PRIME_1 = 0x9E3779B185EBCA87L;
    private static final long PRIME_2 = 0xC2B2AE3D27D4EB4FL;
    private static final long PRIME_3 = 0x165667B19E3779F9L;
    private static final long PRIME_MX1 = 0x165667919E3779F9L;
    private static final long PRIME_MX2 = 0x9FB21C651E98DF25L;

    /** The part of the specification's default secret that short inputs use. */
    private static final ByteBuffer SECRET = littleEndian(HexFormat.of().parseHex(
            "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
                    + "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
                    + "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
                    + "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364"
                    + "eac5ac8334d3ebc3"));

    /** The bits of a compact container's hashes that depend on the document. */
    private static final long COMPACT_KEY_MASK = (1L << 40) - 1;

    private DocumentHash() {}

    /** Like {@link #of}, for a compact container, whose hashes are adjacent. */
    static OptionalLong ofCompact(String container, String name) {
        OptionalLong hash = of(container, name);
        if (hash.isEmpty()) {
            return hash;
        }
        long prefix = of(container, "").orElseThrow() & ~COMPACT_KEY_MASK;
        return OptionalLong.of(prefix | (hash.getAsLong() & COMPACT_KEY_MASK));
    }

    /** Returns nothing if the names are too long. */
    static OptionalLong of(String container, String name) {
        byte[] bytes = (container + '\0' + name).getBytes(UTF_8);
        return bytes.length > INPUT_BYTES_MAX
                ? OptionalLong.empty()
                : OptionalLong.of(hash(littleEndian(bytes), bytes.length));
    }

    private static long hash(ByteBuffer data, int length) {
        if (length <= 3) {
            return hash1To3(data, length);
        } else if (length <= 8) {
            return hash4To8(data, length);
        } else if (length <= 16) {
            long low = SECRET.getLong(24) ^ SECRET.getLong(32) ^ data.getLong(0);
            long high = SECRET.getLong(40) ^ SECRET.getLong(48) ^ data.getLong(length - 8);
            return avalanche(length + Long.reverseBytes(low) + high + fold(low, high));
        }
        long total = length * PRIME_1;
        if (length <= 128) {
            for (int offset = 0; 2 * offset < length; offset += 16) {
                total += mix(data, offset, 2 * offset) + mix(data, length - offset - 16, 2 * offset + 16);
            }
            return avalanche(total);
        }
        for (int offset = 0; offset < 128; offset += 16) {
            total += mix(data, offset, offset);
        }
        total = avalanche(total);
        for (int offset = 128; offset + 16 <= length; offset += 16) {
            total += mix(data, offset, offset - 125);
        }
        return avalanche(total + mix(data, length - 16, 119));
    }

    private static long hash1To3(ByteBuffer data, int length) {
        int combined = Byte.toUnsignedInt(data.get(length - 1))
                | length << 8
                | Byte.toUnsignedInt(data.get(0)) << 16
                | data.get(length / 2) << 24;
        long value = Integer.toUnsignedLong(SECRET.getInt(0) ^ SECRET.getInt(4) ^ combined);
        value = (value ^ value >>> 33) * PRIME_2;
        value = (value ^ value >>> 29) * PRIME_3;
        return value ^ value >>> 32;
    }

    private static long hash4To8(ByteBuffer data, int length) {
        long input = (long) data.getInt(0) << 32 | Integer.toUnsignedLong(data.getInt(length - 4));
        long value = SECRET.getLong(8) ^ SECRET.getLong(16) ^ input;
        value = (value ^ Long.rotateLeft(value, 49) ^ Long.rotateLeft(value, 24)) * PRIME_MX2;
        value = (value ^ ((value >>> 35) + length)) * PRIME_MX2;
        return value ^ value >>> 28;
    }

    private static long mix(ByteBuffer data, int offset, int secretOffset) {
        long low = data.getLong(offset) ^ SECRET.getLong(secretOffset);
        return fold(low, data.getLong(offset + 8) ^ SECRET.getLong(secretOffset + 8));
    }

    /** Combines the halves of the unsigned 128-bit product. Java 17 has only the signed one. */
    private static long fold(long first, long second) {
        long high = Math.multiplyHigh(first, second) + (first >> 63 & second) + (second >> 63 & first);
        return first * second ^ high;
    }

    private static long avalanche(long value) {
        long mixed = (value ^ value >>> 37) * PRIME_MX1;
        return mixed ^ mixed >>> 32;
    }

    private static ByteBuffer littleEndian(byte[] bytes) {
        return ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
    }
}
