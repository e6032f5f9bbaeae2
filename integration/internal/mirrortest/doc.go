// Package mirrortest starts the sources and targets of mirrors, runs klamm mirror, and compares both
// clusters. It has the build tag integration.
//
// Start reading at mirror.go.
package mirrortest
