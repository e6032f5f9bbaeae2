package grammar

import (
	"iter"
	"strings"
)

// NearestKey returns the key that is a few edits from a misspelt one, or "". Case does not count,
// and neither does the difference between dots, hyphens and underscores.
func NearestKey(name string, keys iter.Seq[string]) string {
	dots := strings.NewReplacer("_", ".", "-", ".")
	name = strings.TrimPrefix(dots.Replace(strings.ToLower(name)), "kafka.")
	nearest, least := "", min(3, len(name)/3)+1
	for key := range keys {
		if len(key) > len(name)+least || len(name) > len(key)+least {
			continue
		}
		if d := editDistance(name, dots.Replace(key)); d < least || (d == least && key < nearest) {
			nearest, least = key, d
		}
	}
	return nearest
}

// editDistance is the Levenshtein distance in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
