// Package clientfile turns the client properties of librdkafka, kcat and Confluent's serializers into
// those that packages admin and decode read, which are Java's.
//
// Where a file has a setting in both forms, Java's wins. A setting that would change whom a client
// trusts, and that klamm cannot honour, is refused by name. Errors never quote a secret.
//
// Start reading at Translate.
package clientfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/internal/security/sasl/jaas"
)

// The keys of a login.
const (
	ProtocolKey  = "security.protocol"
	MechanismKey = "sasl.mechanism"
	UserKey      = "sasl.username"
	PasswordKey  = "sasl.password"
	JAASKey      = "sasl.jaas.config"
	CAKey        = "ssl.ca.location"
	VerifyKey    = "enable.ssl.certificate.verification"
)

// Properties are client properties by key.
type Properties map[string]string

// Text returns a value without the spaces around it.
func (p Properties) Text(key string) string { return strings.TrimSpace(p[key]) }

// fill sets a key that has no value yet.
func (p Properties) fill(key, value string) {
	if p[key] == "" && value != "" {
		p[key] = value
	}
}

// aliases maps other spellings to the usual ones.
var aliases = [...][2]string{
	{"metadata.broker.list", "bootstrap.servers"},
	{"sasl.mechanisms", MechanismKey},
	{config.RegistryPrefix + "basic.auth.user.info", "basic.auth.user.info"},
	{config.RegistryPrefix + "basic.auth.credentials.source", "basic.auth.credentials.source"},
}

// UsualKey returns the spelling of a key that Unalias leaves.
func UsualKey(key string) string {
	for _, alias := range aliases {
		if key == alias[0] {
			return alias[1]
		}
	}
	return key
}

// Unalias gives each key its usual spelling.
func (p Properties) Unalias() {
	for _, alias := range aliases {
		p.fill(alias[1], p[alias[0]])
		delete(p, alias[0])
	}
}

// Choose spells a protocol or a mechanism as Kafka does.
func Choose(key, value string) (string, error) {
	options := []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI"}
	if key == ProtocolKey {
		options = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	}
	if upper := strings.ToUpper(strings.TrimSpace(value)); upper == "" || slices.Contains(options, upper) {
		return upper, nil
	}
	last := len(options) - 1
	return "", fmt.Errorf("%q; expected %s or %s", value, strings.Join(options[:last], ", "), options[last])
}

// Check refuses the values that are wrong whatever the other keys are.
func (p Properties) Check() error {
	for _, key := range slices.Sorted(maps.Keys(p)) {
		value := p.Text(key)
		var err error
		switch {
		case value == "" || config.HasReference(value):
		case hasPlaceholder(value):
			err = errors.New("still the placeholder of a template; replace what is in {{ }}")
		case key == ProtocolKey, key == MechanismKey:
			_, err = Choose(key, value)
		case key == VerifyKey && !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false"):
			err = fmt.Errorf("%q; expected true or false", value)
		case key == JAASKey:
			if _, err = jaas.Parse(value); err != nil {
				err = fmt.Errorf("invalid: %w", err)
			}
		}
		if err != nil {
			return fmt.Errorf("%s is %w", key, err)
		}
	}
	return nil
}

// CheckInUse is Check for the keys that the connections to brokers depend on.
func (p Properties) CheckInUse() error {
	used := maps.Clone(p)
	maps.DeleteFunc(used, func(key, _ string) bool {
		return key != ProtocolKey && !(p.MayUseTLS() && key == VerifyKey) && !(p.UsesSASL() && strings.HasPrefix(key, "sasl."))
	})
	return used.Check()
}

func hasPlaceholder(value string) bool {
	_, rest, _ := strings.Cut(value, "{{ ")
	return strings.Contains(rest, " }}")
}

// UsesSASL reports whether the protocol has a login, or is left to be chosen for one.
func (p Properties) UsesSASL() bool {
	protocol := strings.ToUpper(p.Text(ProtocolKey))
	return strings.HasPrefix(protocol, "SASL_") || (protocol == "" && p[UserKey] != "" && p[JAASKey] == "")
}

