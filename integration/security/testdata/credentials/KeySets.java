import java.math.BigInteger;
import java.security.*;
import java.security.interfaces.ECPublicKey;
import java.util.*;
import java.util.function.Consumer;
import org.jose4j.jwk.*;
import org.jose4j.jws.JsonWebSignature;

/** JSON Web Key Sets with the irregularities of real identity providers, each with a token. */
class KeySets {
    static final Base64.Encoder URL = Base64.getUrlEncoder().withoutPadding();

    static void generate() throws Exception {
        Chains.Cert rsa = new Chains.Cert("CN=provider", null).key("RSA", 2048).and(c -> c.serial = c.serial.negate());
        byte[] der = rsa.holder().getEncoded(), sha1 = MessageDigest.getInstance("SHA-1").digest(der);
        byte[] modulus = Base64.getUrlDecoder().decode((String) members(rsa).get("n"));
        String sha256 = Base64.getUrlEncoder().encodeToString(MessageDigest.getInstance("SHA-256").digest(der));
        add("rsa", rsa, "RS256", k -> {});
        add("n-padded", rsa, "RS256", k -> k.put("n", Base64.getUrlEncoder().encodeToString(modulus)));
        add("n-standard-base64", rsa, "RS256", k -> k.put("n", Base64.getEncoder().encodeToString(modulus)));
        add("n-line-breaks", rsa, "RS256", k -> k.put("n", Base64.getMimeEncoder().encodeToString(modulus)));
        add("n-sign-byte", rsa, "RS256", k -> k.put("n", URL.encodeToString(new BigInteger(1, modulus).toByteArray())));
        add("n-missing", rsa, "RS256", k -> k.remove("n"));
        add("e-leading-zero", rsa, "RS256", k -> k.put("e", "AAEAAQ"));
        add("x5t-padded", rsa, "RS256", k -> k.put("x5t", Base64.getUrlEncoder().encodeToString(sha1)));
        add("x5t-hexadecimal", rsa, "RS256", k -> k.put("x5t", HexFormat.of().formatHex(sha1)));
        add("x5t-s256-padded", rsa, "RS256", k -> k.put("x5t#S256", sha256));
        add("x5c-negative-serial", rsa, "RS256", k -> k.put("x5c", List.of(Base64.getEncoder().encodeToString(der))));
        add("x5c-empty", rsa, "RS256", k -> k.put("x5c", List.of()));
        add("x5c-garbage", rsa, "RS256", k -> k.put("x5c", List.of("AAAA")));
        add("alg-rsa", rsa, "RS256", k -> k.put("alg", "RSA"));
        add("alg-other", rsa, "PS384", k -> k.put("alg", "RS256"));
        add("null-members", rsa, "RS256", k -> List.of("use", "alg", "x5c", "key_ops").forEach(name -> k.put(name, null)));
        add("use-enc", rsa, "RS256", k -> k.put("use", "enc"));
        add("use-empty", rsa, "RS256", k -> k.put("use", ""));
        add("key-ops-verify", rsa, "RS256", k -> k.put("key_ops", List.of("sign", "verify")));
        add("key-ops-encrypt", rsa, "RS256", k -> k.put("key_ops", List.of("encrypt")));
        add("other-id", rsa, "RS256", k -> k.put("kid", "other"));
        Chains.Cert weak = new Chains.Cert("CN=provider", null).key("RSA", 1024);
        add("rsa-1024", weak, "RS256", k -> {});
        add("rsa-2047", new Chains.Cert("CN=provider", null).key("RSA", 2047), "RS256", k -> {});
        Map<String, Object> weakMembers = members(weak);
        add("other-key", weak, "RS256", k -> k.put("n", URL.encodeToString(modulus)));
        weakMembers.put("kid", "weak");
        write("unusable-beside", List.of(Map.of("kty", "AKP", "kid", "new"), Map.of("kty", "RSA"), weakMembers, members(rsa)), rsa.keys.getPrivate(), "RS256");

        Chains.Cert ec = new Chains.Cert("CN=provider", null);
        while (point(ec).getAffineX().bitLength() > 247 || point(ec).getAffineY().bitLength() < 256) ec.key("EC", 256);
        add("ec", ec, "ES256", k -> {});
        add("ec-short-coordinate", ec, "ES256", k -> k.put("x", URL.encodeToString(point(ec).getAffineX().toByteArray())));
        add("ec-sign-byte", ec, "ES256", k -> k.put("y", URL.encodeToString(point(ec).getAffineY().toByteArray())));
        add("ec-off-curve", ec, "ES256", k -> k.put("y", k.get("x")));
        add("ec-p521", new Chains.Cert("CN=provider", null).key("EC", 521), "ES512", k -> {});
        add("ed25519", new Chains.Cert("CN=provider", null).key("Ed25519", 255), "EdDSA", k -> {});
        add("ed448", new Chains.Cert("CN=provider", null).key("Ed448", 448), "EdDSA", k -> {});
        byte[] secret = new byte[32];
        write("shared-secret", List.of(Map.of("kty", "oct", "kid", "k", "k", URL.encodeToString(secret))), new org.jose4j.keys.HmacKey(secret), "HS256");
    }

    static java.security.spec.ECPoint point(Chains.Cert c) { return ((ECPublicKey) c.keys.getPublic()).getW(); }

    static Map<String, Object> members(Chains.Cert c) throws Exception {
        Map<String, Object> members = PublicJsonWebKey.Factory.newPublicJwk(c.keys.getPublic()).toParams(JsonWebKey.OutputControlLevel.PUBLIC_ONLY);
        members.put("kid", "k");
        return members;
    }

    static void add(String name, Chains.Cert signer, String algorithm, Consumer<Map<String, Object>> change) throws Exception {
        Map<String, Object> members = members(signer);
        change.accept(members);
        write(name, List.of(members), signer.keys.getPrivate(), algorithm);
    }

    static void write(String name, List<Map<String, ?>> keys, Key signer, String algorithm) throws Exception {
        JsonWebSignature token = new JsonWebSignature();
        token.setPayload("{\"sub\":\"alice\",\"iss\":\"provider\",\"aud\":\"kafka\",\"iat\":1600000000,\"exp\":4700000000}");
        token.setKeyIdHeaderValue("k");
        token.setAlgorithmHeaderValue(algorithm);
        token.setKey(signer);
        token.setDoKeyValidation(false);
        String file = Corpus.write(name + ".jwks", Corpus.JSON.writeValueAsString(Map.of("keys", keys)) + "\n");
        Corpus.add(new Corpus.Case("oauth/" + name, null, null, null, file, token.getCompactSerialization()));
    }
}
