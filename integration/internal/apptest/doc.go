// Package apptest runs exactly-once applications in integration tests, and checks their output. It
// has the build tag integration.
//
// A Feed writes consecutive numbers to the input. The application runs in a JVM, and writes a Result
// for each number. A Reader follows the committed output, and a Check finds lost or repeated results.
// The applications' sources are in integration/clients/testdata/applications.
package apptest
