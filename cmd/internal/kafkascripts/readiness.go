package kafkascripts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
)

// This file has the scripts that Compose files run only to learn whether a cluster is ready.

func hasBrokers(count int) func(*kmsg.MetadataResponse) error {
	return func(resp *kmsg.MetadataResponse) error {
		if len(resp.Brokers) < count {
			return fmt.Errorf("only %d of %d brokers are ready", len(resp.Brokers), count)
		}
		return nil
	}
}

// subcommand returns the arguments after the only subcommand that a script has here.
func subcommand(args []string, supported string) ([]string, error) {
	switch {
	case len(args) == 0:
		return nil, fmt.Errorf("expected the command %s", supported)
	case args[0] != supported:
		return nil, fmt.Errorf("klamm's image does not support %s, only %s", args[0], supported)
	}
	return args[1:], nil
}

var cubSyntax = syntax{
	flags:       map[string]arity{"b": oneValue, "bootstrap-server": oneValue, "c": oneValue, "config": oneValue},
	operands:    2,
	alternative: "klamm cluster health --wait",
}

// cub waits for a number of brokers, as Confluent's cub kafka-ready does.
func cub(ctx context.Context, args []string, s Streams) error {
	args, err := subcommand(args, "kafka-ready")
	if err != nil {
		return err
	}
	line, err := cubSyntax.parse(args)
	if err != nil {
		return err
	}
	brokers, brokersErr := strconv.ParseUint(line.operands[0], 10, 31)
	seconds, secondsErr := strconv.ParseUint(line.operands[1], 10, 31)
	if errors.Join(brokersErr, secondsErr) != nil {
		return fmt.Errorf("expected the number of brokers and a timeout in seconds, got %q", line.operands)
	}
	c, err := newCluster(line.value("b", "bootstrap-server"), line.value("c", "config"), s)
	if err != nil {
		return err
	}
	c.Timeout = saturate.Duration(int64(seconds), time.Second)
	_, err = c.awaitMetadata(ctx, hasBrokers(int(brokers)))
	return err
}

var clusterIDSyntax = syntax{
	flags:       map[string]arity{"b": oneValue, "bootstrap-server": oneValue, "c": oneValue, "command-config": oneValue, "config": oneValue},
	alternative: "klamm cluster health",
}

func clusterID(ctx context.Context, args []string, s Streams) error {
	args, err := subcommand(args, "cluster-id")
	if err != nil {
		return err
	}
	line, err := clusterIDSyntax.parse(args)
	if err != nil {
		return err
	}
	c, err := newCluster(line.value("bootstrap-server", "b"), line.value("command-config", "config", "c"), s)
	if err != nil {
		return err
	}
	metadata, err := c.awaitMetadata(ctx, hasBrokers(1))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(s.Out, "Cluster ID:", orNull(metadata.ClusterID))
	return err
}

var apiVersionsSyntax = syntax{
	flags:       map[string]arity{"bootstrap-server": oneValue, "command-config": oneValue},
	alternative: "klamm broker list",
}

// brokerAPIVersions reports a broker that it cannot reach, but succeeds, as Kafka's script does.
// A health check may use a listener whose advertised address is valid only outside the container.
func brokerAPIVersions(ctx context.Context, args []string, s Streams) error {
	line, err := apiVersionsSyntax.parse(args)
	if err != nil {
		return err
	}
	c, err := newCluster(line.value("bootstrap-server"), line.value("command-config"), s)
	if err != nil {
		return err
	}
	metadata, err := c.awaitMetadata(ctx, hasBrokers(1))
	if err != nil {
		return err
	}
	for _, b := range metadata.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		versions, err := c.describeVersions(ctx, address)
		if err != nil {
			versions = "ERROR: " + err.Error()
		}
		if _, err := fmt.Fprintf(s.Out, "%s (id: %d rack: %s) -> %s\n", address, b.NodeID, orNull(b.Rack), versions); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) describeVersions(ctx context.Context, address string) (string, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "unknown"
	resp, err := c.request(ctx, address, req)
	if err != nil {
		return "", err
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	var lines []string
	for _, api := range versions.ApiKeys {
		lines = append(lines, fmt.Sprintf("\t%s(%d): %d to %d", kmsg.NameForKey(api.ApiKey), api.ApiKey, api.MinVersion, api.MaxVersion))
	}
	return "(\n" + strings.Join(lines, ",\n") + "\n)", kerr.ErrorForCode(versions.ErrorCode)
}

// orNull formats a nullable string as Java does.
func orNull(text *string) string {
	if text == nil {
		return "null"
	}
	return *text
}
