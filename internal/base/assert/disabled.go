//go:build !(assertions || seeded || race) || noassertions

package assert

// IsEnabled reports whether this build checks assertions.
const IsEnabled = false
