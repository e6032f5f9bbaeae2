import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.*;
import java.util.*;

/** Corpus DIR generates credentials in DIR, and lists the cases in DIR/cases.jsonl. */
public class Corpus {
    /** A case is either a TLS handshake with localhost, or an OAuth login. */
    @JsonInclude(JsonInclude.Include.NON_NULL)
    public record Case(String name, Map<String, String> server, Map<String, String> client, String host, String keys, String token) {}

    static final ObjectMapper JSON = new ObjectMapper();
    static final List<String> lines = new ArrayList<>();
    static Path dir;

    public static void main(String[] args) throws Exception {
        dir = Path.of(args[0]);
        Chains.generate();
        Stores.generate();
        KeySets.generate();
        Files.write(dir.resolve("cases.jsonl"), lines);
    }

    static void add(Case c) throws Exception {
        lines.add(JSON.writeValueAsString(c));
    }

    /** Turns KEY=VALUE pairs into settings. Each key gets the prefix "ssl.". */
    static Map<String, String> settings(String... pairs) {
        Map<String, String> all = new TreeMap<>();
        for (String pair : String.join("\n", pairs).split("\n")) {
            String[] parts = pair.split("=", 2);
            all.put("ssl." + parts[0], parts[1]);
        }
        return all;
    }

    static String pemKeys(String file) {
        return "keystore.type=PEM\nkeystore.location=" + file;
    }

    static String pemTrust(String file) {
        return "truststore.type=PEM\ntruststore.location=" + file;
    }

    static String write(String file, String text) throws Exception {
        Files.writeString(dir.resolve(file), text);
        return file;
    }
}
