package nodecmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// The configuration files in the container image. The first is where Apache Kafka's image
// expects a mounted file; cmd/internal/mkimage adds the others.
const (
	mountedConfig    = "/mnt/shared/config/server.properties"
	clusterConfig    = "/etc/klamm/cluster.properties"
	standaloneConfig = "/etc/klamm/standalone.properties"
)

// secretsDir holds the files that the FILENAME and CREDENTIALS variables name.
const secretsDir = "/etc/kafka/secrets"

// NewContainer returns the default command of the image, which has no shell for a
// start script. It is klamm server with the file that imageConfig chooses.
func NewContainer(version string) *cobra.Command {
	cmd := NewServer(version)
	cmd.Use, cmd.Short, cmd.Long, cmd.Example = "container", "Run the node of the container image", "", "  klamm container --log-level debug"
	cmd.Hidden, cmd.Args = true, cli.NoArgs
	server := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if isPaused() {
			return pause(cmd.Context(), version, cmd.ErrOrStderr())
		}
		if err := resolveSecretVariables(secretsDir); err != nil {
			return err
		}
		return server(cmd, []string{imageConfig()})
	}
	return cmd
}

// imageConfig keeps the settings of a single node, such as a replication factor of 1, away
// from a node that has its own configuration.
func imageConfig() string {
	if _, err := os.Stat(mountedConfig); !errors.Is(err, fs.ErrNotExist) {
		return mountedConfig
	}
	if os.Getenv("KAFKA_PROCESS_ROLES") != "" || os.Getenv("KAFKA_CFG_PROCESS_ROLES") != "" {
		return clusterConfig
	}
	return standaloneConfig
}

// resolveSecretVariables replaces the variables with which Apache Kafka's image names key
// stores and password files by the variables of the corresponding keys.
func resolveSecretVariables(dir string) error {
	for _, v := range []struct{ from, to string }{
		{"KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEYSTORE_LOCATION"},
		{"KAFKA_SSL_TRUSTSTORE_FILENAME", "KAFKA_SSL_TRUSTSTORE_LOCATION"},
		{"KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_KEY_PASSWORD"},
		{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "KAFKA_SSL_KEYSTORE_PASSWORD"},
		{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "KAFKA_SSL_TRUSTSTORE_PASSWORD"},
	} {
		name := os.Getenv(v.from)
		if name == "" {
			continue
		}
		value := filepath.Join(dir, name)
		if strings.HasSuffix(v.from, "_CREDENTIALS") {
			password, err := os.ReadFile(value)
			if err != nil {
				// The path is left out, because the variable may hold the password itself.
				return cli.Usagef("%s must name a readable file in %s: %w", v.from, dir, errors.Unwrap(err))
			}
			value = strings.TrimRight(string(password), "\n")
		}
		if err := errors.Join(os.Setenv(v.to, value), os.Unsetenv(v.from)); err != nil {
			return cli.Usagef("%s: %w", v.from, err)
		}
	}
	return nil
}
