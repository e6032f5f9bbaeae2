#!/bin/sh
# Recreates the stores with keytool and openssl, in the ways that operators make them.
# subjects.txt is Java's text for the certificates in subjects.pem.
set -eu
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12 ./*.pem ./*.der ./*.jceks
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
store=store-S3cret key=key-S3cret

openssl req -x509 -newkey rsa:2048 -nodes -keyout "$work/ca.key" -out ca.pem -subj /CN=ca -days 36500
sign() { openssl x509 -req -CA ca.pem -CAkey "$work/ca.key" -set_serial 2 -days 36500; }
openssl x509 -in ca.pem -outform DER -out ca.der

# Kafka's manual: the CA is an entry of the key store, and the certificate has only a common name.
keytool -genkeypair -keystore node.jks -storetype JKS -storepass $store -keypass $key -alias node -keyalg RSA -dname CN=localhost
keytool -certreq -keystore node.jks -storepass $store -keypass $key -alias node | sign >"$work/node.pem"
keytool -importcert -noprompt -keystore node.jks -storepass $store -alias CARoot -file ca.pem
keytool -importcert -noprompt -keystore node.jks -storepass $store -keypass $key -alias node -file "$work/node.pem"
keytool -importkeystore -srckeystore node.jks -srcstorepass $store -srcalias node -srckeypass $key \
	-destkeystore node.p12 -deststoretype PKCS12 -deststorepass $store -destkeypass $store
keytool -importcert -noprompt -keystore node.p12 -storepass $store -alias CARoot -file ca.pem
for type in jks:JKS p12:PKCS12 jceks:JCEKS; do
	keytool -importcert -noprompt -keystore "trust.${type%:*}" -storetype "${type#*:}" -storepass $store -alias ca -file ca.pem
done

openssl ecparam -genkey -name prime256v1 -out sec1.pem
openssl req -new -key sec1.pem -subj /CN=localhost | sign >cert.pem
openssl pkcs8 -topk8 -in sec1.pem -passout pass:$key -v1 PBE-SHA1-3DES -out 3des.pem
openssl pkcs8 -topk8 -in sec1.pem -passout pass:$key -v2 aes-256-cbc -out aes.pem
openssl pkcs8 -topk8 -in sec1.pem -passout pass:$key -v2 des3 -v2prf hmacWithSHA1 -out pbes2-3des.pem
openssl pkcs8 -topk8 -in sec1.pem -passout pass:$key -scrypt -out scrypt.pem
openssl ec -in sec1.pem -passout pass:$key -aes128 -out traditional.pem
openssl pkcs12 -export -inkey sec1.pem -in cert.pem -certfile ca.pem -passout pass:$store -out openssl.p12
openssl pkcs12 -export -legacy -inkey sec1.pem -in cert.pem -passout pass:$store -out legacy.p12
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:$store -out unmarked.p12

for subject in '/DC=org/DC=example/OU=People/UID=joe/CN=Joe Smith' '/C=DE/ST=Bayern/L=München/street=Weg 1/O=A, B \+ C/CN=a=b<c>#;"\\' \
	'/CN= padded  /emailAddress=a@example.org/serialNumber=12/title=Dr' '/O=x/CN=b+OU=a/CN=#1'; do
	openssl req -x509 -key sec1.pem -utf8 -subj "$subject" -days 1
done >subjects.pem
cat >"$work/Subjects.java" <<'JAVA'
import java.security.cert.*;
class Subjects {
    public static void main(String[] args) throws Exception {
        for (var cert : CertificateFactory.getInstance("X.509").generateCertificates(System.in))
            System.out.write((((X509Certificate) cert).getSubjectX500Principal().getName() + "\n").getBytes("UTF-8"));
    }
}
JAVA
java "$work/Subjects.java" <subjects.pem >subjects.txt
