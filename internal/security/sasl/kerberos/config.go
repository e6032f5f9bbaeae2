package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/security/sasl/jaas"
	"github.com/klamm/klamm/internal/security/sasl/settings"
)

// Name is the mechanism's name in SaslHandshake.
const Name = "GSSAPI"

// Config configures either side.
type Config struct {
	Keys *settings.Reader
	// Module is the Krb5LoginModule.
	Module jaas.Module
	// Properties are Java system properties.
	Properties map[string]string
	Log        zerolog.Logger
}

// realms reads krb5.conf. As in Java, system properties can name another file, or give the
// realm and its KDCs directly. It logs and returns the settings that it has skipped.
func (c Config) realms() (*krb5.Config, []finding.Finding, error) {
	const property = "java.security.krb5."
	realm, kdcs := c.Properties[property+"realm"], c.Properties[property+"kdc"]
	if (realm == "") != (kdcs == "") {
		return nil, nil, errors.New("set both " + property + "realm and " + property + "kdc in KAFKA_OPTS, or neither")
	}
	path := cmp.Or(c.Properties[property+"conf"], os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	conf, skipped, err := loadRealms(path)
	if realm != "" && errors.Is(err, os.ErrNotExist) {
		conf, err = krb5.New(), nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the Kerberos configuration %s (-D%sconf in KAFKA_OPTS names another): %w", path, property, err)
	}
	c.logFindings(skipped)
	// gokrb5's default encryption types lack those of RFC 8009, and it drops names such as DEFAULT.
	defaults := &conf.LibDefaults
	for _, ids := range []*[]int32{&defaults.DefaultTktEnctypeIDs, &defaults.DefaultTGSEnctypeIDs} {
		if len(*ids) == 0 || slices.Equal(*ids, krb5.New().LibDefaults.DefaultTGSEnctypeIDs) {
			*ids = aesTypes
		}
	}
	if realm != "" {
		conf.LibDefaults.DefaultRealm = realm
		conf.Realms = slices.DeleteFunc(conf.Realms, func(r krb5.Realm) bool { return r.Realm == realm })
		conf.Realms = append(conf.Realms, krb5.Realm{Realm: realm, KDC: splitKDCs(kdcs)})
	}
	return conf, skipped, nil
}

func (c Config) logFindings(all []finding.Finding) {
	for _, f := range all {
		c.Log.Warn().Str("detail", f.Text).Msg("check the Kerberos configuration")
	}
}

// splitKDCs reads Java's list of hosts, in which colons separate both hosts and ports.
func splitKDCs(list string) []string {
	var kdcs []string
	for _, match := range regexp.MustCompile(`([^:]+)(?::(\d+)(?::|$))?`).FindAllStringSubmatch(list, -1) {
		kdcs = append(kdcs, match[1]+":"+cmp.Or(match[2], "88"))
	}
	return kdcs
}

// principal is a Kerberos principal.
type principal struct {
	name  types.PrincipalName
	realm string
}

func (p principal) String() string { return p.name.PrincipalNameString() + "@" + p.realm }

func (p principal) equal(o principal) bool { return p.realm == o.realm && p.name.Equal(o.name) }

func parsePrincipal(text string, conf *krb5.Config) principal {
	name, realm := types.ParseSPNString(text)
	return principal{name, cmp.Or(realm, conf.LibDefaults.DefaultRealm)}
}

// keyFile is a principal and the keytab with its keys.
type keyFile struct {
	principal
	path string
}

func (c Config) keyFile(conf *krb5.Config) (keyFile, error) {
	options := c.Module.Options
	if !c.Module.Bool("useKeyTab") || options["principal"] == "" {
		return keyFile{}, errors.New(`the Krb5LoginModule needs the options useKeyTab=true, keyTab="FILE" and principal="NAME"`)
	}
	path := cmp.Or(options["keyTab"], conf.LibDefaults.DefaultKeytabName)
	f := keyFile{parsePrincipal(options["principal"], conf), strings.TrimPrefix(strings.TrimPrefix(path, "FILE:"), "file:")}
	_, err := f.load()
	return f, err
}

// load returns the principal's entries of the keytab.
func (f keyFile) load() (*keytab.Keytab, error) {
	data, err := os.ReadFile(f.path)
	if err != nil {
		return nil, fmt.Errorf("read the keytab: %w", err)
	}
	keys := keytab.New()
	unmarshal := func() (err error) {
		defer recoverAs(&err, "malformed")
		return keys.Unmarshal(data)
	}
	if unmarshal() != nil { // gokrb5's error can quote the keys
		return nil, fmt.Errorf("%s is not a keytab, or is damaged", f.path)
	}
	// gokrb5 has no type for an entry, so the slice is filtered in place.
	own := keys.Entries[:0]
	for _, entry := range keys.Entries {
		if entry.Principal.Realm == f.realm && slices.Equal(entry.Principal.Components, f.name.NameString) {
			own = append(own, entry)
		}
	}
	keys.Entries = own
	if len(own) == 0 {
		return nil, fmt.Errorf("the keytab %s has no key of %s; klist -k lists its principals", f.path, f.principal)
	}
	return keys, nil
}

// recoverAs turns a panic into an error. gokrb5 indexes its input without checking the length,
// and has no shared state that a panic could damage.
func recoverAs(err *error, problem string) {
	if recover() != nil {
		*err = errors.New(problem)
	}
}
