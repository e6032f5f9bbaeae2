package upstream;

import java.nio.file.Path;

/** The options of a run, from system properties. */
final class Settings {
    /** The directory for results.tsv and the evidence of failures. */
    static final Path OUT = Path.of(System.getProperty("upstream.out"));

    /** The absolute path of the binary. */
    static final String KLAMM = System.getProperty("upstream.klamm");

    /** The number of tests that run at once. */
    static final int LANES = Integer.getInteger("upstream.lanes", 1);

    /** Whether the tests keep Kafka's own servers, as a control. */
    static final boolean REAL_KAFKA = Boolean.getBoolean("upstream.kafka");

    /** Whether only the tests that offer both kinds of cluster run, with combined roles instead of split ones. */
    static final boolean COMBINED = Boolean.getBoolean("upstream.combined");

    /** KEY=VALUE pairs for every klamm node, separated by spaces. */
    static final String OVERRIDES = System.getProperty("upstream.set", "");
}
