package kerberos

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/security/namerules"
)

const rulesKey = "sasl.kerberos.principal.to.local.rules"

var (
	ruleSyntax      = regexp.MustCompile(`^RULE:\[(\d{1,9}):([^\]]*)\](\([^)]*\))?(s/([^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
	parameterSyntax = regexp.MustCompile(`\$\d*`)
)

// rules are the auth_to_local rules that turn a principal into a user name.
type rules struct {
	defaultRealm string
	list         []rule
}

type rule struct {
	isDefault   bool
	components  int
	format      string                 // $0 is the realm, $1 the first component
	match       *namerules.Pattern     // may be nil
	replacement *namerules.Replacement // may be nil
	global      bool
	letterCase  string // L, U or empty
}

func parseRules(texts []string, defaultRealm string) (rules, error) {
	all := rules{defaultRealm: defaultRealm}
	for _, text := range texts {
		r, err := parseRule(text)
		if err != nil {
			return rules{}, fmt.Errorf("%s: rule %q: %w", rulesKey, text, err)
		}
		all.list = append(all.list, r)
	}
	return all, nil
}

func parseRule(text string) (r rule, err error) {
	if text == "DEFAULT" {
		return rule{isDefault: true}, nil
	}
	parts := ruleSyntax.FindStringSubmatch(text)
	if parts == nil {
		return r, errors.New("expected DEFAULT or RULE:[N:FORMAT](PATTERN)s/PATTERN/REPLACEMENT/g/L, in which the parts after the brackets are optional")
	}
	r = rule{format: parts[2], global: parts[7] != "", letterCase: parts[8]}
	r.components, _ = strconv.Atoi(parts[1]) // at most nine digits
	for _, parameter := range parameterSyntax.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(parameter[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("the format uses %s; expected $0 to $%d", parameter, r.components)
		}
	}
	if match := parts[3]; match != "" {
		if r.match, err = namerules.Compile(match[1 : len(match)-1]); err != nil {
			return r, err
		}
	}
	if parts[4] != "" {
		from, err := namerules.Compile(parts[5])
		if err != nil {
			return r, err
		}
		r.replacement, err = from.Replacement(parts[6])
		return r, err
	}
	return r, nil
}

// userName applies the first rule that matches.
func (all rules) userName(p principal) (string, error) {
	parameters := append([]string{p.realm}, p.name.NameString...)
	if len(parameters) < 2 || len(parameters) > 3 || slices.ContainsFunc(parameters, isNotSimple) {
		return "", errors.New("the principal is not of the form NAME@REALM or NAME/HOST@REALM")
	}
	for _, r := range all.list {
		name, applies, err := r.apply(parameters, all.defaultRealm)
		switch {
		case err != nil:
			return "", fmt.Errorf("%s: %w", rulesKey, err)
		case !applies:
			continue
		case isNotSimple(name):
			return "", fmt.Errorf("%s gives the name %q, which is empty or contains / or @", rulesKey, name)
		case r.letterCase == "L":
			name = strings.ToLower(name)
		case r.letterCase == "U":
			name = strings.ToUpper(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("no rule of %s matches the principal; DEFAULT matches only the realm %q", rulesKey, all.defaultRealm)
}

func isNotSimple(name string) bool { return name == "" || strings.ContainsAny(name, "/@") }

func (r rule) apply(parameters []string, defaultRealm string) (name string, applies bool, err error) {
	if r.isDefault {
		return parameters[1], parameters[0] == defaultRealm, nil
	}
	if len(parameters)-1 != r.components {
		return "", false, nil
	}
	name = parameterSyntax.ReplaceAllStringFunc(r.format, func(parameter string) string {
		n, _ := strconv.Atoi(parameter[1:]) // checked by parseRule
		return parameters[n]
	})
	if r.match != nil {
		if applies, err = r.match.Matches(name); !applies {
			return "", false, err
		}
	}
	switch {
	case r.replacement != nil && r.global:
		name, err = r.replacement.All(name)
	case r.replacement != nil:
		name, err = r.replacement.First(name)
	}
	return name, true, err
}
