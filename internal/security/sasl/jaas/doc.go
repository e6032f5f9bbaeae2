// Package jaas reads JAAS login configurations: the value of sasl.jaas.config, and the file
// that java.security.auth.login.config names.
//
//	file    = { name "{" modules "}" ";" }
//	modules = { class flag { key "=" value } ";" }
//
// Words, quotes, escapes and comments follow Java's StreamTokenizer, with two differences. An
// unquoted value may start with a digit, and a quoted value that is not closed on its line is
// an error. Any token can be part of a password, so errors give a position and never the text.
package jaas
