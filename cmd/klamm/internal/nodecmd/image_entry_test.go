package nodecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretVariablesOfTheImage(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "creds"), []byte(" s3cret\n\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_SSL_KEYSTORE_FILENAME", "node.jks")
	t.Setenv("KAFKA_SSL_KEY_CREDENTIALS", "creds")
	want := map[string]string{"KAFKA_SSL_KEYSTORE_LOCATION": filepath.Join(dir, "node.jks"), "KAFKA_SSL_KEY_PASSWORD": " s3cret"}
	for variable := range want {
		t.Setenv(variable, "") // restores it after the test
	}
	if err := resolveSecretVariables(dir); err != nil {
		t.Fatal(err)
	}
	want["KAFKA_SSL_KEY_CREDENTIALS"] = ""
	for variable, value := range want {
		if got := os.Getenv(variable); got != value {
			t.Errorf("%s is %q, want %q", variable, got, value)
		}
	}

	t.Setenv("KAFKA_SSL_KEY_CREDENTIALS", "hunter2")
	if err := resolveSecretVariables(dir); err == nil || !strings.Contains(err.Error(), "KAFKA_SSL_KEY_CREDENTIALS") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("with a password in place of a file: %v", err)
	}
}
