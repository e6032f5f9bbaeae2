//go:build integration

package tiering

import (
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// A node that a test leaves without keys finds these, and so never asks a cloud for credentials.
	os.Setenv("AWS_ACCESS_KEY_ID", "unknown-id")
	os.Setenv("AWS_SECRET_ACCESS_KEY", "unknown-secret")
	os.Unsetenv("AWS_SESSION_TOKEN")
	os.Exit(m.Run())
}
