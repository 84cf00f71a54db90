package io.phoenixmldb.client;

import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;

/** Changes to an existing container. Each method returns a changed copy. */
public final class ContainerSettings extends ContainerRules<ContainerSettings> {
    private static final Duration PERIOD_MIN = Duration.ofSeconds(1);

    final boolean isConfirmed;

    private ContainerSettings(Map<String, Object> members, boolean isConfirmed) {
        super(members);
        this.isConfirmed = isConfirmed;
    }

    /** Keeps every setting. */
    public static ContainerSettings unchanged() {
        return new ContainerSettings(Map.of(), false);
    }

    /** Sets how long replaced and deleted versions stay readable. Zero turns history off. */
    public ContainerSettings history(Duration period) {
        return with("historyMs", periodMs(period, "history"));
    }

    /** Deletes documents that have not changed for this long, including existing ones. Zero turns expiry off. */
    public ContainerSettings expireAfter(Duration period) {
        return with("expireAfterMs", periodMs(period, "expireAfter"));
    }

    /** Defines labels that the container's documents may have from now on. They cannot be removed. */
    public ContainerSettings addLabels(String... labels) {
        Stream<String> names = Stream.of(labels).map(label -> label.toLowerCase(Locale.ROOT));
        return with("addLabels", Stream.concat(addedLabels().stream(), names).toList());
    }

    /** Applies the changes even if they delete existing documents or versions. */
    public ContainerSettings confirm() {
        return new ContainerSettings(members, true);
    }

    @Override
    ContainerSettings with(String name, Object value) {
        return new ContainerSettings(Arguments.with(members, name, value), isConfirmed);
    }

    List<?> addedLabels() {
        return (List<?>) members.getOrDefault("addLabels", List.of());
    }

    private static long periodMs(Duration period, String name) {
        Arguments.require(period.isZero() || period.compareTo(PERIOD_MIN) >= 0,
                name + " must be zero or at least one second, but is " + period);
        return period.toMillis();
    }
}
