package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/sasl/jaas"
	"github.com/klamm/klamm/internal/sasl/settings"
)

// Name is the mechanism's name in SaslHandshake.
const Name = "GSSAPI"

// maxIncludeDepth stops a krb5.conf that includes itself.
const maxIncludeDepth = 8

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
// realm and its KDCs directly.
func (c Config) realms() (*krb5.Config, error) {
	const property = "java.security.krb5."
	realm, kdcs := c.Properties[property+"realm"], c.Properties[property+"kdc"]
	if (realm == "") != (kdcs == "") {
		return nil, errors.New("set both " + property + "realm and " + property + "kdc in KAFKA_OPTS, or neither")
	}
	path := cmp.Or(c.Properties[property+"conf"], os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	conf, err := loadRealms(path)
	if realm != "" && errors.Is(err, os.ErrNotExist) {
		conf, err = krb5.New(), nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the Kerberos configuration %s (-D%sconf in KAFKA_OPTS names another): %w", path, property, err)
	}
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
	return conf, nil
}

// splitKDCs reads Java's list of hosts, in which colons separate both hosts and ports.
func splitKDCs(list string) []string {
	var kdcs []string
	for _, match := range regexp.MustCompile(`([^:]+)(?::(\d+)(?::|$))?`).FindAllStringSubmatch(list, -1) {
		kdcs = append(kdcs, match[1]+":"+cmp.Or(match[2], "88"))
	}
	return kdcs
}

func loadRealms(path string) (conf *krb5.Config, err error) {
	defer recoverAs(&err, "the file is malformed")
	sections := map[string]string{}
	if err := readSections(path, sections, 0); err != nil {
		return nil, err
	}
	var text string
	for _, name := range []string{"[libdefaults]", "[realms]", "[domain_realm]"} {
		if sections[name] != "" {
			text += name + "\n" + sections[name]
		}
	}
	conf, err = krb5.NewFromString(text)
	if _, ok := errors.AsType[krb5.UnsupportedDirective](err); ok { // Kerberos 4 settings
		return conf, nil
	}
	return conf, err
}

// readSections collects the lines of each section from a file and those that it includes.
// gokrb5 ignores includes, and keeps only the last [realms] section.
func readSections(path string, sections map[string]string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("includes are nested more than %d deep", maxIncludeDepth)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var section string
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		var included []string
		switch directive, argument, _ := strings.Cut(line, " "); {
		case directive == "include":
			included = []string{strings.TrimSpace(argument)}
		case directive == "includedir":
			if included, err = includedFiles(strings.TrimSpace(argument)); err != nil {
				return err
			}
		case strings.HasPrefix(line, "["):
			section = line[:strings.Index(line, "]")+1]
		case line != "":
			sections[section] += line + "\n"
		}
		for _, file := range included {
			if err := readSections(file, sections, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// includedName matches the files that includedir reads.
var includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)

func includedFiles(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var files []string
	for _, entry := range entries {
		if !entry.IsDir() && includedName.MatchString(entry.Name()) {
			files = append(files, filepath.Join(dir, entry.Name()))
		}
	}
	return files, err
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
	for _, entry := range keys.Entries {
		if entry.Principal.Realm == f.realm && slices.Equal(entry.Principal.Components, f.name.NameString) {
			return keys, nil
		}
	}
	return nil, fmt.Errorf("the keytab %s has no key of %s; klist -k lists its principals", f.path, f.principal)
}

// recoverAs turns a panic into an error. gokrb5 indexes its input without checking the length,
// and has no shared state that a panic could damage.
func recoverAs(err *error, problem string) {
	if recover() != nil {
		*err = errors.New(problem)
	}
}
