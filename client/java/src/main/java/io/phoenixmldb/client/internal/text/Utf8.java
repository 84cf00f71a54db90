package io.phoenixmldb.client.internal.text;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;

/** Encodes text without the JDK's silent replacement of unpaired surrogates by question marks. */
public final class Utf8 {
    private Utf8() {}

    public static byte[] encode(String text) {
        return wellFormed(text).getBytes(UTF_8);
    }

    /** Escapes text for a path segment or a URL parameter. */
    public static String percentEncode(String text) {
        return URLEncoder.encode(wellFormed(text), UTF_8).replace("+", "%20");
    }

    static String wellFormed(String text) {
        int index = 0;
        while (index < text.length()) {
            int codePoint = text.codePointAt(index);
            if (codePoint >= Character.MIN_SURROGATE && codePoint <= Character.MAX_SURROGATE) {
                throw new IllegalArgumentException("a string has an unpaired surrogate at index " + index
                        + ", which UTF-8 cannot encode; check where the string was cut or decoded");
            }
            index += Character.charCount(codePoint);
        }
        return text;
    }
}
