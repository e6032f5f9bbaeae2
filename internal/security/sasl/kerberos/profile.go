package kerberos

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/config"

	"github.com/klamm/klamm/internal/base/finding"
)

// maxIncludeDepth stops a krb5.conf that includes itself.
const maxIncludeDepth = 8

// usedDefaults are the keys of [libdefaults] that have an effect in klamm.
var usedDefaults = []string{
	"allow_weak_crypto", "canonicalize", "clockskew", "default_keytab_name", "default_realm", "default_tgs_enctypes",
	"default_tkt_enctypes", "dns_lookup_kdc", "extra_addresses", "forwardable", "kdc_default_options", "noaddresses",
	"proxiable", "renew_lifetime", "ticket_lifetime", "udp_preference_limit",
}

// relation is one KEY = VALUE of krb5.conf.
type relation struct {
	path  []string // the section, the enclosing blocks and the key
	value string
}

// loadRealms reads krb5.conf. gokrb5's parser ignores includes, and fails on blocks and values
// that MIT Kerberos and Java read, so it gets only the settings that klamm uses, one at a time.
// A value that it cannot read is skipped and reported.
func loadRealms(path string) (*krb5.Config, []finding.Finding, error) {
	relations, err := readProfile(path, 0)
	if err != nil {
		return nil, nil, err
	}
	// Unlike gokrb5, MIT Kerberos and Java by default look for a realm's KDCs in the DNS if the file lists none.
	defaults, skipped := "[libdefaults]\ndns_lookup_kdc = true\n", []finding.Finding(nil)
	seen := make(map[string]bool) // as in Java, the first value of a key counts
	for _, r := range relations {
		key := strings.ToLower(r.path[len(r.path)-1])
		if len(r.path) != 2 || r.path[0] != "libdefaults" || !slices.Contains(usedDefaults, key) || seen[key] {
			continue
		}
		seen[key] = true
		line := key + " = " + normalize(key, r.value) + "\n"
		if _, err := krb5.NewFromString("[libdefaults]\n" + line); err != nil {
			skipped = append(skipped, finding.New(finding.Warning, "%s: skipped %s, because its value %.64q is not valid", path, key, r.value))
		} else {
			defaults += line
		}
	}
	conf, err := krb5.NewFromString(defaults)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range relations {
		switch {
		case len(r.path) == 3 && r.path[0] == "realms" && strings.EqualFold(r.path[2], "kdc"):
			addKDCs(conf, r.path[1], r.value)
		case len(r.path) == 2 && r.path[0] == "domain_realm" && conf.DomainRealm[strings.ToLower(r.path[1])] == "":
			conf.DomainRealm[strings.ToLower(r.path[1])] = r.value
		}
	}
	return conf, skipped, nil
}

// normalize rewrites the spellings of a value that gokrb5 does not know.
func normalize(key, value string) string {
	switch lower := strings.ToLower(value); {
	case strings.HasSuffix(key, "_enctypes"):
		return strings.ReplaceAll(lower, ",", " ")
	case strings.HasPrefix(key, "default_"):
		return value
	case lower == "on":
		return "true"
	case lower == "off":
		return "false"
	default:
		return lower
	}
}

// addKDCs adds a list of hosts, which may have ports, to a realm.
func addKDCs(conf *krb5.Config, realm, list string) {
	i := slices.IndexFunc(conf.Realms, func(r krb5.Realm) bool { return r.Realm == realm })
	if i < 0 {
		i, conf.Realms = len(conf.Realms), append(conf.Realms, krb5.Realm{Realm: realm})
	}
	for _, kdc := range strings.FieldsFunc(list, func(c rune) bool { return c == ',' || c == '*' || c <= ' ' }) {
		if _, _, err := net.SplitHostPort(kdc); err != nil {
			kdc = net.JoinHostPort(strings.Trim(kdc, "[]"), "88")
		}
		conf.Realms[i].KDC = append(conf.Realms[i].KDC, kdc)
	}
}

// readProfile returns the relations of a file, and of those that it includes, in their order.
func readProfile(path string, depth int) ([]relation, error) {
	if depth > maxIncludeDepth {
		return nil, fmt.Errorf("includes are nested more than %d deep", maxIncludeDepth)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var p profile
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		var included []string
		switch directive, argument, _ := strings.Cut(strings.TrimSpace(line), " "); directive {
		case "include":
			included = []string{strings.TrimSpace(argument)}
		case "includedir":
			if included, err = includedFiles(strings.TrimSpace(argument)); err != nil {
				return nil, err
			}
		default:
			p.addLine(line)
		}
		for _, file := range included {
			more, err := readProfile(file, depth+1)
			if err != nil {
				return nil, err
			}
			p.relations = append(p.relations, more...)
		}
	}
	return p.relations, nil
}

// profile is the state of reading one file.
type profile struct {
	relations []relation
	open      []string // the section and the blocks around the next line
	lastKey   string   // the name of a block whose brace is on the next line
}

// addLine ignores a line that it does not understand.
func (p *profile) addLine(line string) {
	if comment := strings.IndexAny(line, "#;"); comment >= 0 {
		line = line[:comment]
	}
	line = strings.TrimSpace(line)
	if section, _, closed := strings.Cut(line, "]"); closed && strings.HasPrefix(section, "[") {
		p.open = []string{strings.ToLower(strings.TrimSpace(section[1:]))}
		return
	}
	for line != "" && len(p.open) > 0 {
		key, value, isRelation := strings.Cut(line, "=")
		switch value = strings.TrimSpace(value); {
		case line[0] == '}':
			p.open, line = p.open[:max(len(p.open)-1, 1)], line[1:]
		case line[0] == '{':
			p.open, line = append(p.open, p.lastKey), line[1:]
		case !isRelation:
			return
		case value == "" || value[0] == '{':
			p.lastKey, line = strings.TrimSpace(key), value
		default:
			line = ""
			if strings.Count(value, "}") > strings.Count(value, "{") && strings.HasSuffix(value, "}") {
				value, line = strings.TrimSpace(value[:len(value)-1]), "}"
			}
			if len(p.open) <= 2 { // nothing that klamm uses lies deeper
				path := append(slices.Clone(p.open), strings.TrimSpace(key))
				p.relations = append(p.relations, relation{path, strings.Trim(value, `"'`)})
			}
		}
		line = strings.TrimSpace(line)
	}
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
