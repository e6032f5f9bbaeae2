// Package namerules evaluates the rules with which Kafka turns certificate
// subjects and Kerberos principals into user names.
//
// The rules are written for java.util.regex. [Pattern] and [Replacement] give
// them Java's meaning, and refuse the few constructs that they cannot
// reproduce, because a pattern that silently matched other names would hand a
// client another user's permissions. [SubjectRules] implements
// ssl.principal.mapping.rules with them.
//
// Kafka skips a rule that it cannot parse; this package returns an error.
//
// All values are immutable and safe for concurrent use.
package namerules