// WithPassword returns a copy whose only login is the given user's. It refuses the settings under which the
// cluster would not check that password.
func (p Properties) WithPassword(user, password string) (Properties, error) {
	own := Properties{UserKey: user, PasswordKey: password, MechanismKey: strings.ToUpper(p.Text(MechanismKey))}
	for key, value := range p {
		if !strings.HasPrefix(key, "sasl.") {
			own[key] = value
		}
	}
	if !own.UsesSASL() {
		return nil, fmt.Errorf("a login needs SASL_SSL or SASL_PLAINTEXT, but %s is %s", ProtocolKey, p.Text(ProtocolKey))
	}
	if mechanism := own[MechanismKey]; mechanism != "" && mechanism != "PLAIN" && !strings.HasPrefix(mechanism, "SCRAM-") {
		return nil, fmt.Errorf("a login with a password needs SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN, but %s is %s", MechanismKey, mechanism)
	}
	return own, own.Translate("")
}

// MayUseTLS reports whether the protocol has TLS, or is left to be chosen for a login.
func (p Properties) MayUseTLS() bool {
	protocol := strings.ToUpper(p.Text(ProtocolKey))
	return strings.HasSuffix(protocol, "SSL") || (protocol == "" && p.UsesSASL())
}

// Translate adds Java's keys for the connections to brokers. It reads the files that librdkafka's keys
// name. kafkaOpts may name a JAAS file.
func (p Properties) Translate(kafkaOpts string) error {
	protocol := strings.ToUpper(p.Text(ProtocolKey))
	if p.MayUseTLS() {
		if err := p.translateTLS(""); err != nil {
			return err
		}
	}
	if !p.UsesSASL() {
		return nil
	}
	p[MechanismKey] = strings.ToUpper(p.Text(MechanismKey))
	hasJAAS := p[JAASKey] != "" || sasl.ParseProperties(kafkaOpts).JAASFile() != ""
	switch mechanism := p[MechanismKey]; {
	case hasJAAS:
	case mechanism == "OAUTHBEARER":
		return p.translateOAuth()
	case mechanism == "GSSAPI", mechanism == "" && p["sasl.kerberos.keytab"]+p["sasl.kerberos.principal"]+p["sasl.kerberos.service.name"] != "":
		p.translateKerberos()
	case p[UserKey] == "":
		return fmt.Errorf("%s needs a login; pass --username, or set %s and %s", protocol, UserKey, PasswordKey)
	}
	return nil
}

// SetRegistry names the schema registry, and removes the credentials that are meant for another. It
// reports whether there were any. Properties that name no registry lend theirs to any, but never the
// password for the brokers.
func (p Properties) SetRegistry(urls string) (withheld bool) {
	const urlKey, sourceKey = config.RegistryPrefix + "url", "basic.auth.credentials.source"
	own := origins(p[urlKey])
	p[urlKey] = urls
	if !slices.ContainsFunc(origins(urls), func(origin string) bool { return !slices.Contains(own, origin) }) {
		return false
	}
	withheld = strings.EqualFold(p.Text(sourceKey), "SASL_INHERIT")
	delete(p, sourceKey)
	if len(own) > 0 {
		for _, key := range []string{"basic.auth.user.info", "bearer.auth.token", "bearer.auth.credentials.source"} {
			withheld = withheld || p[key] != ""
			delete(p, key)
		}
	}
	return withheld
}

// origins returns the scheme, host and port of each URL in a list.
func origins(urls string) []string {
	all := strings.Fields(strings.ReplaceAll(urls, ",", " "))
	for i, text := range all {
		if u, err := url.Parse(text); err == nil {
			port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
			all[i] = u.Scheme + " " + strings.ToLower(u.Hostname()) + " " + port
		}
	}
	return all
}

