package io.phoenixmldb.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonException;
import java.io.IOException;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Deque;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.stream.StreamSupport;

/**
 * The code of an application in memory, and the hashes of its other files. The folder is read by the same rules as in
 * {@code phoenixmldb-cluster deploy}.
 */
final class ApplicationFolder {
    private static final String MANIFEST = "application.json";
    private static final List<String> CODE_EXTENSIONS = List.of(".xqm", ".xq", ".xql", ".xqy", ".xquery");

    // The most that nodes accept. The code has to fit into one request with the data and the largest static file.
    private static final int FILE_BYTES_MAX = 32 << 20;
    private static final int DATA_BYTES_MAX = 16 << 20;
    private static final int CODE_BYTES_MAX = 16 << 20;

    /** Files and subfolders, so that a mistyped path does not read a whole disk. */
    private static final int ENTRIES_MAX = 100_000;

    enum Kind {
        CODE,
        STATIC,
        DATA
    }

    record File(Kind kind, Path location, long bytes) {}

    final SortedMap<String, File> files = new TreeMap<>();
    final SortedMap<String, String> skipped = new TreeMap<>();
    final String name;

    private final Path root;
    private final Map<String, byte[]> code = new HashMap<>();
    private final Map<String, String> hashes = new HashMap<>();

    ApplicationFolder(Path folder, Optional<String> givenName) throws IOException {
        root = folder.toRealPath();
        list();
        Arguments.require(!files.isEmpty(), folder + " has no " + MANIFEST
                + ", XQuery files, static/ or data/; pass the folder that contains the application");
        checkSize("data/", total(Kind.DATA), DATA_BYTES_MAX, "load the documents with putAll");
        checkSize("the code", total(Kind.CODE), CODE_BYTES_MAX, "move data from the code into documents");
        files.forEach((path, file) ->
                checkSize(path, file.bytes(), FILE_BYTES_MAX, "store it as a binary document instead"));
        for (Map.Entry<String, File> entry : files.entrySet()) {
            byte[] content = Files.readAllBytes(entry.getValue().location());
            if (entry.getValue().kind() == Kind.CODE) {
                code.put(entry.getKey(), content);
            } else {
                hashes.put(entry.getKey(), sha256(content));
            }
        }

        Optional<String> declared = setting("name");
        // The manifest's name takes precedence, so the call would replace an application that was not meant.
        if (givenName.isPresent() && declared.isPresent() && !givenName.equals(declared)) {
            throw new IllegalArgumentException("the name is \"" + givenName.get() + "\", but " + MANIFEST
                    + " has the name \"" + declared.get() + "\"; omit the option, or remove the name from the file");
        }
        String last = Objects.toString(folder.getFileName(), "");
        String ofFolder = List.of("", ".", "..").contains(last) ? Objects.toString(root.getFileName(), "") : last;
        name = declared.or(() -> givenName).orElse(ofFolder);
    }

    /** Returns the members of a request with all code, and with the content of the given files. */
    Map<String, ?> request(Set<String> uploads) throws IOException {
        List<Map<String, String>> members = new ArrayList<>();
        for (String path : files.keySet()) {
            if (code.containsKey(path) || uploads.contains(path)) {
                byte[] content = code.containsKey(path) ? code.get(path) : readAgain(path);
                members.add(Map.of("path", path, "base64", Base64.getEncoder().encodeToString(content)));
            } else {
                members.add(Map.of("path", path, "sha256", hashes.get(path)));
            }
        }
        return Map.of("files", members);
    }

    private void list() throws IOException {
        // Code in the BaseX dialect can read any file of its folder.
        boolean takesAllFiles = setting("dialect").equals(Optional.of("basex"));
        Deque<Path> folders = new ArrayDeque<>(List.of(root));
        int entries = 0;
        while (!folders.isEmpty()) {
            try (DirectoryStream<Path> listing = Files.newDirectoryStream(folders.pop())) {
                for (Path entry : listing) {
                    Arguments.require(++entries <= ENTRIES_MAX, "the folder has more than " + ENTRIES_MAX
                            + " files and subfolders; move what is not part of the application elsewhere");
                    add(entry, takesAllFiles, folders);
                }
            } catch (DirectoryIteratorException e) {
                throw e.getCause();
            }
        }
    }

