import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import javax.net.ssl.*;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.internals.BrokerSecurityConfigs;
import org.apache.kafka.common.security.oauthbearer.*;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;

/**
 * Judge prints Kafka's verdict on each case of the working directory: the principal, or "refused".
 * For each file *.conf, it prints what Java's Kerberos reads from it. The reasons go to standard error.
 */
public class Judge {
    public static void main(String[] args) throws Exception {
        Path cases = Path.of("cases.jsonl");
        for (String line : Files.exists(cases) ? Files.readAllLines(cases) : List.<String>of()) {
            Corpus.Case c = Corpus.JSON.readValue(line, Corpus.Case.class);
            print(c.name(), () -> c.token() == null ? handshake(c) : login(c));
        }
        try (var files = Files.list(Path.of(""))) {
            for (String file : files.map(Path::toString).filter(name -> name.endsWith(".conf")).sorted().toList()) print(file, () -> kerberos(file));
        }
    }

    static void print(String name, java.util.concurrent.Callable<String> verdict) {
        try {
            System.out.println(name + " " + verdict.call());
        } catch (Exception e) {
            System.out.println(name + " refused");
            System.err.println(name + ": " + e + ", " + e.getCause());
        }
    }

    static Map<String, Object> parse(Map<String, String> settings) {
        ConfigDef definition = new ConfigDef().withClientSslSupport().withClientSaslSupport()
            .define(BrokerSecurityConfigs.SSL_CLIENT_AUTH_CONFIG, ConfigDef.Type.STRING, "none", ConfigDef.Importance.LOW, "");
        return definition.parse(settings);
    }

    static String handshake(Corpus.Case c) throws Exception {
        DefaultSslEngineFactory servers = new DefaultSslEngineFactory(), clients = new DefaultSslEngineFactory();
        servers.configure(parse(c.server()));
        clients.configure(parse(c.client()));
        SSLEngine server = servers.createServerSslEngine("client", 1), client = clients.createClientSslEngine(c.host(), 1, "https");
        ByteBuffer up = ByteBuffer.allocate(1 << 18), down = ByteBuffer.allocate(1 << 18);
        server.beginHandshake();
        client.beginHandshake();
        for (int i = 0; i < 50; i++) {
            step(client, down, up);
            step(server, up, down);
        }
        if (server.getHandshakeStatus() != SSLEngineResult.HandshakeStatus.NOT_HANDSHAKING) throw new SSLException("the handshake is stuck");
        return "User:" + (server.getNeedClientAuth() ? server.getSession().getPeerPrincipal().getName() : "ANONYMOUS");
    }

    static void step(SSLEngine engine, ByteBuffer in, ByteBuffer out) throws SSLException {
        engine.wrap(ByteBuffer.allocate(0), out);
        engine.unwrap(in.flip(), ByteBuffer.allocate(1 << 16));
        in.compact();
        for (Runnable task; (task = engine.getDelegatedTask()) != null; ) task.run();
    }

    static String login(Corpus.Case c) throws Exception {
        String url = "file:" + Path.of(c.keys()).toAbsolutePath();
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
        OAuthBearerValidatorCallbackHandler handler = new OAuthBearerValidatorCallbackHandler();
        handler.configure(parse(Map.of("sasl.oauthbearer.jwks.endpoint.url", url,
                "sasl.oauthbearer.expected.issuer", "provider", "sasl.oauthbearer.expected.audience", "kafka")), "OAUTHBEARER",
            List.of(new AppConfigurationEntry(OAuthBearerLoginModule.class.getName(), AppConfigurationEntry.LoginModuleControlFlag.REQUIRED, Map.of())));
        OAuthBearerValidatorCallback callback = new OAuthBearerValidatorCallback(c.token());
        handler.handle(new Callback[] {callback});
        handler.close();
        if (callback.token() == null) throw new SecurityException(callback.errorStatus());
        return "User:" + callback.token().principalName();
    }

    /** Returns the default realm, its KDCs, and whether tickets in RC4 are accepted. */
    static String kerberos(String file) throws Exception {
        System.setProperty("java.security.krb5.conf", file);
        Class<?> type = Class.forName("sun.security.krb5.Config"), types = Class.forName("sun.security.krb5.internal.crypto.EType");
        type.getMethod("refresh").invoke(null);
        Object config = type.getMethod("getInstance").invoke(null);
        String realm = (String) type.getMethod("getDefaultRealm").invoke(config);
        List<String> kdcs = new ArrayList<>();
        for (String kdc : ((String) type.getMethod("getKDCList", String.class).invoke(config, realm)).split(" ")) {
            kdcs.add(kdc.matches(".*:\\d+") ? kdc : kdc + ":88");
        }
        int[] permitted = (int[]) types.getMethod("getDefaults", String.class).invoke(null, "permitted_enctypes");
        return realm + " " + String.join(",", kdcs) + " rc4=" + Arrays.stream(permitted).anyMatch(id -> id == 23);
    }
}