// Overriding returns the keys with a value that keep a key of librdkafka from having an effect, sorted.
func (p Properties) Overriding(key string) (keys []string) {
	name := strings.TrimPrefix(key, config.RegistryPrefix)
	var stems []string
	switch name {
	case CAKey, "ssl.ca.pem":
		stems = []string{"ssl.truststore."}
	case "ssl.certificate.location", "ssl.certificate.pem", "ssl.key.location", "ssl.key.pem":
		stems = []string{"ssl.keystore."}
	case UserKey, PasswordKey, "sasl.kerberos.keytab", "sasl.kerberos.principal", "sasl.oauthbearer.client.id", "sasl.oauthbearer.client.secret":
		stems = []string{JAASKey}
	}
	if stem, ok := strings.CutSuffix(name, ".pem"); ok {
		stems = append(stems, stem+".location")
	}
	for _, other := range slices.Sorted(maps.Keys(p)) {
		if p[other] != "" && slices.ContainsFunc(stems, func(stem string) bool { return strings.HasPrefix(other, strings.TrimSuffix(key, name)+stem) }) {
			keys = append(keys, other)
		}
	}
	return keys
}

// TranslateRegistry adds the keys that package decode reads.
func (p Properties) TranslateRegistry() error {
	if err := (Properties{"basic.auth.user.info": p["basic.auth.user.info"]}).Check(); err != nil {
		return err
	}
	if source := strings.ToUpper(p.Text("bearer.auth.credentials.source")); source != "" && source != "STATIC_TOKEN" && p["bearer.auth.token"] == "" {
		return fmt.Errorf("bearer.auth.credentials.source=%s is not supported; put a token into bearer.auth.token", source)
	}
	if strings.EqualFold(p.Text("basic.auth.credentials.source"), "SASL_INHERIT") {
		user, password := p[UserKey], p[PasswordKey]
		if modules, _ := jaas.Parse(p[JAASKey]); len(modules) > 0 { // Check reports the error
			user, password = modules[0].Options["username"], modules[0].Options["password"]
		}
		if user != "" {
			p.fill("basic.auth.user.info", user+":"+password)
		}
	}
	return p.translateTLS(config.RegistryPrefix)
}

