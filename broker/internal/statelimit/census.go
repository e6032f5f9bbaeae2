package statelimit

import (
	"cmp"
	"hash/fnv"
	"iter"
	"slices"
	"strings"
	"unicode"

	"github.com/klamm/klamm/internal/wire/problem"
)

// censusFamilies is how many families a Census keeps. A family that fills a limit is among the largest of most
// partitions.
const censusFamilies = 8

// Census has the families of names that use the most memory, the largest first. The names of a family differ only in
// words that contain a digit, as do those that an application makes up from a counter, a time or a UUID.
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

// Family identifies the names that differ only in their generated words.
type Family uint64

// FamilyOf hashes the words of a name. A run of words that contain a digit counts as one placeholder.
func FamilyOf(name string) Family {
	hash, wasGenerated := fnv.New64a(), false
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		isGenerated := strings.ContainsFunc(word, unicode.IsDigit)
		if !isGenerated {
			hash.Write([]byte(word))
		} else if !wasGenerated {
			hash.Write([]byte("*"))
		}
		wasGenerated = isGenerated
	}
	return Family(hash.Sum64())
}
