import java.io.OutputStream;
import java.nio.file.Files;
import java.security.*;
import java.security.cert.Certificate;
import java.util.*;
import org.bouncycastle.jce.provider.BouncyCastleProvider;

/** Key stores and trust stores, as keytool, OpenSSL and Bouncy Castle write them. */
class Stores {
    static final Provider BC = new BouncyCastleProvider();
    static final String PASSWORD = "store-S3cret", KEY_PASSWORD = "key-S3cret";
    static final String NO_MAC = " -J-Dkeystore.pkcs12.macAlgorithm=NONE", PLAIN = " -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE";

    static void generate() throws Exception {
        Chains.Cert issuing = Chains.ca("issuing", Chains.root), node = Chains.leaf(issuing);
        Corpus.write("node.pem", node.keyPem() + node.pem() + issuing.pem());
        Certificate[] chain = {node.x509(), issuing.x509(), Chains.root.x509()};
        openSSL(node.pem() + issuing.pem());
        keytool();
        libraries(node.keys.getPrivate(), chain);
    }

    static void openSSL(String chain) throws Exception {
        String export = "openssl pkcs12 -export -in node.pem -passout pass:" + PASSWORD;
        for (String[] c : new String[][] {
            {"default", ""}, {"no-mac", " -nomac"}, {"plain-certificates", " -certpbe NONE"}, {"plain-key", " -keypbe NONE"},
            {"rc2-40", " -legacy"}, {"rc2-128", " -legacy -certpbe PBE-SHA1-RC2-128"}, {"rc4", " -legacy -certpbe PBE-SHA1-RC4-128"},
            {"3des", " -descert -keypbe PBE-SHA1-3DES -macalg sha1 -nomaciter"}, {"sha384-mac", " -macalg sha384"},
            {"sha512-mac", " -macalg sha512 -keypbe AES-128-CBC"}, {"windows-attributes", " -CSP provider -keyex -name node"},
        }) {
            keyStore(run("openssl-" + c[0] + ".p12", export + c[1] + " -out"));
        }
        keyStore("wrong-password", "openssl-default.p12", "keystore.password=wrong");
        keyStore("no-mac-wrong-password", "openssl-no-mac.p12", "keystore.password=wrong");
        keyStore("unused-key-password", "openssl-default.p12", "key.password=" + KEY_PASSWORD);
        keyStore("empty-password", run("empty.p12", "openssl pkcs12 -export -in node.pem -passout pass: -out"), "keystore.password=");
        keyStore("empty-password-rc2", run("empty-rc2.p12", "openssl pkcs12 -export -legacy -in node.pem -passout pass: -out"), "keystore.password=");
        trustStore(run("openssl-unmarked.p12", "openssl pkcs12 -export -nokeys -in root.pem -passout pass:" + PASSWORD + " -out"));
        trustStore("key-store", "openssl-default.p12");
        trustStore("openssl-trust-settings", run("trusted.pem", "openssl x509 -in root.pem -addtrust serverAuth -out"), "truststore.type=PEM");
        trustStore("openssl-text", run("text.pem", "openssl x509 -in root.pem -text -out"), "truststore.type=PEM");
        for (String[] c : new String[][] {
            {"3des", "-v1 PBE-SHA1-3DES"}, {"md5-des", "-v1 PBE-MD5-DES -provider legacy -provider default"},
            {"rc2", "-v1 PBE-SHA1-RC2-128 -provider legacy -provider default"},
        }) {
            String file = run("encrypted-" + c[0] + ".pem", "openssl pkcs8 -topk8 -in node.pem " + c[1] + " -passout pass:" + KEY_PASSWORD + " -out");
            Corpus.write(file, Files.readString(Corpus.dir.resolve(file)) + chain);
            keyStore(file, file, "keystore.type=PEM", "key.password=" + KEY_PASSWORD);
        }
        keyStore("windows-lines", Corpus.write("crlf.pem", Files.readString(Corpus.dir.resolve("node.pem")).replace("\n", "\r\n")), "keystore.type=PEM");
    }

    static void keytool() throws Exception {
        String trust = "keytool -J-XX:TieredStopAtLevel=1 -importcert -noprompt -file root.pem -storepass " + PASSWORD;
        trustStore(run("trust.p12", trust + " -keystore"));
        trustStore(run("trust-legacy.p12", trust + " -J-Dkeystore.pkcs12.legacy -keystore"));
        trustStore(run("trust-no-mac.p12", trust + NO_MAC + " -keystore"));
        trustStore(run("trust-open.p12", trust + NO_MAC + PLAIN + " -keystore"));
        trustStore(run("trust-plain.p12", trust + PLAIN + " -keystore"));
        trustStore(run("trust.jceks", trust + " -storetype JCEKS -keystore"), "trust.jceks", "truststore.type=JCEKS");
        trustStore("plain-wrong-password", "trust-plain.p12", "truststore.password=wrong");
        for (String file : List.of("trust.p12", "trust-open.p12", "trust-plain.p12")) {
            Corpus.add(new Corpus.Case("trust/no-password-" + file, Corpus.settings(Corpus.pemKeys("regular.pem")),
                Corpus.settings("truststore.location=" + file), "localhost", null, null));
        }
        byte[] altered = Files.readAllBytes(Corpus.dir.resolve("trust-plain.p12"));
        altered[new String(altered, "ISO-8859-1").indexOf("\0m\0y\0k") + 1] = 'n'; // the alias
        Files.write(Corpus.dir.resolve("trust-altered.p12"), altered);
        trustStore("trust-altered.p12");

        String convert = "keytool -J-XX:TieredStopAtLevel=1 -importkeystore -srckeystore openssl-default.p12 -srcstorepass " + PASSWORD + " -deststorepass " + PASSWORD;
        keyStore(run("keytool.p12", convert + " -destkeystore"));
        keyStore(run("keytool.jks", convert + " -deststoretype JKS -destkeystore"));
    }

