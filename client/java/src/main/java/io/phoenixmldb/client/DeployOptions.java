package io.phoenixmldb.client;

import java.util.Optional;

/** The settings of a deployment. Each method returns a changed copy. */
public final class DeployOptions {
    final Optional<String> name;
    final boolean dryRun;

    private DeployOptions(Optional<String> name, boolean dryRun) {
        this.name = name;
        this.dryRun = dryRun;
    }

    /** Applies the changes, and takes the name from {@code application.json}, or else from the folder. */
    public static DeployOptions defaults() {
        return new DeployOptions(Optional.empty(), false);
    }

    /** Names an application whose {@code application.json} has no name. */
    public DeployOptions name(String application) {
        return new DeployOptions(Optional.of(application), dryRun);
    }

    /** Only checks the application, and reports what would change. */
    public DeployOptions dryRun() {
        return new DeployOptions(name, true);
    }
}
