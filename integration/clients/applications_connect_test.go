//go:build integration

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const connectPOM = "testdata/applications/connect/pom.xml"

// workerSettings are those of Connect's and MirrorMaker's workers.
var workerSettings = []string{
	"exactly.once.source.support=enabled",
	"plugin.discovery=service_load",
	// The tasks of a killed worker move within seconds, not after five minutes.
	"session.timeout.ms=6000",
	"heartbeat.interval.ms=1000",
	"scheduled.rebalance.max.delay.ms=0",
}

// Two workers run three file sources. A worker fences the producers of a task's earlier
// incarnations, and the leader writes the config topic in transactions.
func TestConnectCopiesFilesExactlyOnce(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, connectPOM)
	w := newPipeline(t)
	var url string
	for _, name := range []string{"worker-1", "worker-2"} {
		url = w.startWorker(name, classPath)
	}
	w.copyFiles(url)
	w.run(apptest.Copied, soakFaults...)
}

// startWorker starts a worker of Connect, and returns the address of its REST API.
func (w *pipeline) startWorker(name, classPath string) (url string) {
	t := w.T
	t.Helper()
	url = "http://localhost:" + harness.FreePort(t)
	config := apptest.Properties(t, append([]string{
		"bootstrap.servers=" + clustertest.Servers(w.World),
		"listeners=" + url,
		"group.id=connect",
		"config.storage.topic=connect-configs",
		"offset.storage.topic=connect-offsets",
		"status.storage.topic=connect-status",
		"key.converter=org.apache.kafka.connect.storage.StringConverter",
		"value.converter=org.apache.kafka.connect.storage.StringConverter",
	}, workerSettings...)...)
	w.instances = append(w.instances, apptest.StartJVM(t, name, classPath, func() []string {
		return []string{"org.apache.kafka.connect.cli.ConnectDistributed", config}
	}))
	return url
}

// copyFiles feeds the input files, and creates a source connector for each.
func (w *pipeline) copyFiles(url string) {
	t := w.T
	t.Helper()
	w.watchStatus("connect-status")
	var files [apptest.Partitions]string
	for i := range files {
		files[i] = filepath.Join(t.TempDir(), "input")
	}
	w.input = apptest.FeedFiles(t, files)
	for i, file := range files {
		w.putConnector(url, fmt.Sprint("file-", i), map[string]string{
			"connector.class":                  "org.apache.kafka.connect.file.FileStreamSourceConnector",
			"file":                             file,
			"topic":                            apptest.OutputTopic,
			"exactly.once.support":             "required",
			"transaction.boundary":             "interval",
			"transaction.boundary.interval.ms": "1500",
		})
	}
}

// MirrorMaker runs in dedicated mode on two nodes, between two clusters.
func TestMirrorMakerCopiesExactlyOnce(t *testing.T) {
	harness.Soak(t)
	classPath := harness.JavaClassPath(t, connectPOM)
	w, source := newPipeline(t), startCluster(t)
	w.input = apptest.FeedTopic(source)
	for _, name := range []string{"mirror-1", "mirror-2"} {
		settings := []string{
			"clusters=source,target",
			"source.bootstrap.servers=" + clustertest.Servers(source),
			"target.bootstrap.servers=" + clustertest.Servers(w.World),
			"dedicated.mode.enable.internal.rest=true",
			"listeners=http://localhost:" + harness.FreePort(t),
			"tasks.max=3",
			"source.consumer.isolation.level=read_committed",
			"source->target.enabled=true",
			"source->target.topics=" + apptest.InputTopic,
			"source->target.transaction.boundary=interval",
			"source->target.transaction.boundary.interval.ms=500",
		}
		for _, setting := range workerSettings {
			// MirrorMaker reads plugin.discovery without a prefix, and each herder reads its cluster's.
			settings = append(settings, setting, "target."+setting)
		}
		config := apptest.Properties(t, settings...)
		w.instances = append(w.instances, apptest.StartJVM(t, name, classPath, func() []string {
			return []string{"org.apache.kafka.connect.mirror.MirrorMaker", config, "--clusters", "target"}
		}))
	}
	w.watchStatus("mm2-status.source.internal")
	killInputLeader := func(w *pipeline) { w.killBroker(source, source.Leader(apptest.InputTopic), "a leader of the input") }
	w.run(apptest.Copied, append(slices.Clip(soakFaults), killInputLeader)...)
}

// putConnector creates a connector through a worker's REST API, once the workers are ready.
func (w *pipeline) putConnector(url, name string, config map[string]string) {
	w.T.Helper()
	body, err := json.Marshal(config)
	check.NoError(w.T, err)
	w.await("a worker to accept connector "+name, func() bool {
		req, err := http.NewRequestWithContext(w.Within(), http.MethodPut, url+"/connectors/"+name+"/config", bytes.NewReader(body))
		check.NoError(w.T, err)
		req.Header.Set("Content-Type", "application/json")
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusCreated {
				return true
			}
		}
		time.Sleep(500 * time.Millisecond) // Failed requests slow down a starting worker.
		return false
	})
}

// watchStatus fails the test when the workers' status topic reports a failed connector or task.
func (w *pipeline) watchStatus(topic string) {
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	w.healthy = func() {
		ctx, cancel := context.WithTimeout(w.T.Context(), time.Millisecond)
		defer cancel()
		client.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			if record.Value == nil {
				return
			}
			var status struct{ State, Trace string }
			if err := json.Unmarshal(record.Value, &status); err != nil {
				w.T.Fatalf("%s: %v", record.Key, err)
			}
			if status.State == "FAILED" {
				w.T.Fatalf("%s is FAILED: %s", record.Key, status.Trace)
			}
		})
	}
}
