// Package secrets checks that passwords and SCRAM keys reach no log, error, metric,
// command output or world-readable file, and that clients' text can neither forge a
// line nor control a terminal.
package secrets
