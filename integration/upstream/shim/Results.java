package upstream;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;

/** Writes results.tsv. results.go describes the format, and reads it. */
final class Results {
    private static final int MAX_NOTE_LENGTH = 2000;

    static void planned(String method) {
        add("planned", method, 0, 0, "");
    }

    static void omitted(String method) {
        add("omitted", method, 0, 0, "");
    }

    static void end() {
        add("end", "", 0, 0, "");
    }

    static synchronized void add(String status, String method, int variant, long millis, String note) {
        String oneLine =
                note.substring(0, Math.min(note.length(), MAX_NOTE_LENGTH)).replaceAll("\\s+", " ");
        String line = "%s\t%s\t%d\t%d\t%s\n".formatted(status, method, variant, millis, oneLine);
        try (OutputStream file =
                new FileOutputStream(Settings.OUT.resolve("results.tsv").toFile(), true)) {
            file.write(line.getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            // JUnit ignores a listener's exceptions, so the result would be lost unnoticed.
            e.printStackTrace(new PrintStream(new FileOutputStream(FileDescriptor.err)));
            Runtime.getRuntime().halt(1);
        }
    }
}
