//go:build integration

package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/enginetest"
)

const (
	checkout = "../.."
	patience = 2 * time.Minute

	image, releasedImage = "localhost/klamm:latest", "localhost/klamm:released"
	// These name the outputs of make dist, here and in the source of the last release.
	distVariable, releasedDistVariable = "KLAMM_DIST", "KLAMM_LAST_RELEASE_DIST"
)

func TestMain(m *testing.M) {
	if err := buildImages(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func buildImages() error {
	if !harness.Soaking() {
		return harness.MakeDist(distVariable, checkout, "FORMATS=image")
	}
	released, err := exec.Command(checkout+"/scripts/released", "cd980a53").Output()
	if err != nil {
		return err
	}
	return errors.Join(
		harness.MakeDist(distVariable, checkout, "FORMATS=image testcontainers"),
		harness.MakeDist(releasedDistVariable, strings.TrimSpace(string(released)), "FORMATS=image", "VERSION=released"))
}

// host is a machine with an engine that has the image.
type host struct {
	*enginetest.Engine
	t *testing.T
	// bootstrap is where the test's clients connect.
	bootstrap string
	// written holds the values that use has committed.
	written []string
}

func newHost(t *testing.T) *host {
	t.Parallel()
	h := &host{Engine: enginetest.Start(t), t: t, bootstrap: "localhost:9092"}
	h.Podman("load", "--input", harness.Artifact(distVariable, ".oci.tar"))
	return h
}

// loadRelease adds the image of the last release, which has the same name.
func (h *host) loadRelease() {
	current := h.Podman("image", "inspect", "--format", "{{.ID}}", image)
	h.Podman("load", "--input", harness.Artifact(releasedDistVariable, ".oci.tar"))
	h.Podman("tag", image, releasedImage)
	h.Podman("tag", current, image)
}

// klamm runs a command on the host.
func (h *host) klamm(args ...string) string {
	h.t.Helper()
	return h.Run(slices.Concat([]string{"KLAMM_BOOTSTRAP_SERVER=" + h.bootstrap, harness.Binary(h.t)}, args)...)
}

func (h *host) awaitReady(container string) {
	h.t.Helper()
	h.Podman("exec", container, "klamm", "probe", "--wait", patience.String())
}

func (h *host) client(options ...kgo.Opt) *kgo.Client {
	h.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(h.bootstrap, ",")...), kgo.Dialer(h.Dial), kgo.MetadataMinAge(100*time.Millisecond))...)
	check.NoError(h.t, err)
	return client
}

// use commits a record in a transaction, and reads it in a group, which must continue at its last
// commit. It then checks that the topic still has all earlier records.
func (h *host) use(value string) {
	t := h.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	producer := h.client(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation())
	defer producer.Close()
	check.NoError(t, producer.BeginTransaction())
	check.NoError(t, producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	check.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit))
	h.written = append(h.written, value)

	h.expectValues(ctx, []string{value}, kgo.ConsumerGroup("readers"))
	h.expectValues(ctx, h.written)
}

func (h *host) expectValues(ctx context.Context, want []string, group ...kgo.Opt) {
	t := h.t
	t.Helper()
	consumer := h.client(append(group, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer consumer.Close()
	var got []string
	for !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Fatalf("read %q, want %q", got, want)
	}
	if len(group) > 0 {
		check.NoError(t, consumer.CommitUncommittedOffsets(ctx))
	}
}

// expectReplicas checks the replication factor of the internal topics that use has needed.
func (h *host) expectReplicas(want int) {
	h.t.Helper()
	client := h.client()
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(h.t.Context())
	check.NoError(h.t, err)
	for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
		check.Equal(h.t, "replicas of "+name, topics[name].Partitions.NumReplicas(), want)
	}
}

// project is a Compose file on a host.
type project struct {
	*host
	file  string
	image string // $KLAMM_IMAGE
}

func newProject(t *testing.T, file, bootstrap string) *project {
	harness.Soak(t)
	p := &project{host: newHost(t), file: file, image: image}
	p.bootstrap = bootstrap
	return p
}

// compose runs Docker's Compose, and returns the words of its output.
func (p *project) compose(args ...string) (words []string) {
	p.t.Helper()
	program := harness.Need(p.t, "docker-compose", "scripts/programs docker-compose")
	command := []string{"KLAMM_IMAGE=" + p.image, "COMPOSE_PROJECT_NAME=klamm", "COMPOSE_FILE=" + p.file, program}
	p.WithHealthChecks(func() { words = strings.Fields(p.Run(append(command, args...)...)) })
	return words
}

func (p *project) up(args ...string) {
	p.t.Helper()
	p.compose(append([]string{"up", "--wait"}, args...)...)
}

func containerOf(service string) string { return "klamm-" + service + "-1" }
