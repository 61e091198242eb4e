// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.stream.Stream;

/** Native files from a jar, in a private temporary directory. This class is public only for txcoord's own modules. */
public final class NativeFiles implements AutoCloseable {
    private static final String PLATFORM = System.getProperty("os.name") + "-" + System.getProperty("os.arch");

    /** The end of a message about native files that are missing, or that do not work. */
    public static final String SUPPORT = "This JVM runs on " + PLATFORM + ". txcoord supports Linux with 64 bits. Its "
            + "jars work with the processor type of the machine that has built them, and with its glibc or a newer one: "
            + "run \"mvn install\" in clients/java on such a machine. java.io.tmpdir must allow executable files.";

    private final Path directory;

    private NativeFiles() throws IOException {
        directory = Files.createTempDirectory("txcoord-native");
    }

    /**
     * Copies the files that contrib/bundle has put into a jar.
     *
     * @param owner a class of that jar
     * @param part "library" or "programs"
     * @return the copies, which the caller closes; or null if the jar has no files for this platform
     * @throws IOException if the files cannot be written
     */
    public static NativeFiles extract(Class<?> owner, String part) throws IOException {
        String root = "/META-INF/txcoord/" + part + "/" + PLATFORM + "/";
        String[] names;
        try (InputStream list = owner.getResourceAsStream(root + "files")) {
            if (list == null) return null;
            names = new String(list.readAllBytes(), UTF_8).split("\n");
        }
        NativeFiles files = new NativeFiles();
        for (String name : names) {
            try (InputStream content = owner.getResourceAsStream(root + name)) {
                if (content == null) throw new IOException("the jar lacks " + root + name);
                Files.createDirectories(files.path(name).getParent());
                Files.copy(content, files.path(name));
                Files.setPosixFilePermissions(files.path(name), PosixFilePermissions.fromString("r-x------"));
            } catch (IOException e) {
                files.close();
                throw e;
            }
        }
        return files;
    }

    /** {@return the path of a copy} The name is relative, such as "bin/txcoord". */
    public Path path(String name) {
        return directory.resolve(name).toAbsolutePath();
    }

    /** Deletes the copies. A library that is loaded does not need its file. */
    @Override
    public void close() throws IOException {
        try (Stream<Path> all = Files.walk(directory)) {
            // On NFS, a directory cannot be deleted while one of its files is in use. That must not stop the program.
            all.sorted(Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
        }
    }
}
