package main

import (
	"strings"
	"testing"
)

func TestRestoreRefusesOnlyASecondChoiceOfWhatToRestore(t *testing.T) {
	for flags, want := range map[string]string{
		"--at 1h --at 2h":                       "takes one value",
		"--store a --store b":                   "takes one value",
		"--topic t --as a --as b":               "takes one value",
		"--topic t --topic u --as a":            "takes a single --topic",
		"--topic t --topic t --as a":            "absent.properties",
		"--timeout 1s --timeout 2s":             "absent.properties",
		"--config overridden-by-the-later-flag": "absent.properties",
	} {
		args := append([]string{"restore"}, strings.Fields(flags)...)
		_, _, text := klamm(append(args, "--config", "absent.properties")...)
		if !strings.Contains(text, want) {
			t.Errorf("%s: got %q, want an error with %q", flags, text, want)
		}
	}
}