    static void libraries(PrivateKey key, Certificate[] chain) throws Exception {
        Chains.Cert dsa = Chains.leaf(Chains.root).key("DSA", 2048), second = Chains.leaf(Chains.root).key("RSA", 2048);
        Chains.Cert unreadable = Chains.ca("x", null).and(c -> c.subject = Chains.commonName(new org.bouncycastle.asn1.DERPrintableString("a@b")));
        for (String type : List.of("bouncy.p12", "java.p12", "java.jks")) {
            KeyStore store = create(type);
            store.setCertificateEntry("root", Chains.root.x509());
            trustStore(save("trust-" + type, store, PASSWORD));
            store.setCertificateEntry("a-unreadable", unreadable.x509());
            trustStore(save("trust-unreadable-" + type, store, PASSWORD));
            store.setKeyEntry("node", key, PASSWORD.toCharArray(), chain);
            keyStore(save("all-" + type, store, PASSWORD));
            trustStore("all-" + type);
            store = create(type);
            store.setKeyEntry("a-dsa", dsa.keys.getPrivate(), PASSWORD.toCharArray(), new Certificate[] {dsa.x509()});
            store.setKeyEntry("node", key, PASSWORD.toCharArray(), chain);
            store.setKeyEntry("second", second.keys.getPrivate(), PASSWORD.toCharArray(), new Certificate[] {second.x509()});
            keyStore(save("three-keys-" + type, store, PASSWORD));
        }
        KeyStore store = create("java.p12");
        store.setKeyEntry("node", key, KEY_PASSWORD.toCharArray(), chain);
        keyStore("key-password", save("key-password.p12", store, PASSWORD), "key.password=" + KEY_PASSWORD);
        keyStore("key-password-missing", "key-password.p12");
        store.setKeyEntry("node", key, PASSWORD.toCharArray(), chain);
        store.setKeyEntry("secret", new javax.crypto.spec.SecretKeySpec(new byte[16], "AES"), PASSWORD.toCharArray(), null);
        keyStore(save("secret.p12", store, PASSWORD));
        for (String[] c : new String[][] {{"latin1", "gr\u00fcn-S3cret"}, {"cyrillic", "\u043a\u043b\u044e\u0447-S3cret"}}) {
            store = create("java.jks");
            store.setKeyEntry("node", key, c[1].toCharArray(), chain);
            keyStore(c[0] + "-password", save(c[0] + ".jks", store, c[1]), "keystore.password=" + c[1]);
        }
        for (String[] c : new String[][] {{"RSASSA-PSS", "2048"}, {"Ed448", "448"}, {"Ed25519", "255"}}) {
            Chains.Cert cert = Chains.leaf(Chains.root).key(c[0], Integer.parseInt(c[1]));
            store = create("java.p12");
            store.setKeyEntry("node", cert.keys.getPrivate(), PASSWORD.toCharArray(), new Certificate[] {cert.x509()});
            keyStore(save(c[0].toLowerCase() + ".p12", store, PASSWORD));
        }
    }

    static KeyStore create(String type) throws Exception {
        KeyStore store = type.startsWith("bouncy") ? KeyStore.getInstance("PKCS12", BC) : KeyStore.getInstance(type.endsWith("jks") ? "JKS" : "PKCS12");
        store.load(null, null);
        return store;
    }

    static String save(String file, KeyStore store, String password) throws Exception {
        try (OutputStream out = Files.newOutputStream(Corpus.dir.resolve(file))) {
            store.store(out, password.toCharArray());
        }
        return file;
    }

    /** Runs a command whose last argument is the file that it writes. */
    static String run(String file, String command) throws Exception {
        Process process = new ProcessBuilder((command + " " + file).split(" ")).directory(Corpus.dir.toFile()).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes());
        if (process.waitFor() != 0) throw new IllegalStateException(command + ": " + output);
        return file;
    }

    static void keyStore(String file) throws Exception { keyStore(file, file); }
    static void trustStore(String file) throws Exception { trustStore(file, file); }

    static void keyStore(String name, String file, String... more) throws Exception {
        Corpus.add(new Corpus.Case("keys/" + name, store("keystore", file, more), Corpus.settings(Corpus.pemTrust("root.pem")), "localhost", null, null));
    }

    static void trustStore(String name, String file, String... more) throws Exception {
        Corpus.add(new Corpus.Case("trust/" + name, Corpus.settings(Corpus.pemKeys("regular.pem")), store("truststore", file, more), "localhost", null, null));
    }

    static Map<String, String> store(String kind, String file, String... more) {
        List<String> pairs = new ArrayList<>(List.of(kind + ".location=" + file));
        if (!file.endsWith(".pem")) pairs.add(kind + ".password=" + PASSWORD);
        pairs.addAll(List.of(more));
        return Corpus.settings(pairs.toArray(String[]::new));
    }
}
