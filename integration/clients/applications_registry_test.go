//go:build integration

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// schemaRegistry is Apicurio Registry, which keeps its schemas in a topic, and rebuilds its state from it at
// each start. The tests use its Confluent-compatible API.
type schemaRegistry struct {
	*apptest.JVM
	// w is the cluster of its next start.
	w     *harness.World
	port  string
	names map[int]string // of the records, by schema ID
}

func startSchemaRegistry(w *harness.World) *schemaRegistry {
	t := w.T
	t.Helper()
	home := harness.Unpacked(t, registryPin)
	r := &schemaRegistry{w: w, port: harness.FreePort(t), names: map[int]string{}}
	r.JVM = apptest.StartJVM(t, "registry", filepath.Join(home, "apicurio-registry-app-3.0.9-runner.jar"), func() []string {
		r.w.Patience, r.w.Pause = 10*time.Minute, 500*time.Millisecond
		return append(registrySettings(t, clustertest.Servers(r.w), r.port), "io.quarkus.runner.GeneratedMain")
	})
	return r
}

// call repeats a request until it succeeds. Registering a schema is idempotent.
func (r *schemaRegistry) call(method, path, body string) (response string) {
	r.w.T.Helper()
	r.w.Await(method+" "+path, func() bool {
		r.MustRun()
		req, err := http.NewRequestWithContext(r.w.Within(), method, "http://localhost:"+r.port+"/apis/ccompat/v7"+path, strings.NewReader(body))
		check.NoError(r.w.T, err)
		req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		response = string(text)
		return err == nil && resp.StatusCode == http.StatusOK
	})
	return response
}

// register adds a schema, which must get a new ID.
func (r *schemaRegistry) register() {
	r.w.T.Helper()
	name := fmt.Sprint("Order", len(r.names))
	schema := fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"id","type":"long"}]}`, name)
	var registered struct{ ID int }
	response := r.call("POST", "/subjects/"+name+"-value/versions", fmt.Sprintf(`{"schema":%q}`, schema))
	if err := json.Unmarshal([]byte(response), &registered); err != nil || r.names[registered.ID] != "" {
		r.w.T.Fatalf("%s got %s, and the IDs so far are %v: %v", name, response, r.names, err)
	}
	r.names[registered.ID] = name
}

func (r *schemaRegistry) mustHaveAllSchemas() {
	r.w.T.Helper()
	for id, name := range r.names {
		if got := r.call("GET", fmt.Sprint("/schemas/ids/", id), ""); !strings.Contains(got, name) {
			r.w.T.Errorf("schema %d is not %s after a restart: %s", id, name, got)
		}
	}
}

func TestSchemaRegistryKeepsItsSchemas(t *testing.T) {
	harness.Soak(t)
	w := startCluster(t)
	registry := startSchemaRegistry(w)
	registry.register()
	for _, n := range w.Nodes {
		w.AwaitISR("kafkasql-journal", 1, 2, 3)
		n.Kill()
		registry.register()
		n.Restart()
	}
	registry.Kill()
	registry.Start()
	registry.register()
	registry.mustHaveAllSchemas()
}
