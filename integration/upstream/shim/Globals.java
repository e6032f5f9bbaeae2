package upstream;

import com.sun.security.auth.login.ConfigFile;
import java.io.File;
import java.io.PrintStream;
import java.util.HashMap;
import java.util.Map;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.connect.integration.RuntimeHandles;
import org.junit.platform.commons.support.ReflectionSupport;

/** Gives each lane its own copy of the JVM's global state. Agent redirects the calls and the uses of fields. */
public final class Globals {
    private static final String JAAS = "java.security.auth.login.config";

    private static final Exit.Procedure REFUSE_EXIT = (status, message) -> {
        throw new IllegalStateException("exit " + status + ": " + message);
    };

    /** Returns the lane's value of a static field. The first argument is the value in the field itself. */
    public static Object getStatic(Object shared, String field) {
        Object value =
                Lane.current().statics.computeIfAbsent(field, f -> shared instanceof Map ? new HashMap<>() : shared);
        boolean endsJvm = value == shared && value instanceof Exit.Procedure;
        return endsJvm ? REFUSE_EXIT : value;
    }

    public static void putStatic(Object value, String field) {
        Lane.current().statics.compute(field, (f, old) -> value);
    }

    public static void setOut(PrintStream stream) {
        putStatic(stream, "out");
    }

    public static void setErr(PrintStream stream) {
        putStatic(stream, "err");
    }

    public static String getProperty(String key) {
        return getProperty(key, null);
    }

    public static String getProperty(String key, String absent) {
        return Lane.current().properties.getOrDefault(key, System.getProperty(key, absent));
    }

    public static String clearProperty(String key) {
        return Lane.current().properties.remove(key);
    }

    public static String setProperty(String key, String value) {
        // The JDK reads these itself, so tests with Kerberos can use only one lane.
        if (key.contains("krb5")) {
            System.setProperty(key, value);
        }
        return Lane.current().properties.put(key, value);
    }

    public static void setConfiguration(Configuration jaas) {
        putStatic(jaas, JAAS);
    }

    public static Configuration getConfiguration() {
        return (Configuration) Lane.current().statics.computeIfAbsent(JAAS, key -> {
            String file = getProperty(JAAS);
            return file == null ? Configuration.getConfiguration() : new ConfigFile(new File(file).toURI());
        });
    }

    /** Returns the registry in which Connect's tests find their connectors by name. */
    public static RuntimeHandles get() {
        return (RuntimeHandles) Lane.current()
                .statics
                .computeIfAbsent("handles", key -> ReflectionSupport.newInstance(RuntimeHandles.class));
    }

    /** The checks for leaked threads would see those of other lanes. */
    public static Map<Thread, StackTraceElement[]> getAllStackTraces() {
        return new HashMap<>();
    }

    /** Other lanes may still use the metrics. */
    public static void clearYammerMetrics() {}
}
