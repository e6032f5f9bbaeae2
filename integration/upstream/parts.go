package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A part is a part of make soak.
type part struct {
	name      string
	lanes     int      // the number of tests that run at once, chosen for two cores
	combined  bool     // whether nodes have both roles
	selectors []string // from parts/NAME.txt
}

var parts = []part{
	{name: "upstream", lanes: 12},
	{name: "upstream-clients", lanes: 12},
	{name: "upstream-combined", lanes: 8, combined: true},
	{name: "upstream-security", lanes: 6},
	{name: "upstream-kerberos", lanes: 1}, // A JVM has one Kerberos configuration.
	{name: "upstream-streams", lanes: 8},
	{name: "upstream-connect", lanes: 4},
	{name: "upstream-mirrormaker", lanes: 3},
}

func readPart(dir, name string) (part, error) {
	i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
	if i < 0 {
		return part{}, fmt.Errorf("no part is named %q; %s/parts has a file for each", name, dir)
	}
	p := parts[i]
	var err error
	p.selectors, err = readLines(filepath.Join(dir, "parts", name+".txt"))
	return p, err
}

// readLines returns the lines of a file, without empty lines and comments.
func readLines(file string) ([]string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(data), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' }), nil
}
