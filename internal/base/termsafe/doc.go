// Package termsafe escapes text that clients supply, so that it can neither control a terminal nor
// forge a line of output.
//
// It writes control characters, line separators and bidirectional controls as
// \uXXXX, and invalid UTF-8 as \ufffd. JSON stays valid and keeps its meaning,
// because these characters can only occur inside its strings.
package termsafe
