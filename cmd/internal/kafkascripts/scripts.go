package kafkascripts

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
)

// Streams are the standard files of a script.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Script runs with the arguments that follow its name.
type Script func(ctx context.Context, args []string, s Streams) error

var scripts = map[string]Script{
	"cub":                       cub,
	"kafka-broker-api-versions": brokerAPIVersions,
	"kafka-cluster":             clusterID,
	"kafka-console-producer":    consoleProducer,
	"kafka-topics":              topics,

	"kafka-acls":                replacedBy("klamm acl"),
	"kafka-configs":             replacedBy("klamm config, klamm quota or klamm user set, after the node has started"),
	"kafka-console-consumer":    replacedBy("klamm topic consume"),
	"kafka-consumer-groups":     replacedBy("klamm group"),
	"kafka-metadata-quorum":     replacedBy("klamm cluster quorum, or klamm probe in a health check"),
	"kafka-reassign-partitions": replacedBy("klamm partition reassign"),
	"kafka-server-start":        replacedBy("klamm server FILE, or remove the command to configure the node with variables"),
}

// Names returns the sorted names of the scripts, without the suffix .sh.
func Names() []string { return slices.Sorted(maps.Keys(scripts)) }

// Find returns the script with one of the Names, or nil.
func Find(name string) Script { return scripts[name] }

func replacedBy(command string) Script {
	return func(context.Context, []string, Streams) error {
		return fmt.Errorf("klamm's image does not imitate this script; use %s", command)
	}
}
