package upstream;

import java.io.IOException;
import java.io.OutputStream;
import java.io.StringReader;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import scala.jdk.javaapi.CollectionConverters;

/** Turns the configuration that a test has made for a Kafka server into one for klamm, for one start of a node. */
final class NodeConfig {
    /** A listener that the shim adds for itself, and for brokers that cannot reach each other otherwise. */
    static final String SHIM_LISTENER = "SHIM";

    static final String SHIM_USER = "shim";

    private final Node node;
    private final KafkaConfig config;
    private final Map<String, Integer> ports;
    private final List<Endpoint> listeners;
    private final String controllerListener;
    private final Properties properties = new Properties();

    NodeConfig(Node node) {
        this.node = node;
        config = node.config;
        ports = node.ports;
        listeners = CollectionConverters.asJava(config.listeners());
        controllerListener = config.controllerListenerNames().get(0);
    }

    /** Writes the node's file. It also assigns the node's ports, and starts the proxies that the file relies on. */
    void write() throws Exception {
        config.props().forEach((key, value) -> {
            if (value != null) {
                properties.put(key, text(value));
            }
        });
        assignPorts();
        resolveVoters();
        if (node.controller && !properties.containsKey("log.dirs") && !properties.containsKey("log.dir")) {
            properties.put("log.dirs", config.metadataLogDir());
        }
        replaceAuthorizer();
        replaceTlsPrincipalBuilder();
        replacePrincipalBuilder();
        supplyOAuthLogin();
        admitAclWrites();
        replaceStoragePlugins();
        properties.put("klamm.metrics.listener", "localhost:" + node.metricsPort);
        properties.put("klamm.metrics.lag.interval.ms", "0");
        properties.load(new StringReader(Settings.OVERRIDES.replace(' ', '\n')));
        try (OutputStream out = Files.newOutputStream(node.file)) {
            properties.store(out, null);
        }
    }

    private void assignPorts() throws IOException {
        for (Endpoint endpoint : listeners) {
            String name = endpoint.listener();
            int port = endpoint.port() == 0 ? Node.freePort() : endpoint.port();
            if (node.inTestKit()) {
                // The test kit has bound a port already, and has told it to the other nodes. This releases it.
                var address = new InetSocketAddress("localhost", port);
                try (var channel = node.shared.socketFactory().openServerSocket(name, address, 1, -1)) {
                    port = channel.socket().getLocalPort();
                }
            }
            ports.put(name, port);
            setPort("listeners", name, 0, port);
            setPort("advertised.listeners", name, 0, port);
        }
    }

    /** QuorumTestHarness configures port 0 for the voters, and passes their addresses in a future. */
    private void resolveVoters() throws Exception {
        String key = "controller.quorum.voters";
        if (!properties.getProperty(key, "").endsWith(":0")) {
            return;
        }
        if (node.controller) {
            properties.put(key, config.nodeId() + "@localhost:" + ports.get(controllerListener));
            return;
        }
        properties.remove(key);
        var voters = node.shared.controllerQuorumVotersFuture().get();
        voters.forEach((id, address) -> append(key, ",", id + "@localhost:" + address.getPort()));
    }

    private void replaceAuthorizer() {
        String key = "authorizer.class.name";
        String name = properties.getProperty(key, "");
        String principalBuilder = properties.getProperty("principal.builder.class", "");
        if (name.contains("CredentialsTest$") && principalBuilder.endsWith("ReturningAuthorized")) {
            // This authorizer permits that principal everything.
            properties.remove(key);
        } else if (name.endsWith("$TestableStandardAuthorizer")) {
            properties.put(key, StandardAuthorizer.class.getName());
        }
    }

    /** Two classes name principals with a plugin that a mapping rule can replace. */
    private void replaceTlsPrincipalBuilder() {
        if (!properties.getProperty("principal.builder.class", "").startsWith("kafka.api.Ssl")) {
            return;
        }
        properties.remove("principal.builder.class");
        properties.put(
                "ssl.principal.mapping.rules",
                "RULE:^(O=A server,.*|.*,CN=super-user)$/server/,RULE:^.*,CN=client$/client/,DEFAULT");
    }

    /** Many tests name principals with a plugin on plaintext listeners. Logins under those names replace it. */
    private void replacePrincipalBuilder() throws Exception {
        String name = properties.getProperty("principal.builder.class", "");
        boolean plugin = !name.isEmpty() && !name.endsWith(".DefaultKafkaPrincipalBuilder");
        KafkaPrincipalBuilder builder = null;
        if (plugin && listeners.stream().allMatch(e -> e.securityProtocol() == SecurityProtocol.PLAINTEXT)) {
            builder =
                    (KafkaPrincipalBuilder) Class.forName(name).getConstructor().newInstance();
            properties.remove("principal.builder.class");
        }
        if (node.controller || node.inTestKit()) {
            node.lane.controllerUser = builder == null ? null : Login.user(builder, controllerListener);
        }
        if (node.lane.controllerUser != null) {
            requireLogin(controllerListener, node.lane.controllerUser);
            properties.put("sasl.mechanism.controller.protocol", "OAUTHBEARER");
        }
        if (builder != null && node.broker) {
            hideListenersBehindProxies(builder);
        }
    }

