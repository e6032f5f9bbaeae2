// Package fieldfilter evaluates conditions on the JSON fields of a record, such as value.total > 100.
//
//	condition  = all { ("or" | "||") all }
//	all        = term { ("and" | "&&") term }
//	term       = ("not" | "!") term | "(" condition ")" | path operator literal
//	path       = ("key" | "value") { "." name | "[" (index | string | "*") "]" }
//	operator   = "==" | "=" | "!=" | "<" | "<=" | ">" | ">=" | "~"
//	literal    = number | string | word | "true" | "false" | "null"
//
// The logic has three values, as in SQL. A comparison on data that cannot be read is Unknown, so
// that a search can tell a record that does not match from one that it may have missed.
//
// Evaluation builds no tree of the record. It reads the JSON once for each step of a path, and the
// number of steps is limited. An expression library would add to the memory of every node, because
// nodes and commands are one binary.
//
// Start reading at Parse and Condition.Evaluate.
package fieldfilter
