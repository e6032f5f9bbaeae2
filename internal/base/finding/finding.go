// Package finding describes what a check of credentials has found. The packages that load
// stores, keytabs and key sets report findings; the node logs them, and commands print them.
package finding

import "fmt"

// Level says how serious a finding is.
type Level int8

const (
	// Note is something that works, but that an operator should know before a migration.
	Note Level = iota
	// Warning is a credential that is skipped, or that will be refused.
	Warning
	// Blocker keeps the node from starting.
	Blocker
)

// Finding is one result of a check. Its text contains no secret.
type Finding struct {
	Level Level
	Text  string
}

// New formats a finding.
func New(level Level, format string, args ...any) Finding {
	return Finding{level, fmt.Sprintf(format, args...)}
}
