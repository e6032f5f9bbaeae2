package nodecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

// This file handles the variables of Kafka's container images that are not keys.

// envClusterID returns the cluster ID in the environment and its variable.
func envClusterID() (id, variable string) {
	for _, variable := range []string{"CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"} {
		if id := strings.TrimSpace(os.Getenv(variable)); id != "" {
			return id, variable
		}
	}
	return "", ""
}

// checkClusterID refuses an ID that is probably mistyped. Only the flag may have
// quotes, so that a cluster which already has such an ID can get new nodes.
func checkClusterID(id, source string) error {
	if strings.ContainsAny(id, " \t\r\n") || (source != "--cluster-id" && strings.ContainsAny(id, `"'`)) {
		return cli.Usagef("%s %q: expected an ID without blanks or quotes; klamm storage random-uuid generates one", source, id)
	}
	return nil
}

// planFormat returns the options of formatFromEnvironment, or nil if it formats nothing.
func planFormat(cfg *config.Config, log zerolog.Logger) (*offline.FormatOptions, error) {
	id, variable := envClusterID()
	if id == "" {
		return nil, nil
	}
	interrupted, used, empty := false, false, 0
	for i, dir := range cfg.Dirs.All() {
		state, err := offline.InspectDir(dir)
		if state.Kind == offline.DirFormatted && state.Meta.ClusterID != id {
			log.Warn().Str("dir", dir).Str("variable", variable).Str("cluster_id", state.Meta.ClusterID).
				Msg("ignoring the cluster ID in the environment: the directory is formatted with another one")
		}
		own := state.Kind == offline.DirFormatted && state.Meta.ClusterID == id && state.Meta.NodeID == cfg.Node.ID
		switch {
		case err != nil:
			return nil, nil // the start reports a directory that it cannot use
		case state.Kind == offline.DirEmpty:
			empty++
		case own && state.Unused && (i == 0 || interrupted): // a format writes the metadata log's directory first
			interrupted = true
		case own && cfg.Startup.FormatEmptyDirs:
			used = true
		default:
			return nil, nil
		}
	}
	managed := cfg.Node.IsController && len(cfg.Quorum.Controllers) > 0
	if empty == 0 || (cfg.Node.IsController && !managed && len(cfg.Quorum.Voters) == 0) {
		return nil, nil
	}
	if err := checkClusterID(id, variable); err != nil {
		return nil, err
	}
	return &offline.FormatOptions{ClusterID: id, IgnoreFormatted: interrupted || used, NoInitialControllers: managed && used, Unattended: true}, nil
}

// formatFromEnvironment formats a new node with CLUSTER_ID, as Kafka's image does, and completes
// a format that was interrupted. Unless klamm.format.empty.dirs is set, it does nothing once a
// directory has been used, because an empty one beside it may be an unmounted disk. It skips a
// controller that has only bootstrap servers, which must be told whether it starts a quorum or
// joins one.
func formatFromEnvironment(cfg *config.Config, log zerolog.Logger) error {
	opts, err := planFormat(cfg, log)
	if opts == nil {
		return err
	}
	id, variable := envClusterID()
	dirs, err := offline.Format(cfg, *opts)
	for _, dir := range dirs {
		log.Info().Str("dir", dir.Path).Str("variable", variable).Str("cluster_id", id).Msg("formatted an empty directory")
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; klamm runs as user %d, so give that user the directory, or run the container as its owner", err, os.Getuid())
	}
	return cli.AsUsage(err)
}

var log4jLevels = map[string]zerolog.Level{
	"ALL": zerolog.TraceLevel, "TRACE": zerolog.TraceLevel, "DEBUG": zerolog.DebugLevel, "INFO": zerolog.InfoLevel,
	"WARN": zerolog.WarnLevel, "ERROR": zerolog.ErrorLevel, "FATAL": zerolog.FatalLevel, "OFF": zerolog.Disabled,
}

// applyLog4jVariables sets the log level from KAFKA_LOG4J_ROOT_LOGLEVEL.
func applyLog4jVariables(log zerolog.Logger) {
	const root, loggers = "KAFKA_LOG4J_ROOT_LOGLEVEL", "KAFKA_LOG4J_LOGGERS"
	name := strings.ToUpper(strings.TrimSpace(os.Getenv(root)))
	if level, ok := log4jLevels[name]; ok {
		zerolog.SetGlobalLevel(level)
	} else if name != "" {
		log.Warn().Str("variable", root).Msg("ignoring an unknown log level; expected TRACE, DEBUG, INFO, WARN, ERROR, FATAL or OFF, without quotes")
	}
	if os.Getenv(loggers) != "" {
		log.Warn().Str("variable", loggers).Msg("ignoring the levels of individual loggers; klamm has only the root logger")
	}
}