func (p Properties) translateTLS(prefix string) error {
	for key := range strings.FieldsSeq(grammar.OpenSSLKeys) {
		if p[prefix+key] != "" {
			return fmt.Errorf("%s needs OpenSSL, which klamm does not use; remove the key to connect without it", prefix+key)
		}
	}
	if key := prefix + "ssl.endpoint.identification.algorithm"; strings.EqualFold(p.Text(key), "none") {
		p[key] = ""
	}
	for _, part := range [...]struct{ name, store, inline string }{
		{"ssl.ca", "ssl.truststore.location", "ssl.truststore.certificates"},
		{"ssl.certificate", "ssl.keystore.location", "ssl.keystore.certificate.chain"},
		{"ssl.key", "ssl.keystore.location", "ssl.keystore.key"},
	} {
		if p[prefix+part.store]+p[prefix+part.inline] != "" {
			continue
		}
		key := prefix + part.name + ".location"
		text := strings.ReplaceAll(p[prefix+part.name+".pem"], `\n`, "\n")
		if path := p.Text(key); IsPath(key, path) {
			var err error
			if text, err = readPEM(path); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		p.fill(prefix+part.inline, text)
	}
	hasOwnForm := func(name string) bool { return p[prefix+name+".location"]+p[prefix+name+".pem"] != "" }
	if p[prefix+"ssl.keystore.location"] == "" && hasOwnForm("ssl.certificate") != hasOwnForm("ssl.key") {
		return fmt.Errorf("a client certificate needs both %[1]sssl.certificate.location and %[1]sssl.key.location", prefix)
	}
	return nil
}

// IsPath reports whether the value of a key names a file. librdkafka's "probe" means the system's CAs.
func IsPath(key, value string) bool {
	return (strings.HasSuffix(key, ".location") || key == "sasl.kerberos.keytab") && value != "" && value != "probe" && !strings.Contains(value, "${")
}

// maxPEMBytes is that of a store in package certs.
const maxPEMBytes = 16 << 20

// readPEM reads a file, or those files of a directory that have PEM.
func readPEM(path string) (string, error) {
	paths := []string{path}
	entries, notDirectory := os.ReadDir(path)
	for _, e := range entries {
		paths = append(paths, filepath.Join(path, e.Name()))
	}
	var all strings.Builder
	for _, path := range paths {
		var data []byte
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && info.Size() <= int64(maxPEMBytes-all.Len()) {
			data, err = os.ReadFile(path)
		}
		if err != nil && notDirectory != nil {
			return "", err
		}
		if text := string(data); strings.Contains(text, "-----BEGIN") {
			all.WriteString(text + "\n")
		}
	}
	if all.Len() == 0 {
		return "", fmt.Errorf("%s has no PEM, or more than %d MiB", path, maxPEMBytes>>20)
	}
	return all.String(), nil
}

// translateKerberos uses the keytab, or else the tickets that kinit has stored.
func (p Properties) translateKerberos() {
	options := map[string]string{"useTicketCache": "true"}
	if keytab := p.Text("sasl.kerberos.keytab"); keytab != "" {
		options = map[string]string{"useKeyTab": "true", "keyTab": keytab, "principal": cmp.Or(p.Text("sasl.kerberos.principal"), "kafkaclient")}
	}
	p[MechanismKey], p[JAASKey] = "GSSAPI", jaas.Format("com.sun.security.auth.module.Krb5LoginModule", options)
	p.fill("sasl.kerberos.service.name", "kafka")
}

func (p Properties) translateOAuth() error {
	const kafkaOAuth, prefix = "org.apache.kafka.common.security.oauthbearer.", "sasl.oauthbearer."
	options := make(map[string]string)
	switch {
	case strings.EqualFold(p.Text(prefix+"method"), "oidc"):
		p.fill("sasl.login.callback.handler.class", kafkaOAuth+"OAuthBearerLoginCallbackHandler")
		p.fill(prefix+"client.credentials.client.id", p[prefix+"client.id"])
		p.fill(prefix+"client.credentials.client.secret", p[prefix+"client.secret"])
		for extension := range strings.SplitSeq(p[prefix+"extensions"], ",") {
			if name, value, ok := strings.Cut(strings.TrimSpace(extension), "="); ok {
				options["extension_"+name] = value
			}
		}
	case strings.EqualFold(p.Text("enable."+prefix+"unsecure.jwt"), "true"):
		for setting := range strings.FieldsSeq(p[prefix+"config"]) {
			name, value, _ := strings.Cut(setting, "=")
			extension, isExtension := strings.CutPrefix(name, "extension_")
			switch {
			case isExtension:
				options["unsecuredLoginExtension_"+extension] = value
			case name == "principal":
				options["unsecuredLoginStringClaim_sub"] = value
			case name == "scope":
				options["unsecuredLoginListClaim_scope"] = "," + value
			case name == "lifeSeconds":
				options["unsecuredLoginLifetimeSeconds"] = value
			default:
				return fmt.Errorf("%sconfig takes only principal, scope, lifeSeconds and extension_NAME", prefix)
			}
		}
	default:
		return nil
	}
	p[JAASKey] = jaas.Format(kafkaOAuth+"OAuthBearerLoginModule", options)
	return nil
}

// Hidden stands for a secret.
const Hidden = "[hidden]"

// WithoutSecrets returns a copy that can be shown.
func (p Properties) WithoutSecrets() Properties {
	shown := make(Properties)
	for key, value := range p {
		last := key[strings.LastIndexByte(key, '.')+1:]
		secret := slices.Contains([]string{"password", "passphrase", "secret", "token", "key", "pem", "info", "config", "extensions"}, last)
		if value != "" && (secret || config.IsSecret(key) || (strings.HasPrefix(key, "config.providers.") && last != "class") || !config.IsClientKey(key)) {
			value = Hidden
		} else if strings.HasSuffix(key, ".url") {
			urls := strings.Fields(strings.ReplaceAll(value, ",", " "))
			for i := range urls {
				urls[i] = urlsecret.Hide(urls[i])
			}
			value = strings.Join(urls, ",")
		}
		shown[key] = value
	}
	return shown
}
