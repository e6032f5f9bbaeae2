package config

// tlsKeys are the broker keys of TLS.
var tlsKeys = []Key{
	{Name: "security.providers", Type: String, Null: true, Support: noTLS, Doc: "Java classes that add cryptographic providers."},
	{Name: "ssl.allow.dn.changes", Type: Boolean, Default: "false", Support: noTLS, Doc: "Whether a replacement certificate may have another distinguished name."},
	{Name: "ssl.allow.san.changes", Type: Boolean, Default: "false", Support: noTLS, Doc: "Whether a replacement certificate may have other subject alternative names."},
	{Name: "ssl.cipher.suites", Type: List, Valid: itemList{orEmpty: true}, Support: noTLS, Doc: "Cipher suites that TLS connections may use."},
	{Name: "ssl.client.auth", Type: String, Default: "none", Valid: oneOf{"required", "requested", "none"}, Support: noTLS, Doc: "Whether TLS listeners request or require a client certificate."},
	{Name: "ssl.enabled.protocols", Type: List, Default: "TLSv1.2,TLSv1.3", Valid: itemList{}, Support: noTLS, Doc: "TLS versions that connections may use."},
	{Name: "ssl.endpoint.identification.algorithm", Type: String, Default: "https", Support: noTLS, Doc: "How a server's host name is checked against its certificate."},
	{Name: "ssl.engine.factory.class", Type: Class, Null: true, Support: noTLS, Doc: "Java class that creates TLS engines."},
	{Name: "ssl.key.password", Type: Password, Null: true, Support: noTLS, Doc: "Password of the private key."},
	{Name: "ssl.keymanager.algorithm", Type: String, Default: "SunX509", Support: noTLS, Doc: "Java algorithm that selects the node's certificate."},
	{Name: "ssl.keystore.certificate.chain", Type: Password, Null: true, Support: noTLS, Doc: "The node's certificate chain, in PEM format."},
	{Name: "ssl.keystore.key", Type: Password, Null: true, Support: noTLS, Doc: "The node's private key, in PEM format."},
	{Name: "ssl.keystore.location", Type: String, Null: true, Support: noTLS, Doc: "Path of the key store."},
	{Name: "ssl.keystore.password", Type: Password, Null: true, Support: noTLS, Doc: "Password of the key store."},
	{Name: "ssl.keystore.type", Type: String, Default: "JKS", Support: noTLS, Doc: "Format of the key store."},
	{Name: "ssl.principal.mapping.rules", Type: String, Default: "DEFAULT", Support: noTLS, Doc: "Rules that turn certificate subjects into user names."},
	{Name: "ssl.protocol", Type: String, Default: "TLSv1.3", Support: noTLS, Doc: "TLS version with which Java's TLS context is created."},
	{Name: "ssl.provider", Type: String, Null: true, Support: noTLS, Doc: "Java provider that implements TLS."},
	{Name: "ssl.secure.random.implementation", Type: String, Null: true, Support: noTLS, Doc: "Java random number generator used for TLS."},
	{Name: "ssl.trustmanager.algorithm", Type: String, Default: "PKIX", Support: noTLS, Doc: "Java algorithm that validates certificates."},
	{Name: "ssl.truststore.certificates", Type: Password, Null: true, Support: noTLS, Doc: "Trusted certificates, in PEM format."},
	{Name: "ssl.truststore.location", Type: String, Null: true, Support: noTLS, Doc: "Path of the trust store."},
	{Name: "ssl.truststore.password", Type: Password, Null: true, Support: noTLS, Doc: "Password of the trust store."},
	{Name: "ssl.truststore.type", Type: String, Default: "JKS", Support: noTLS, Doc: "Format of the trust store."},
}
