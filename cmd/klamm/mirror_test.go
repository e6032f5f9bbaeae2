package main

import (
	"strings"
	"testing"
)

func TestMistakesInMirrorCommandsGetTheNextStep(t *testing.T) {
	for line, want := range map[string]string{
		"mirror create old":                "needs --topics",
		"mirror create old --topics *":     "not a regular expression",
		"mirror create ../old --topics a":  "cannot name a mirror",
		"mirror create old --topics a":     "needs --source-config",
		"mirror alter old":                 "needs --topics or --groups",
		"mirror promote old":               "either topics or --all",
		"mirror failover old orders --all": "either topics or --all",
		"mirror status old new":            "takes [NAME]",
	} {
		expectOutput(t, strings.Fields(line), 2, want)
	}
}
