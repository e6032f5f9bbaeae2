package jaas

import (
	"maps"
	"slices"
	"strings"
)

// Format returns a required module as Parse reads it.
func Format(class string, options map[string]string) string {
	escapes := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	text := class + " required"
	for _, name := range slices.Sorted(maps.Keys(options)) {
		text += " " + name + `="` + escapes.Replace(options[name]) + `"`
	}
	return text + ";"
}
