package grammar

// The client properties that klamm's commands know and brokers do not have, separated by spaces.
// docs/reference/commands.md is generated from these lists.
const (
	// ClientKeys are those of Java's clients.
	ClientKeys = "bootstrap.servers bootstrap.controllers client.id security.protocol sasl.mechanism sasl.oauthbearer.header.urlencode"
	// RegistryKeys have the names of Confluent's serializers.
	RegistryKeys = `schema.registry.url basic.auth.credentials.source basic.auth.user.info bearer.auth.token
		bearer.auth.credentials.source schema.registry.basic.auth.credentials.source schema.registry.basic.auth.user.info`
	// LibrdkafkaKeys are those of its keys that Java lacks, and that the commands honour.
	LibrdkafkaKeys = `metadata.broker.list sasl.mechanisms sasl.username sasl.password enable.ssl.certificate.verification
		ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem
		sasl.kerberos.principal sasl.kerberos.keytab sasl.oauthbearer.method sasl.oauthbearer.client.id sasl.oauthbearer.client.secret
		sasl.oauthbearer.extensions sasl.oauthbearer.config enable.sasl.oauthbearer.unsecure.jwt`
	// OpenSSLKeys are the keys of librdkafka that the commands refuse.
	OpenSSLKeys = "ssl.crl.location ssl.engine.location ssl.engine.id ssl.providers ssl.curves.list ssl.sigalgs.list"
)
