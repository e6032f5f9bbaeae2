import java.math.BigInteger;
import java.security.*;
import java.security.cert.X509Certificate;
import java.time.Instant;
import java.util.*;
import org.bouncycastle.asn1.*;
import org.bouncycastle.asn1.misc.*;
import org.bouncycastle.asn1.x500.*;
import org.bouncycastle.asn1.x500.style.BCStyle;
import org.bouncycastle.asn1.x509.*;
import org.bouncycastle.cert.*;
import org.bouncycastle.cert.jcajce.*;
import org.bouncycastle.operator.ContentSigner;
import org.bouncycastle.operator.jcajce.JcaContentSignerBuilder;

/** Chains with the irregularities of real CAs. Each is presented by a client and by a server. */
class Chains {
    /** A certificate that is described by chained calls, and issued when it is first used. */
    static class Cert {
        X500Name subject, issuerName;
        Cert issuer;
        KeyPair keys;
        String hash = "SHA256", from = "2020", until = "2120";
        BigInteger serial = new BigInteger(64, new SecureRandom());
        boolean version1;
        final Map<ASN1ObjectIdentifier, Extension> extensions = new LinkedHashMap<>();
        private X509CertificateHolder issued;

        Cert(String subject, Cert issuer) throws Exception {
            this.subject = new X500Name(subject);
            this.issuer = issuer;
            key("EC", 256);
        }

        Cert key(String algorithm, int bits) throws Exception {
            KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm);
            generator.initialize(bits);
            keys = generator.generateKeyPair();
            return this;
        }

        Cert with(ASN1ObjectIdentifier oid, boolean critical, ASN1Encodable value) throws Exception {
            extensions.put(oid, Extension.create(oid, critical, value));
            return this;
        }

        Cert and(java.util.function.Consumer<Cert> change) {
            change.accept(this);
            return this;
        }

        Cert expired() { return and(c -> c.until = "2021"); }
        Cert usage(int bits) throws Exception { return with(Extension.keyUsage, true, new KeyUsage(bits)); }
        Cert only(KeyPurposeId purpose) throws Exception { return with(Extension.extendedKeyUsage, false, new ExtendedKeyUsage(purpose)); }
        Cert names(GeneralName... names) throws Exception { return with(Extension.subjectAlternativeName, false, new GeneralNames(names)); }

        Cert permits(boolean critical, GeneralName name) throws Exception {
            return with(Extension.nameConstraints, critical, new NameConstraints(new GeneralSubtree[] {new GeneralSubtree(name)}, null));
        }

        X509CertificateHolder holder() throws Exception {
            if (issued != null) return issued;
            Cert ca = issuer == null ? this : issuer;
            X500Name name = issuerName == null ? ca.subject : issuerName;
            Date start = Date.from(Instant.parse(from + "-01-01T00:00:00Z")), end = Date.from(Instant.parse(until + "-01-01T00:00:00Z"));
            String algorithm = ca.keys.getPrivate().getAlgorithm();
            ContentSigner signer = new JcaContentSignerBuilder(hash.contains("with") ? hash
                    : algorithm.equals("EdDSA") ? "Ed25519" : hash + "with" + algorithm.replace("EC", "ECDSA"))
                .setProvider(Stores.BC).build(ca.keys.getPrivate());
            if (version1) return issued = new JcaX509v1CertificateBuilder(name, serial, start, end, subject, keys.getPublic()).build(signer);
            X509v3CertificateBuilder builder = new JcaX509v3CertificateBuilder(name, serial, start, end, subject, keys.getPublic());
            for (Extension e : extensions.values()) builder.addExtension(e);
            return issued = builder.build(signer);
        }

