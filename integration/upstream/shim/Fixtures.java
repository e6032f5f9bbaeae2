package upstream;

import com.yammer.metrics.core.MetricsRegistry;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.security.KeyPair;
import java.util.AbstractMap;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.test.SslManager;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTestDefaults;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode;
import org.apache.kafka.server.ServerSocketFactory;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.test.TestSslUtils;
import scala.Option;

/** Replaces methods that Kafka's test fixtures call. Agent redirects the calls. */
public final class Fixtures {
    private static final Map<String, KeyPair> KEYS = new HashMap<>();

    // klamm has only released versions.

    public static MetadataVersion latestTesting() {
        return MetadataVersion.latestProduction();
    }

    public static MetadataVersion metadataVersion(ClusterTest test) {
        return test.metadataVersion().isProduction() ? test.metadataVersion() : latestTesting();
    }

    public static Boolean unstableApiVersionsEnabled(KafkaConfig config) {
        return false;
    }

    public static Boolean unstableFeatureVersionsEnabled(KafkaConfig config) {
        return false;
    }

    // A test that offers both split and combined roles gets one kind in each run.

    public static Type[] types(ClusterTest test) {
        return choose(test.types());
    }

    public static Type[] types(ClusterTestDefaults defaults) {
        return choose(defaults.types());
    }

    private static Type[] choose(Type[] types) {
        if (types.length < 2) {
            return types;
        }
        return new Type[] {Settings.COMBINED ? Type.CO_KRAFT : Type.KRAFT};
    }

    /** Gives the nth call of every test the same key, because generating RSA keys takes seconds. */
    public static synchronized KeyPair generateKeyPair(String algorithm) throws Exception {
        String name = algorithm + Lane.current().keysUsed++;
        if (!KEYS.containsKey(name)) {
            KEYS.put(name, TestSslUtils.generateKeyPair(algorithm));
        }
        return KEYS.get(name);
    }

    /** Makes certificates only when they are used. The test kit asks for them for every cluster, also without TLS. */
    public static Map<String, Object> createSslConfig(SslManager manager) {
        return new AbstractMap<>() {
            private Map<String, Object> config;

            @Override
            public Set<Entry<String, Object>> entrySet() {
                if (config == null) {
                    config = manager.createSslConfig();
                }
                return config.entrySet();
            }
        };
    }

    /** Avoids ephemeral ports, which another lane could take before the node has bound them. */
    public static ServerSocketChannel openServerSocket(
            ServerSocketFactory factory, String listener, InetSocketAddress address, int backlog, int bufferBytes)
            throws IOException {
        int port = address.getPort() == 0 ? Node.freePort() : address.getPort();
        return factory.openServerSocket(
                listener, new InetSocketAddress(address.getAddress(), port), backlog, bufferBytes);
    }

    /** Keeps each Connect worker from scanning all classes on the class path. */
    public static PluginDiscoveryMode pluginDiscovery(Map<String, String> config) {
        return PluginDiscoveryMode.SERVICE_LOAD;
    }

    /** The tests of 4.3 expect Scala's Option. */
    public static Option<?> getLog(LogManager logs, TopicPartition tp, boolean future) {
        return Option.apply(logs.getLog(tp, future).orElse(null));
    }

    public static Map<?, ?> allMetrics(MetricsRegistry registry) {
        if (Settings.REAL_KAFKA) {
            return registry.allMetrics();
        }
        throw new StandIn.NotApplicable("internals: JMX metrics");
    }
}
