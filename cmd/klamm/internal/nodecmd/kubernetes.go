package nodecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/chart"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/kubeapi"
	"github.com/klamm/klamm/internal/base/wait"
)

// The paths at which the chart mounts a revision's configuration and the nodes' TLS Secret.
const (
	revisionConfig   = "/mnt/shared/revision/server.properties"
	controllerConfig = "/mnt/shared/config/controller.properties" // in a hook
	tlsSecretDir     = "/mnt/shared/tls"
)

// NewKubernetes returns the commands that the Helm chart runs. They are not for users, and
// may change together with the chart.
func NewKubernetes() *cobra.Command {
	cmd := cli.Group("kubernetes", "Run the hooks of the Helm chart",
		chartCommand("check", "Check the configuration and the change", checkChange),
		chartCommand("rollout", "Replace the outdated pods", rollOut),
		chartCommand("prepare", "Add the rack and the external address to a pod's configuration", preparePod))
	cmd.Hidden = true
	return cmd
}

// chartCommand returns a command whose argument is a T in JSON.
func chartCommand[T any](name, short string, run func(*cobra.Command, T, zerolog.Logger) error) *cobra.Command {
	return &cobra.Command{
		Use: name + " JSON", Short: short, Args: cli.OneArg("JSON object"), Example: "  klamm kubernetes " + name + ` '{"name": "klamm", "namespace": "default"}'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var argument T
			decoder := json.NewDecoder(strings.NewReader(args[0]))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(&argument); err != nil {
				return cli.Usagef("%w; use the chart and the image of one version", err)
			}
			log, err := newLogger(cmd.ErrOrStderr(), "info", "text")
			if err != nil {
				return err
			}
			return run(cmd, argument, log)
		},
	}
}

// loadNodeConfig loads a configuration as the image's default command does, with further variables.
func loadNodeConfig(file string, env ...string) (*config.Config, error) {
	if err := resolveSecretVariables(secretsDir); err != nil {
		return nil, err
	}
	cfg, err := config.Load(file, append(os.Environ(), env...), nil)
	if err != nil {
		return nil, cli.Usage(err)
	}
	return cfg, nil
}

func checkChange(cmd *cobra.Command, release chart.Release, log zerolog.Logger) (err error) {
	defer func() {
		if err != nil && release.Rollback {
			err = fmt.Errorf("%w\nHelm leaves this rollback pending; see docs/reference/helm.md#a-rollback-that-fails", err)
		}
	}()
	hook, err := newHook(cmd, release, log)
	if err != nil {
		return err
	}
	return hook.Check(cmd.Context())
}

func rollOut(cmd *cobra.Command, release chart.Release, log zerolog.Logger) error {
	hook, err := newHook(cmd, release, log)
	if err != nil {
		return err
	}
	if hook.Invalid != nil {
		return hook.Invalid
	}
	return hook.Rollout(cmd.Context())
}

// newHook validates the configuration, unless it lacks a Secret or a ConfigMap. Only the check
// starts without those, so the rollout makes up for what that has skipped.
func newHook(cmd *cobra.Command, release chart.Release, log zerolog.Logger) (*chart.Hook, error) {
	if err := release.ValidateClusterConfigs(); err != nil {
		return nil, cli.Usage(err)
	}
	missing, err := release.MissingInputs()
	if err != nil {
		return nil, err
	}
	hook := &chart.Hook{Release: release, Missing: missing, KafkaOpts: os.Getenv("KAFKA_OPTS"), Log: log}
	if len(missing) == 0 {
		hook.Node, hook.Invalid = validateRevision(cmd, release)
	}
	hook.API, err = kubeapi.InCluster()
	if err != nil {
		return nil, errors.Join(hook.Invalid, err)
	}
	return hook, nil
}

// validateRevision checks the settings of both roles and the certificate. It returns a broker's settings.
func validateRevision(cmd *cobra.Command, release chart.Release) (*config.Config, error) {
	broker, err := loadNodeConfig(mountedConfig)
	if err != nil {
		return nil, err
	}
	controller, err := loadNodeConfig(controllerConfig, release.ControllerEnv...)
	if err != nil {
		return nil, err
	}
	for _, cfg := range []*config.Config{broker, controller} {
		var report configReport
		if err := report.check(cmd.Context(), cfg); err != nil {
			return nil, err
		}
		report.print(cmd.OutOrStdout())
	}
	if broker.Static["ssl.keystore.location"] == tlsSecretDir {
		if err := release.CheckCertificate(broker, tlsSecretDir); err != nil {
			return nil, cli.Usage(err)
		}
	}
	return broker, nil
}

func preparePod(cmd *cobra.Command, pod chart.Pod, log zerolog.Logger) error {
	shared, err := os.ReadFile(revisionConfig)
	if err != nil {
		return err
	}
	api, err := kubeapi.InCluster()
	if err != nil {
		return err
	}
	own, err := chart.PodSettings(cmd.Context(), api, pod)
	for errors.Is(err, chart.ErrNoAddress) && wait.Sleep(cmd.Context(), 2*time.Second) {
		log.Info().Str("reason", err.Error()).Msg("waiting")
		own, err = chart.PodSettings(cmd.Context(), api, pod)
	}
	if err != nil {
		return err
	}
	fmt.Fprint(cmd.OutOrStdout(), own)
	return os.WriteFile(mountedConfig, fmt.Appendf(shared, "\n%s", own), 0o644)
}
