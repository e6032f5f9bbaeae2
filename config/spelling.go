package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file handles values that do not mean what they seem to: quotes and
// comments that are part of the value, and directories that exist under another
// spelling. A directory that is already formatted is never abandoned.

var dirKeys = []string{"log.dirs", "log.dir", "metadata.log.dir"}

func isFormatted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "meta.properties"))
	return err == nil
}

// dirsOf returns the directories that a key names, if the node uses them.
func (r *reader) dirsOf(name string) []string {
	switch value := trim(r.values[name].Value); {
	case value == "", !slices.Contains(dirKeys, name), name == "log.dir" && r.set("log.dirs"):
		return nil
	case name == "metadata.log.dir":
		return []string{value}
	default:
		return splitList(value)
	}
}

// keepsLiteralDir reports, with a warning, whether a release without config
// providers formatted a directory that is named after a reference.
func (r *reader) keepsLiteralDir(name string) bool {
	for _, dir := range r.dirsOf(name) {
		if reference().MatchString(dir) && isFormatted(dir) {
			r.warn(name, "not resolved, because a directory literally named %s is formatted; stop the node and move it to the intended path", dir)
			return true
		}
	}
	return false
}

// findRespelledDirs replaces each unformatted directory that is formatted under
// the name that Kafka, or an earlier klamm, read from the same file.
func (r *reader) findRespelledDirs() {
	for _, name := range dirKeys {
		dirs := r.dirsOf(name)
		for i, dir := range dirs {
			for _, other := range []string{asLatin1(dir), asBrokenSurrogates(dir)} {
				if other == dir || isFormatted(dirs[i]) || !isFormatted(other) {
					continue
				}
				r.warn(name, "using %s, which was formatted with another encoding of this name (Kafka reads the file as Latin-1)", other)
				dirs[i] = other
				p := r.values[name]
				p.Value = strings.Join(dirs, ",")
				r.values[name] = p
			}
		}
	}
}

// asLatin1 returns what Kafka reads where a file has text in UTF-8.
func asLatin1(text string) string {
	var b strings.Builder
	for i := range len(text) {
		b.WriteRune(rune(text[i]))
	}
	return b.String()
}

// asBrokenSurrogates returns what earlier releases made of escaped surrogate pairs.
func asBrokenSurrogates(text string) string {
	var b strings.Builder
	for _, c := range text {
		if c > 0xffff {
			b.WriteString("\ufffd\ufffd")
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}

func isQuoted(value string) bool {
	value = trim(value)
	const quotes = `"'“”‘’`
	return strings.TrimLeft(value, quotes) != value && strings.TrimRight(value, quotes) != value
}

// checkSpelling warns of suspicious values. If quotes make a value unusable, it
// returns one error for all quoted values, which explains the other errors.
func (r *reader) checkSpelling() error {
	var quoted []string
	fatal := false
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		p, dirs := r.values[name], r.dirsOf(name)
		switch {
		case SupportOf(name) != honoured && !r.wrong[name]:
		case isQuoted(p.Value) || slices.ContainsFunc(dirs, isQuoted):
			quoted = append(quoted, r.source(name))
			fatal = fatal || (len(r.errs) > 0 && len(dirs) == 0 && name != "broker.rack") || (len(dirs) > 0 && !slices.ContainsFunc(dirs, isFormatted))
			r.note(name, "the quotes are part of the value")
		case strings.Contains(p.Value, " #"):
			r.note(name, "the text from # on is part of the value; a comment needs its own line")
		case (len(dirs) > 0 || name == "broker.rack") && !reference().MatchString(p.Value) && (strings.Contains(p.Value, "$") || strings.HasPrefix(p.Value, "~")):
			r.note(name, "shell variables and ~ are not expanded; use a config provider")
		case name == "broker.rack" && p.Line > 0 && asLatin1(p.Value) != p.Value:
			r.note(name, `Kafka reads the file as Latin-1 and may register another rack name, unless non-ASCII characters are written as \uXXXX`)
		}
	}
	if !fatal {
		return nil
	}
	return fmt.Errorf("quotes are read as part of a value; remove the quotes from %s", strings.Join(quoted, ", "))
}