        X509Certificate x509() throws Exception { return new JcaX509CertificateConverter().getCertificate(holder()); }
        String pem() throws Exception { return Chains.pem("CERTIFICATE", holder().getEncoded()); }
        String keyPem() { return Chains.pem("PRIVATE KEY", keys.getPrivate().getEncoded()); }
    }

    static String pem(String kind, byte[] der) {
        return "-----BEGIN " + kind + "-----\n" + Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(der) + "\n-----END " + kind + "-----\n";
    }

    static Cert ca(String name, Cert issuer) throws Exception {
        return new Cert("CN=" + name, issuer).with(Extension.basicConstraints, true, new BasicConstraints(true));
    }

    static Cert leaf(Cert issuer) throws Exception { return new Cert("O=acme,CN=peer", issuer).names(dns("localhost")); }
    static GeneralName dns(String name) { return new GeneralName(GeneralName.dNSName, name); }
    static X500Name commonName(ASN1Encodable value) { return new X500Name(new RDN[] {new RDN(BCStyle.CN, value)}); }

    /** The regular CA, and its certificate for the side that a case is not about. */
    static Cert root, regular;

    static void generate() throws Exception {
        root = ca("root", null);
        regular = leaf(root);
        Corpus.write("root.pem", root.pem());
        Corpus.write("regular.pem", regular.keyPem() + regular.pem());
        anchors();
        intermediates();
        leaves();
        algorithms();
        hosts();
    }

    static void anchors() throws Exception {
        chain("regular-chain", leaf(ca("issuing", root)));
        chain("expired-root", leaf(ca("old root", null).expired()));
        chain("future-root", leaf(ca("new root", null).and(c -> c.from = "2110")));
        chain("expired-self-signed", leaf(null).expired());
        chain("version-1-root", leaf(ca("v1", null).and(c -> c.version1 = true)));
        chain("root-is-no-ca", leaf(new Cert("CN=plain", null).names(dns("plain"))));
        chain("root-may-not-sign", leaf(ca("limited", null).usage(KeyUsage.digitalSignature)));
        chain("root-path-length", leaf(ca("issuing", ca("short", null).with(Extension.basicConstraints, true, new BasicConstraints(0)))));
        chain("root-unknown-critical", leaf(ca("odd", null).with(new ASN1ObjectIdentifier("1.2.3.4"), true, DERNull.INSTANCE)));
        chain("root-name-constraints", leaf(ca("constrained", null).permits(true, dns("example.test"))));
        chain("root-negative-serial", leaf(ca("negative", null).and(c -> c.serial = c.serial.negate())));
        Cert issuing = ca("issuing", root), issued = leaf(issuing);
        present("trusted-intermediate", issuing.pem(), issued);
        present("missing-intermediate", root.pem(), issued);
        present("impostor-root", ca("root", null).pem(), leaf(root));
        Cert forged = leaf(null).and(c -> c.subject = regular.subject);
        present("impostor-self-signed", leaf(null).pem(), forged);
        Cert oldRoot = ca("old root", null).expired(), cross = ca("root", oldRoot).expired().and(c -> c.keys = root.keys);
        present("expired-cross-signature", root.pem(), issued, issuing, cross);
        Cert unreadable = ca("x", null).and(c -> c.subject = commonName(new DERPrintableString("under_score")));
        present("unreadable-root-beside", unreadable.pem() + root.pem(), leaf(root));
        present("dsa-root-beside", ca("dsa", null).key("DSA", 2048).pem() + root.pem(), leaf(root));
    }

    static void intermediates() throws Exception {
        chain("intermediate-server-only", leaf(ca("issuing", root).only(KeyPurposeId.id_kp_serverAuth)));
        chain("intermediate-expired", leaf(ca("issuing", root).expired()));
        chain("intermediate-is-no-ca", leaf(leaf(root).and(c -> c.subject = new X500Name("CN=other"))));
        chain("intermediate-may-not-sign", leaf(ca("issuing", root).usage(KeyUsage.digitalSignature)));
        chain("intermediate-path-length", leaf(ca("lower", ca("upper", root).with(Extension.basicConstraints, true, new BasicConstraints(0)))));
        chain("intermediate-other-domain", leaf(ca("issuing", root).permits(true, dns("example.test"))));
        chain("intermediate-own-subjects", leaf(ca("issuing", root).permits(true, new GeneralName(new X500Name("O=acme")))));
        chain("intermediate-other-subjects", leaf(ca("issuing", root).permits(false, new GeneralName(new X500Name("O=other")))));
        chain("intermediate-other-common-name", new Cert("CN=localhost", ca("issuing", root).permits(true, dns("example.test"))));
        chain("intermediate-own-common-name", new Cert("CN=localhost", ca("issuing", root).permits(true, dns("localhost"))));
        Cert printable = ca("x", null).and(c -> c.subject = commonName(new DERPrintableString("Acme Root")));
        chain("issuer-other-string-type", leaf(printable).and(c -> c.issuerName = commonName(new DERUTF8String("Acme Root"))));
        chain("issuer-other-case", leaf(printable).and(c -> c.issuerName = commonName(new DERPrintableString("ACME  root"))));
        chain("issuer-other-name", leaf(printable).and(c -> c.issuerName = commonName(new DERPrintableString("Acme Root 2"))));
    }

    static void leaves() throws Exception {
        chain("expired", leaf(root).expired());
        chain("version-1", new Cert("CN=localhost", root).and(c -> c.version1 = true));
        chain("negative-serial", leaf(root).and(c -> c.serial = c.serial.negate()));
        chain("long-serial", leaf(root).and(c -> c.serial = c.serial.shiftLeft(200)));
        chain("server-only", leaf(root).only(KeyPurposeId.id_kp_serverAuth));
        chain("client-only", leaf(root).only(KeyPurposeId.id_kp_clientAuth));
        chain("any-purpose", leaf(root).only(KeyPurposeId.anyExtendedKeyUsage));
        chain("may-not-sign", leaf(root).key("RSA", 2048).usage(KeyUsage.keyEncipherment));
        chain("netscape-server", leaf(root).with(MiscObjectIdentifiers.netscapeCertType, false, new NetscapeCertType(NetscapeCertType.sslServer)));
        chain("netscape-client", leaf(root).with(MiscObjectIdentifiers.netscapeCertType, false, new NetscapeCertType(NetscapeCertType.sslClient)));
        chain("unknown-critical", leaf(root).with(new ASN1ObjectIdentifier("1.2.3.4"), true, DERNull.INSTANCE));
        GeneralName user = new GeneralName(GeneralName.otherName, new OtherName(new ASN1ObjectIdentifier("1.3.6.1.4.1.311.20.2.3"), new DERUTF8String("a@b")));
        chain("windows-user-name", new Cert("CN=localhost", root).with(Extension.subjectAlternativeName, true, new GeneralNames(user)));
        chain("underscore-in-printable", leaf(root).and(c -> c.subject = commonName(new DERPrintableString("app_1"))));
        chain("underscore-in-other-host", leaf(root).names(dns("localhost"), dns("my_host")));
    }

    static void algorithms() throws Exception {
        Cert rsa = ca("rsa", null).key("RSA", 2048).and(c -> c.hash = "SHA1");
        chain("sha1-root", leaf(rsa));
        chain("sha1-signature", leaf(rsa).and(c -> c.hash = "SHA1"));
        chain("md5-signature", leaf(rsa).and(c -> c.hash = "MD5"));
        chain("pss-signature", leaf(rsa).and(c -> c.hash = "SHA256withRSAandMGF1"));
        chain("rsa-1024", leaf(root).key("RSA", 1024));
        chain("rsa-512-ca", leaf(ca("weak", root).key("RSA", 512)));
        chain("p521", leaf(root).key("EC", 521));
        chain("ed25519-ca", leaf(ca("edwards", null).key("Ed25519", 255)));
    }

    static void hosts() throws Exception {
        for (String[] c : new String[][] {
            {"wildcard", "*.example.test", "b1.example.test"}, {"wildcard-two-labels", "*.example.test", "a.b1.example.test"},
            {"partial-wildcard", "b*.example.test", "b1.example.test"}, {"partial-wildcard-other", "b*.example.test", "c1.example.test"},
            {"upper-case", "B1.Example.Test", "b1.example.test"},
        }) {
            Cert cert = leaf(root).names(dns(c[1]));
            String file = Corpus.write("host-" + c[0] + ".pem", cert.keyPem() + cert.pem());
            Corpus.add(new Corpus.Case("host/" + c[0], Corpus.settings(Corpus.pemKeys(file)), Corpus.settings(Corpus.pemTrust("root.pem")), c[2], null, null));
        }
    }

    /** Presents a certificate with its intermediates to a peer that trusts its root. */
    static void chain(String name, Cert cert) throws Exception {
        List<Cert> sent = new ArrayList<>(List.of(cert));
        Cert top = cert;
        while (top.issuer != null) {
            top = top.issuer;
            if (top.issuer != null) sent.add(top);
        }
        present(name, top.pem(), sent.toArray(Cert[]::new));
    }

    static void present(String name, String trusted, Cert... sent) throws Exception {
        StringBuilder text = new StringBuilder(sent[0].keyPem());
        for (Cert c : sent) text.append(c.pem());
        String keys = Corpus.pemKeys(Corpus.write(name + ".pem", text.toString()));
        String trust = Corpus.pemTrust(trusted.equals(root.pem()) ? "root.pem" : Corpus.write(name + ".trust.pem", trusted));
        Corpus.add(new Corpus.Case("client/" + name, Corpus.settings(Corpus.pemKeys("regular.pem"), trust, "client.auth=required"),
            Corpus.settings(keys, Corpus.pemTrust("root.pem")), "localhost", null, null));
        Corpus.add(new Corpus.Case("server/" + name, Corpus.settings(keys), Corpus.settings(trust), "localhost", null, null));
    }
}
