//go:build integration

package clients

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func registryURL(port string) string { return "http://localhost:" + port + "/apis/ccompat/v7" }

// startWithSerializers starts a cluster and a registry. The function that it returns runs an action of a script
// that uses Confluent's serializers.
func startWithSerializers(t *testing.T, script string) (w *harness.World, port string, run func(action string) string) {
	t.Helper()
	_, python := harness.Python.Ready(t)
	libraries := t.TempDir()
	check.Output(t, "", append(slices.Clone(python), "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--target", libraries,
		"-r", avroPins, "-r", "testdata/applications/serializer-requirements.txt")...)
	w, port = startCluster(t), harness.FreePort(t)
	w.Patience, w.Pause = 10*time.Minute, 500*time.Millisecond
	servers, url := clustertest.Servers(w), registryURL(port)
	registry := apptest.StartJVM(t, "registry", filepath.Join(harness.Unpacked(t, registryPin), "apicurio-registry-app-3.0.9-runner.jar"), func() []string {
		return append(registrySettings(t, servers, port), "io.quarkus.runner.GeneratedMain")
	})
	w.Await("the registry", func() bool {
		registry.MustRun()
		status, _ := clustertest.Get(url + "/subjects")
		return status == http.StatusOK
	})
	return w, port, func(action string) string {
		t.Helper()
		return check.Output(t, "", slices.Concat([]string{"env", "PYTHONPATH=" + libraries}, python, []string{"testdata/applications/" + script, action, servers, url})...)
	}
}

// The commands read what Confluent's serializers write, and its deserializers read what they produce from that.
func TestCommandsExchangeRecordsWithConfluentsSerializers(t *testing.T) {
	harness.Soak(t)
	w, port, script := startWithSerializers(t, "serializers.py")
	servers, url := clustertest.Servers(w), registryURL(port)
	klamm := func(input, line string, code int, texts ...string) string {
		t.Helper()
		stdout, _ := clustertest.Expect(t, input, append(strings.Fields(line), "-b", servers, "--schema-registry", url), code, texts...)
		return stdout
	}
	for _, topic := range []string{"avro", "protobuf", "json", "inventory"} {
		clustertest.CreateTopic(w, topic, 1)
	}
	script("write")
	for _, c := range []struct{ topic, options, want string }{
		{"avro", "", `"4711"={"amount":-19.99,"at":"2026-01-31T12:00:00.868Z","day":"2026-01-31","time":"12:00:00.868",` +
			`"local":"2026-01-31T12:00:00.868","id":"00000000-0000-0000-0000-000000000001","größe":"XL"}`},
		{"protobuf", "--value-message Refund", `4711={"orderId":"a","cents":"250"}`},
		{"json", "--value-schema json-value@1", `4711={"id":1}`},
	} {
		text, envelope := klamm("", "topic consume -e -K = "+c.topic, 0), klamm("", "topic consume -e --json "+c.topic, 0)
		check.Equal(t, c.topic, text, c.want+"\n")
		klamm(text, "topic produce -K = "+c.topic+" "+c.options, 0)
		klamm(envelope, "topic produce --input json "+c.topic+" "+c.options, 0)
	}
	script("read")
	klamm(`{"amount":1.234}`, "topic produce avro", 1, "line 1: the value does not fit schema", "the field amount is 1.234")
	klamm(`{}`, "topic produce inventory", 1, `no subject "inventory-value"`)

	// The registry's own API does not validate a schema.
	const schema = `{"type":"record","name":"Value","namespace":"db-server.inventory","fields":[{"name":"sku","type":"string","default":null}]}`
	resp, err := http.Post("http://localhost:"+port+"/apis/registry/v3/groups/default/artifacts", "application/json", strings.NewReader(fmt.Sprintf(
		`{"artifactId":"inventory-value","artifactType":"AVRO","firstVersion":{"content":{"contentType":"application/json","content":%q}}}`, schema)))
	check.NoError(t, err)
	resp.Body.Close()
	check.Equal(t, "the status of the registration", resp.StatusCode, http.StatusOK)
	klamm("{\n  \"sku\": \"a\"\n}\n", "topic produce inventory --file -", 0)
	check.Equal(t, "inventory", klamm("", "topic consume -e inventory", 0), `{"sku":"a"}`+"\n")
}
