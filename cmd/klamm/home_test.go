package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	_ "github.com/klamm/klamm/internal/base/scratch/scratchtest" // Real syncs would only slow these tests down.
)

// TestMain hides the user's profiles, development node and variables, which could name a real cluster.
func TestMain(m *testing.M) {
	home, err := os.MkdirTemp("", "klamm-home-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(home)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "KLAMM_") || strings.HasPrefix(name, "KAFKA_") {
			os.Unsetenv(name)
		}
	}
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"} {
		os.Setenv(name, home)
	}
	m.Run()
}
