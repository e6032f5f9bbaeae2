package mutation

// Variant is a replacement in a source file that is not a bug, such as a lower limit that a
// test can reach.
func Variant(file, old, replacement string) Mutation {
	return Mutation{name: replacement, edits: []fileEdit{{file, old, replacement}}}
}
