package statelimit

import (
	"cmp"
	"hash/fnv"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/wire/problem"
)

// censusFamilies is how many families a Census keeps. A family that fills a limit is among the largest of most
// partitions.
const censusFamilies = 8

// Census has the families of names that use the most memory, the largest first. The names of a family differ only in
// their numbers and UUIDs, as do those that an application makes up.
type Census []problem.User

// TakeCensus adds up the bytes of named objects.
func TakeCensus(sizes iter.Seq2[string, int64]) Census {
	return merge(func(yield func(problem.User) bool) {
		for name, bytes := range sizes {
			if !yield(problem.User{Name: name, Objects: 1, Used: bytes}) {
				return
			}
		}
	})
}

// Largest returns the largest family of several partitions, or the zero value if they are empty.
func Largest(partitions ...Census) problem.User {
	if all := merge(slices.Values(slices.Concat(partitions...))); len(all) > 0 {
		return all[0]
	}
	return problem.User{}
}

func merge(users iter.Seq[problem.User]) Census {
	var all Census
	index := make(map[Family]int)
	for user := range users {
		family := FamilyOf(user.Name)
		i, isKnown := index[family]
		if !isKnown {
			index[family], all = len(all), append(all, user)
			continue
		}
		all[i] = problem.User{Name: min(all[i].Name, user.Name), Objects: all[i].Objects + user.Objects, Used: all[i].Used + user.Used}
	}
	slices.SortFunc(all, func(a, b problem.User) int { return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Name, b.Name)) })
	return slices.Clone(all[:min(len(all), censusFamilies)])
}

// Family identifies the names that differ only in their generated parts.
type Family uint64

// FamilyOf hashes a name, in which each run of generated parts counts as one placeholder. Those are its numbers, and
// its hexadecimal words of at least four characters, which is the shortest word of a UUID.
func FamilyOf(name string) Family {
	shape := make([]byte, 0, 64)
	addPlaceholder := func() {
		if len(shape) == 0 || shape[len(shape)-1] != '*' {
			shape = append(shape, '*')
		}
	}
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if len(word) >= 4 && strings.Trim(word, "0123456789abcdefABCDEF") == "" {
			addPlaceholder()
			continue
		}
		for _, r := range word {
			if unicode.IsDigit(r) {
				addPlaceholder()
			} else {
				shape = utf8.AppendRune(shape, r)
			}
		}
	}
	hash := fnv.New64a()
	hash.Write(shape)
	return Family(hash.Sum64())
}
