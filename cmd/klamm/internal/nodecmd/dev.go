package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/node"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/node/single"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// defaultDataDir is in the user's data home, so that `klamm server --dev` finds its topics
// again from any working directory.
func defaultDataDir() string {
	if dir := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "klamm")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "klamm-data"
	}
	return filepath.Join(home, ".local", "share", "klamm")
}

func runDev(ctx context.Context, version string, flags serverFlags, out io.Writer, log zerolog.Logger) (err error) {
	if flags.data == "" {
		flags.data = defaultDataDir()
	}
	data, err := filepath.Abs(flags.data)
	if err != nil {
		return err
	}
	spec := single.Spec{
		Dir: data, Listen: flags.listen, AdjacentController: true, Env: os.Environ(),
		Name: "--dev", DirName: "--data", ListenName: "--listen",
	}
	if flags.remoteDir != "" {
		if flags.remoteDir, err = filepath.Abs(flags.remoteDir); err != nil {
			return err
		}
		if within, err := filepath.Rel(data, flags.remoteDir); err == nil && filepath.IsLocal(within) {
			return cli.Usagef("--remote-dir %s is inside the data directory, which holds only logs; give one beside it", flags.remoteDir)
		}
		spec.Settings = single.RemoteSettings(flags.remoteDir)
	}
	for _, override := range flags.overrides {
		key, value, ok := strings.Cut(override, "=")
		if !ok {
			return cli.Usagef("--override %s: expected KEY=VALUE", config.HideSecrets(override))
		}
		spec.Settings = append(spec.Settings, properties.Property{Key: key, Value: value})
	}
	setup, err := single.Configure(spec)
	if err != nil {
		return cli.Usage(err)
	}
	defer setup.Close()
	logWarnings(setup.Config, log)
	consoleURL := ""
	if flags.console != "" {
		var stop func() error
		if consoleURL, stop, err = startDevConsole(ctx, flags.console, flags.registry, setup.Config); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
	}
	if formatted, err := setup.Format(); err != nil {
		return cli.AsUsage(err)
	} else if formatted {
		log.Info().Str("dir", data).Msg("formatted an empty directory")
	}
	if flags.remoteDir != "" {
		if err := os.MkdirAll(flags.remoteDir, 0o750); err != nil {
			return err
		}
	}
	err = serve(ctx, setup.Config, node.Options{
		Log:            log,
		Version:        version,
		Bound:          setup.Bound,
		SkipIdleWrites: true,
		Ready:          func() { greet(out, version, setup.Config, consoleURL) },
	})
	if errors.Is(err, protocol.ErrUnsupportedVersion) && lacksRemoteDir(setup.Config) {
		return fmt.Errorf("the node in %s uses tiered storage or a backup; start it with the same --remote-dir as before, or give --data another directory", data)
	}
	return err
}

// lacksRemoteDir reports whether a stopped node has used remote storage, and now has none.
func lacksRemoteDir(cfg *config.Config) bool {
	img, err := inspect.Load(filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir), inspect.At{})
	if err != nil {
		return false
	}
	_, used := img.RemoteStore()
	return used && !cfg.Remote.Enabled
}

func greet(out io.Writer, version string, cfg *config.Config, consoleURL string) {
	address := cfg.Listeners.Advertised[0].Address()
	lines(out,
		"",
		"klamm "+version+" serves on "+address+" (bootstrap.servers="+address+"), data in "+cfg.Dirs.Metadata,
		"",
		"  klamm topic create greetings --if-not-exists -b "+address,
		"  echo hello | klamm topic produce greetings -b "+address,
		"  klamm topic consume greetings --exit-at-end -b "+address,
		"")
	if consoleURL != "" {
		lines(out, "The web console is at "+consoleURL)
	}
	lines(out, "Ctrl-C stops it; the data stays.", "")
}
