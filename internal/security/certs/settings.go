package certs

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
)

const (
	keyStoreLocation   = "ssl.keystore.location"
	keyStorePassword   = "ssl.keystore.password"
	keyStoreKey        = "ssl.keystore.key"
	keyStoreChain      = "ssl.keystore.certificate.chain"
	keyPassword        = "ssl.key.password"
	trustStoreLocation = "ssl.truststore.location"
	trustStorePassword = "ssl.truststore.password"
	trustStoreInline   = "ssl.truststore.certificates"
	allowDNChanges     = "ssl.allow.dn.changes"
	allowSANChanges    = "ssl.allow.san.changes"
)

// values reads trimmed settings.
type values config.Lookup

func (v values) text(key, fallback string) string {
	if v != nil {
		if value, ok := v(key); ok {
			return strings.TrimSpace(value)
		}
	}
	return fallback
}

// choice returns the option that the key names, in the spelling of options. The
// first option is the default.
func (v values) choice(key string, options ...string) (string, error) {
	value := v.text(key, options[0])
	i := slices.IndexFunc(options, func(option string) bool { return strings.EqualFold(option, value) })
	if i < 0 {
		return "", fmt.Errorf("%s=%s is not supported; expected one of %q", key, value, options)
	}
	return options[i], nil
}

func (v values) list(key string) []string {
	return strings.FieldsFunc(v.text(key, ""), func(c rune) bool { return c == ',' || c <= ' ' })
}

// storeSettings say where a key store or a trust store is.
type storeSettings struct {
	locationKey, inlineKey, passwordKey string

	path        string
	inline      string // PEM text
	password    string
	keyPassword string
}

func (s storeSettings) isSet() bool { return s.path != "" || s.inline != "" }

// String names the store in errors.
func (s storeSettings) String() string {
	if s.path != "" {
		return s.locationKey + "=" + s.path
	}
	return s.inlineKey
}

func (s storeSettings) validate() error {
	switch {
	case s.path != "" && s.inline != "":
		return fmt.Errorf("both %s and %s are set; remove one", s.locationKey, s.inlineKey)
	case !s.isSet() && s.password != "":
		return fmt.Errorf("%s is set, but %s is not", s.passwordKey, s.locationKey)
	}
	return nil
}

// settings are what servers and clients have in common.
type settings struct {
	keyStore, trustStore storeSettings
	protocols            protocols
	allowDNChanges       bool
	allowSANChanges      bool
	// asksForCertificates is set if ssl.client.auth is on. Peers usually have the same setting.
	asksForCertificates bool
}

func readSettings(v values) (settings, error) {
	s := settings{
		keyStore: storeSettings{
			locationKey: keyStoreLocation, inlineKey: keyStoreKey, passwordKey: keyStorePassword,
			path: v.text(keyStoreLocation, ""), password: v.text(keyStorePassword, ""), keyPassword: v.text(keyPassword, ""),
		},
		trustStore: storeSettings{
			locationKey: trustStoreLocation, inlineKey: trustStoreInline, passwordKey: trustStorePassword,
			path: v.text(trustStoreLocation, ""), password: v.text(trustStorePassword, ""), inline: v.text(trustStoreInline, ""),
		},
	}
	var errs []error
	choice := func(key string, options ...string) string {
		value, err := v.choice(key, options...)
		errs = append(errs, err)
		return value
	}
	switch key, chain := v.text(keyStoreKey, ""), v.text(keyStoreChain, ""); {
	case key != "" && chain != "":
		s.keyStore.inline = key + "\n" + chain
	case key != "":
		errs = append(errs, fmt.Errorf("%s is set, but %s is not", keyStoreKey, keyStoreChain))
	case chain != "":
		errs = append(errs, fmt.Errorf("%s is set, but %s is not", keyStoreChain, keyStoreKey))
	}
	s.allowDNChanges = choice(allowDNChanges, "false", "true") == "true"
	s.allowSANChanges = choice(allowSANChanges, "false", "true") == "true"
	s.asksForCertificates = !strings.EqualFold(v.text("ssl.client.auth", "none"), "none")
	// These only rule out what klamm has no equivalent for, such as PKCS11.
	choice("ssl.keystore.type", "JKS", "PKCS12", "PEM")
	choice("ssl.truststore.type", "JKS", "PKCS12", "PEM")
	choice("ssl.keymanager.algorithm", "SunX509", "NewSunX509", "PKIX")
	choice("ssl.trustmanager.algorithm", "PKIX", "SunPKIX", "SunX509", "X509", "X.509")

	var err error
	s.protocols, err = readProtocols(v)
	return s, errors.Join(append(errs, err, s.keyStore.validate(), s.trustStore.validate())...)
}
