//go:build integration

package clustertest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/watchdog"
	"github.com/klamm/klamm/protocol"
)

// Servers returns the value of --bootstrap-server.
func Servers(w *harness.World) string { return strings.Join(w.Bootstrap(), ",") }

// NewClient returns a client of one node, with franz-go's defaults. It is closed with the test.
func NewClient(t *testing.T, address string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, opts...)...)
	check.NoError(t, err)
	t.Cleanup(client.Close)
	watchdog.OnExpiry(t, client.Close)
	return client
}

// Create creates a topic, which must not exist.
func Create(w *harness.World, topic kmsg.CreateTopicsRequestTopic) {
	w.T.Helper()
	check.NoError(w.T, w.TryCreate(topic))
}

// CreateTopic is Create for a topic with one replica. Each config is KEY=VALUE.
func CreateTopic(w *harness.World, topic string, partitions int32, configs ...string) {
	w.T.Helper()
	Create(w, requests.Topic(topic, partitions, 1, configs...))
}

// CreateOnAll is Create for a topic with a replica on every broker. It also waits until they are all in sync, and
// the leaders serve, which Kafka's do only some time after the replay.
func CreateOnAll(w *harness.World, topic string, partitions int32, configs ...string) {
	w.T.Helper()
	Create(w, requests.Topic(topic, partitions, int16(len(w.Nodes)), configs...))
	w.AwaitISR(topic, w.Others(0)...) // No broker has the ID 0.
	w.Ends(topic)
}

// CreateWhenPossible is Create for a cluster that is recovering from a fault. It repeats the request, and an
// attempt that was cut off may have created the topic.
func CreateWhenPossible(w *harness.World, topic kmsg.CreateTopicsRequestTopic) {
	w.T.Helper()
	w.Await("the creation of "+topic.Topic, func() bool {
		err := w.TryCreate(topic)
		if errors.Is(err, protocol.ErrInvalidTopicException) {
			w.T.Fatal(err)
		}
		return err == nil || errors.Is(err, protocol.ErrTopicAlreadyExists)
	})
}

// TopicID returns the ID of a topic, or zero if the broker does not know it.
func TopicID(w *harness.World, topic string) [16]byte {
	w.T.Helper()
	return harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest(topic)).Topics[0].TopicID
}

// TryConfigure changes the configs of a resource, as requests.Changes describes them. The
// configs of a single broker go to that broker.
func TryConfigure(w *harness.World, kind kmsg.ConfigResourceType, name string, changes ...string) error {
	w.T.Helper()
	req := requests.AlterConfigs(requests.Changes(kind, name, changes...))
	var resp *kmsg.IncrementalAlterConfigsResponse
	if id, err := strconv.Atoi(name); err == nil && (kind == kmsg.ConfigResourceTypeBroker || kind == kmsg.ConfigResourceTypeBrokerLogger) {
		resp = harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, int32(id), req)
	} else {
		resp = harness.Ask[*kmsg.IncrementalAlterConfigsResponse](w, req)
	}
	switch result := resp.Resources[0]; {
	case result.ErrorCode == 0:
		return nil
	case result.ErrorMessage == nil:
		return protocol.Error(result.ErrorCode)
	default:
		return protocol.Errorf(protocol.Error(result.ErrorCode), "%s", *result.ErrorMessage)
	}
}

// Configure is TryConfigure for changes that must succeed.
func Configure(w *harness.World, kind kmsg.ConfigResourceType, name string, changes ...string) {
	w.T.Helper()
	if err := TryConfigure(w, kind, name, changes...); err != nil {
		w.T.Fatalf("set %q of %q: %v", changes, name, err)
	}
}

// Allow creates ACLs.
func Allow(w *harness.World, acls ...kmsg.CreateACLsRequestCreation) {
	w.T.Helper()
	for i, result := range harness.Ask[*kmsg.CreateACLsResponse](w, &kmsg.CreateACLsRequest{Creations: acls}).Results {
		if result.ErrorCode != 0 {
			w.T.Fatalf("create the ACL %+v: %v", acls[i], protocol.Error(result.ErrorCode))
		}
	}
}

// CommittedOffsets returns a group's offset in each of a topic's partitions, or -1 where it has none.
func CommittedOffsets(w *harness.World, group, topic string, partitions int32) map[int32]int64 {
	w.T.Helper()
	offsets := make(map[int32]int64)
	w.Await("the offsets of "+group, func() bool {
		metadata, err := harness.MetadataRequest(topic).RequestWith(w.Within(), w.Client)
		if err != nil || metadata.Topics[0].ErrorCode != 0 {
			return false
		}
		resp, err := requests.OffsetFetch(group, topic, metadata.Topics[0].TopicID, requests.Partitions(partitions)...).RequestWith(w.Within(), w.Client)
		if err != nil || resp.Groups[0].ErrorCode != 0 {
			return false
		}
		for _, p := range resp.Groups[0].Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return false
			}
			offsets[p.Partition] = p.Offset
		}
		return true
	})
	return offsets
}

// Tool runs one of Kafka's tools, which must succeed, and returns both of its outputs.
func Tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := check.Command(t, harness.KafkaTools(t), append([]string{name}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// Get returns the status and the body of an HTTP response, or 0 and the error.
func Get(url string) (status int, body string) {
	resp, err := (&http.Client{Timeout: 3 * time.Minute}).Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// Expect runs a klamm command with an input. It stops the test unless the command exits with code,
// and fails it unless the command prints each text, in which a space matches any white space.
func Expect(t *testing.T, input string, args []string, code int, texts ...string) (stdout, stderr string) {
	t.Helper()
	var out, errOut strings.Builder
	cmd := check.Command(t, harness.Binary(t), args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errOut
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("klamm %q: %v, want exit code %d:\n%s%s", args, err, code, &out, &errOut)
	}
	check.ContainsWords(t, out.String()+errOut.String(), texts...)
	return out.String(), errOut.String()
}

// Decode runs a klamm command that must succeed, and decodes its output as JSON.
func Decode[T any](t *testing.T, args ...string) (value T) {
	t.Helper()
	check.NoError(t, json.Unmarshal([]byte(harness.MustRun(t, args...)), &value))
	return value
}

// Kill kills nodes.
func Kill(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}
