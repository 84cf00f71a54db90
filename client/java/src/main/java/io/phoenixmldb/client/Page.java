package io.phoenixmldb.client;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Stream;

/** A part of a listing, with the URL parameter that selects the next part. A page can be empty without being last. */
record Page<T>(List<T> items, Optional<String> next) {
    /** Fetches the first page at once, with a null token, and the others on demand. */
    static <T> Stream<T> stream(Function<String, Page<T>> fetch) {
        return Stream.iterate(fetch.apply(null), Objects::nonNull, page -> page.next().map(fetch).orElse(null))
                .flatMap(page -> page.items().stream());
    }
}
