package securitycmd

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

// quotaComponent matches the first component of an entity, and captures its type, its name and the
// other components. A name without quotes may contain commas and spaces, as a certificate's subject does.
var quotaComponent = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^(user|client-id|ip)=("(?:\\.|[^"\\])*"|.*?)(?:[, ]((?:user|client-id|ip)=.*))?$`)
})

// cutQuotaEntity adds the arguments that name an entity to it, and returns the others. It reads
// users/alice, and what klamm quota list and klamm metadata print.
func cutQuotaEntity(entity admin.QuotaEntity, args []string) (rest []string, _ error) {
	for _, text := range args {
		if path := grammar.Name(text, "quota"); path != text {
			text = strings.ReplaceAll(path, "%2F", "/")
		} else if kind, name, ok := grammar.CutKind(text); ok && slices.Contains(quotaEntityTypes, strings.ToLower(kind)) {
			text = strings.ToLower(kind) + "=" + name
		}
		match := quotaComponent().FindStringSubmatch(text)
		if match == nil {
			rest = append(rest, text)
		}
		for ; match != nil; match = quotaComponent().FindStringSubmatch(match[3]) {
			kind, name := match[1], match[2]
			if _, twice := entity[kind]; twice || name == "" {
				return nil, cli.Usagef("%q: an entity takes exactly one name for its %s", text, kind)
			}
			if unquoted, err := strconv.Unquote(name); err == nil && name[0] == '"' {
				entity[kind] = &unquoted
			} else if name == "<default>" {
				entity[kind] = nil
			} else {
				entity[kind] = &name
			}
		}
	}
	return rest, nil
}
