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
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// Apicurio Registry keeps its schemas in a topic, and rebuilds its state from it at each start.
// The test uses its Confluent-compatible API.
func TestSchemaRegistryKeepsItsSchemas(t *testing.T) {
	harness.Soak(t)
	home := harness.Unpacked(t, registryPin)
	w, port := startCluster(t), harness.FreePort(t)
	w.Patience, w.Pause = 10*time.Minute, 500*time.Millisecond
	registry := startJVM(t, "registry", filepath.Join(home, "apicurio-registry-app-3.0.9-runner.jar"), func() []string {
		return append(registrySettings(t, clustertest.Servers(w), port), "io.quarkus.runner.GeneratedMain")
	})
	// call repeats a request until it succeeds. Registering a schema is idempotent.
	call := func(method, path, body string) (response string) {
		t.Helper()
		w.Await(method+" "+path, func() bool {
			registry.mustRun()
			req, err := http.NewRequestWithContext(w.Within(), method, "http://localhost:"+port+"/apis/ccompat/v7"+path, strings.NewReader(body))
			check.NoError(t, err)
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
	names := map[int]string{} // of the records, by schema ID
	register := func() {
		t.Helper()
		name := fmt.Sprint("Order", len(names))
		schema := fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"id","type":"long"}]}`, name)
		var registered struct{ ID int }
		response := call("POST", "/subjects/"+name+"-value/versions", fmt.Sprintf(`{"schema":%q}`, schema))
		if err := json.Unmarshal([]byte(response), &registered); err != nil || names[registered.ID] != "" {
			t.Fatalf("%s got %s, and the IDs so far are %v: %v", name, response, names, err)
		}
		names[registered.ID] = name
	}
	register()
	for _, n := range w.Nodes {
		w.AwaitISR("kafkasql-journal", 1, 2, 3)
		n.Kill()
		register()
		n.Restart()
	}
	registry.kill()
	registry.start()
	register()
	for id, name := range names {
		if got := call("GET", fmt.Sprint("/schemas/ids/", id), ""); !strings.Contains(got, name) {
			t.Errorf("schema %d is not %s after a restart: %s", id, name, got)
		}
	}
}
