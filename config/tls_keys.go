package config

var (
	guardTLSProvider = Support{Guard, "klamm cannot load Java's security providers or TLS engines, and uses Go's TLS"}
	systemRandom     = Support{NotApplicable, "klamm takes random numbers from the operating system"}
)

// tlsKeys are the broker keys of TLS.
var tlsKeys = []Key{
	{Name: "security.providers", Type: String, Null: true, Support: guardTLSProvider, Doc: "Java classes that add cryptographic providers."},
	{Name: "ssl.allow.dn.changes", Type: Boolean, Default: "false", Support: honoured, Doc: "Whether a replacement certificate may have another distinguished name."},
	{Name: "ssl.allow.san.changes", Type: Boolean, Default: "false", Support: honoured, Doc: "Whether a replacement certificate may have other subject alternative names."},
	{Name: "ssl.cipher.suites", Type: List, Valid: itemList{orEmpty: true}, Support: honoured, Doc: "Cipher suites that TLS connections may use."},
	{Name: "ssl.client.auth", Type: String, Default: "none", Valid: oneOf{"required", "requested", "none"}, Support: honoured, Doc: "Whether TLS listeners request or require a client certificate."},
	{Name: "ssl.enabled.protocols", Type: List, Default: "TLSv1.2,TLSv1.3", Valid: itemList{}, Support: honoured, Doc: "TLS versions that connections may use."},
	{Name: "ssl.endpoint.identification.algorithm", Type: String, Default: "https", Support: honoured, Doc: "How a server's host name is checked against its certificate: https, or empty for no check."},
	{Name: "ssl.engine.factory.class", Type: Class, Null: true, Support: guardTLSProvider, Doc: "Java class that creates TLS engines."},
	{Name: "ssl.key.password", Type: Password, Null: true, Support: honoured, Doc: "Password of the private key."},
	{Name: "ssl.keymanager.algorithm", Type: String, Default: "SunX509", Support: honoured, Doc: "How the node's certificate is selected. SunX509 and PKIX have the same effect; other values are refused."},
	{Name: "ssl.keystore.certificate.chain", Type: Password, Null: true, Support: honoured, Doc: "The node's certificate chain, in PEM format."},
	{Name: "ssl.keystore.key", Type: Password, Null: true, Support: honoured, Doc: "The node's private key, in PEM format."},
	{Name: "ssl.keystore.location", Type: String, Null: true, Support: honoured, Doc: "Path of the key store."},
	{Name: "ssl.keystore.password", Type: Password, Null: true, Support: honoured, Doc: "Password of the key store."},
	{Name: "ssl.keystore.type", Type: String, Default: "JKS", Support: honoured, Doc: "Format of the key store: JKS, PKCS12 or PEM. klamm recognizes these by content."},
	{Name: "ssl.principal.mapping.rules", Type: String, Default: "DEFAULT", Support: honoured, Doc: "Rules that turn certificate subjects into user names."},
	{Name: "ssl.protocol", Type: String, Default: "TLSv1.3", Support: honoured, Doc: "Highest TLS version of outgoing connections."},
	{Name: "ssl.provider", Type: String, Null: true, Support: guardTLSProvider, Doc: "Java provider that implements TLS."},
	{Name: "ssl.secure.random.implementation", Type: String, Null: true, Support: systemRandom, Doc: "Java random number generator used for TLS."},
	{Name: "ssl.trustmanager.algorithm", Type: String, Default: "PKIX", Support: honoured, Doc: "How certificates are validated. PKIX and SunX509 have the same effect; other values are refused."},
	{Name: "ssl.truststore.certificates", Type: Password, Null: true, Support: honoured, Doc: "Trusted certificates, in PEM format."},
	{Name: "ssl.truststore.location", Type: String, Null: true, Support: honoured, Doc: "Path of the trust store."},
	{Name: "ssl.truststore.password", Type: Password, Null: true, Support: honoured, Doc: "Password of the trust store."},
	{Name: "ssl.truststore.type", Type: String, Default: "JKS", Support: honoured, Doc: "Format of the trust store: JKS, PKCS12 or PEM. klamm recognizes these by content."},
}
