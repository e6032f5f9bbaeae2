package grammar

import (
	"fmt"
	"strings"
)

// listedNames is the usual number of names in a message.
const listedNames = 10

// Some is FirstNames with the usual limit.
func Some(names []string) string { return FirstNames(names, listedNames) }

// FirstNames joins names up to a limit, and counts the others, as in "a, b and 3 more".
func FirstNames(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
