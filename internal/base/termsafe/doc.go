// Package termsafe keeps text that clients chose from controlling a terminal or
// forging a line.
//
// It writes control characters, line separators and bidirectional controls as
// \uXXXX, and invalid UTF-8 as \ufffd. JSON stays valid and keeps its meaning,
// because these characters can only occur inside its strings.
package termsafe