    private void add(Path entry, boolean takesAllFiles, Deque<Path> folders) throws IOException {
        String path = root.relativize(entry).toString().replace(root.getFileSystem().getSeparator(), "/");
        Optional<Path> location = Files.isSymbolicLink(entry) ? visibleFile(entry) : Optional.of(entry);
        Optional<Kind> kind = kindOf(path).or(() -> Optional.ofNullable(takesAllFiles ? Kind.STATIC : null));
        if (isHidden(entry.getFileName())) {
            skipped.put(path, "hidden");
        } else if (location.isEmpty()) {
            skipped.put(path, "symbolic link that does not lead to a visible file in the folder");
        } else if (Files.isDirectory(location.get())) {
            folders.push(entry);
        } else if (!Files.isRegularFile(location.get())) {
            skipped.put(path, "not a regular file");
        } else if (kind.isEmpty()) {
            skipped.put(path, "not XQuery, and outside static/ and data/");
        } else {
            // The JDK decodes file names by the locale, and replaces the bytes that it cannot decode.
            Arguments.require(path.indexOf('\uFFFD') < 0, "cannot decode the file name " + path
                    + "; run Java in a UTF-8 locale, such as LC_ALL=C.UTF-8, or rename the file");
            files.put(path, new File(kind.get(), location.get(), Files.size(location.get())));
        }
    }

    private static Optional<Kind> kindOf(String path) {
        if (path.startsWith("static/")) {
            return Optional.of(Kind.STATIC);
        } else if (path.startsWith("data/")) {
            return Optional.of(Kind.DATA);
        }
        boolean isCode = path.equals(MANIFEST) || CODE_EXTENSIONS.stream().anyMatch(path::endsWith);
        return isCode ? Optional.of(Kind.CODE) : Optional.empty();
    }

    /** Following any other link could publish a hidden or foreign file, or loop. */
    private Optional<Path> visibleFile(Path link) {
        try {
            return Optional.of(link.toRealPath())
                    .filter(target -> target.startsWith(root) && Files.isRegularFile(target))
                    .filter(target -> !isHidden(root.relativize(target)));
        } catch (IOException e) {
            return Optional.empty();
        }
    }

    private static boolean isHidden(Path relative) {
        return StreamSupport.stream(relative.spliterator(), false).anyMatch(part -> part.toString().startsWith("."));
    }

    private Optional<String> setting(String member) throws IOException {
        Optional<Path> manifest = visibleFile(root.resolve(MANIFEST));
        if (manifest.isEmpty() || Files.size(manifest.get()) > CODE_BYTES_MAX) {
            return Optional.empty();
        }
        try {
            String text = new String(Files.readAllBytes(manifest.get()), UTF_8);
            return Json.parse(text.replaceFirst("^\uFEFF", "")).nonEmptyText(member);
        } catch (JsonException e) {
            // The server explains what is wrong with an invalid manifest.
            return Optional.empty();
        }
    }

    private long total(Kind kind) {
        return files.values().stream().filter(file -> file.kind() == kind).mapToLong(File::bytes).sum();
    }

    private static void checkSize(String what, long bytes, int bytesMax, String advice) {
        Arguments.require(bytes <= bytesMax, what + " exceeds the limit of " + (bytesMax >> 20) + " MiB; " + advice);
    }

    private byte[] readAgain(String path) throws IOException {
        byte[] content = Files.readAllBytes(files.get(path).location());
        if (!sha256(content).equals(hashes.get(path))) {
            throw new IOException(path + " changed during the deployment; deploy again");
        }
        return content;
    }

    private static String sha256(byte[] content) {
        try {
            return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(content));
        } catch (NoSuchAlgorithmException e) {
            throw new AssertionError("every Java platform has SHA-256", e);
        }
    }
}