    private void hideListenersBehindProxies(KafkaPrincipalBuilder builder) throws IOException {
        properties.putIfAbsent("advertised.listeners", properties.get("listeners"));
        for (Endpoint endpoint : listeners) {
            String name = endpoint.listener();
            if (name.equals(controllerListener)) {
                continue;
            }
            int hiddenPort = Node.freePort();
            requireLogin(name, Login.user(builder, name));
            setPort("listeners", name, ports.get(name), hiddenPort);
            node.proxies.add(Login.proxy(ports.get(name), hiddenPort, () -> Login.user(builder, name)));
        }
        replicateOverShimListener(
                Login.user(builder, config.interBrokerListenerName().value()));
    }

    /** The tests with an OAuth provider give brokers no credentials for each other, which klamm refuses. */
    private void supplyOAuthLogin() {
        String key = config.interBrokerListenerName().saslMechanismConfigPrefix("OAUTHBEARER") + "sasl.jaas.config";
        if (node.broker && properties.getProperty(key, "").endsWith("required ;")) {
            replicateOverShimListener(SHIM_USER);
        }
    }

    private void replicateOverShimListener(String user) {
        addShimListener(user);
        properties.remove("security.inter.broker.protocol");
        properties.put("inter.broker.listener.name", SHIM_LISTENER);
        properties.put("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER");
    }

    /** Some tests write ACLs directly to the controller's authorizer. The shim sends them as a super user. */
    private void admitAclWrites() {
        if (node.controller && !node.inTestKit() && properties.containsKey("authorizer.class.name")) {
            addShimListener(SHIM_USER);
            append("controller.listener.names", ",", SHIM_LISTENER);
            append("super.users", ";", "User:" + SHIM_USER);
        }
    }

    private void replaceStoragePlugins() throws IOException {
        if (properties.containsKey("group.share.persister.class.name")) {
            // Such a test stores no share state, but klamm always does.
            for (String key : List.of("replication.factor", "min.isr", "num.partitions")) {
                properties.putIfAbsent("share.coordinator.state.topic." + key, "1");
            }
        }
        if ("true".equals(properties.get("remote.log.storage.system.enable"))) {
            Path bucket = Files.createDirectories(node.file.resolveSibling("bucket-" + node.shared.clusterId()));
            properties.remove("remote.log.storage.manager.class.name");
            properties.remove("remote.log.metadata.manager.class.name");
            properties.put("klamm.remote.url", "file://" + bucket);
        }
    }

    private void addShimListener(String user) {
        ports.put(SHIM_LISTENER, Node.freePort());
        for (String key : List.of("listeners", "advertised.listeners")) {
            if (properties.containsKey(key)) {
                append(key, ",", SHIM_LISTENER + "://localhost:" + ports.get(SHIM_LISTENER));
            }
        }
        requireLogin(SHIM_LISTENER, user);
    }

    private void requireLogin(String listener, String user) {
        String map = "listener.security.protocol.map";
        String prefix = "listener.name." + listener.toLowerCase(Locale.ROOT);
        properties.put(
                map,
                text(Arrays.stream(properties.getProperty(map).split(","))
                        .filter(e -> !e.trim().startsWith(listener + ":"))
                        .toList()));
        append(map, ",", listener + ":SASL_PLAINTEXT");
        properties.put(prefix + ".sasl.enabled.mechanisms", "OAUTHBEARER");
        properties.put(
                prefix + ".oauthbearer.sasl.jaas.config",
                OAuthBearerLoginModule.class.getName() + " required unsecuredLoginStringClaim_sub=\"" + user + "\";");
    }

    private void append(String key, String separator, String value) {
        properties.merge(key, value, (a, b) -> a.equals("") ? b : a + separator + b);
    }

    private void setPort(String key, String listener, int from, int to) {
        properties.computeIfPresent(key, (k, v) -> v.toString()
                .replaceAll("(?i)\\b(" + listener + "://[^,]*):" + from + "\\b", "$1:" + to));
    }

    static String text(Object value) {
        if (value instanceof Password p) {
            return p.value();
        }
        if (value instanceof Class<?> c) {
            return c.getName();
        }
        if (value instanceof Collection<?> list) {
            return list.stream().map(NodeConfig::text).collect(Collectors.joining(","));
        }
        return String.valueOf(value);
    }
}
