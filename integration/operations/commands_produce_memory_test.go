//go:build integration

package operations

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestOversizedInputIsRefusedWithin256MiB(t *testing.T) {
	harness.Soak(t)
	prlimit := harness.Need(t, "prlimit", "apt-get install util-linux")
	s := startNode(t)
	s.Patience = 2 * time.Minute
	s.expect(0, "topic create t -p 1")
	schemas := map[string]map[string]string{
		"1": {"schemaType": "PROTOBUF", "schema": `syntax = "proto3"; message M { repeated M p = 1; int32 x = 2; string s = 3; }`},
		"2": {"schema": `"string"`},
		"3": {"schemaType": "JSON", "schema": "{}"},
		"4": {"schema": `{"type":"array","items":"double"}`},
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		json.NewEncoder(w).Encode(schemas[path.Base(req.URL.Path)])
	}))
	defer registry.Close()
	schema := "--schema-registry " + registry.URL + " --value-schema "
	const byTopic, byMemory = "max.message.bytes", "raise --max-memory"
	for _, c := range []struct {
		name, options     string
		head, piece, tail string
		kib               int // of all pieces in a line
		want              string
	}{
		{"text", "-i text", "", "x", "", 63 << 10, byTopic},
		{"longer text", "-i text", "", "x", "", 600 << 10, "longer than 64 MiB"},
		{"delimited text", `-D \n -K =`, "k=", "x", "", 63 << 10, byTopic},
		{"file", "--file -", "", "x", "", 600 << 10, "more than 64 MiB"},
		{"JSON as text", "-k k", `{"topic":"t","value":[`, "1,", "1]}", 15 << 10, byTopic},
		{"JSON numbers", "-i json", `{"value":[`, "1,", "1]}", 47 << 10, byTopic},
		{"JSON string", "-i json", `{"value":"\n`, "x", `"}`, 47 << 10, byTopic},
		{"JSON base64", "-i json", `{"value":{"base64":"`, "A", `"}}`, 47 << 10, byTopic},
		{"JSON headers", "-i json", `{"value":1,"headers":[`, `"a",`, `"a","a"]}`, 47 << 10, "entries"},
		{"longer JSON", "-i json", `{"value":"`, "x", `"}`, 600 << 10, byMemory},
		{"Protobuf", schema + "1", `{"p":[`, `{"x":1},`, "{}]}", 12 << 10, byMemory},
		{"largest Protobuf", schema + "1", `{"p":[`, `{"x":123456789},`, "{}]}", 2700, byTopic},
		{"Protobuf string", "-i json " + schema + "1", `{"decodedValue":{"s":"\n`, "x", `"}}`, 31 << 10, byTopic},
		{"Avro", "-i json " + schema + "4", `{"value":[`, "1,", "1]}", 31 << 10, byMemory},
		{"largest Avro", schema + "4", "[", "1,", "1]", 2100, byTopic},
		{"Avro string", schema + "2", `"\n`, "x", `"`, 31 << 10, byTopic},
		{"JSON Schema", schema + "3", "[", "1,", "1]", 63 << 10, byMemory},
	} {
		// Further lines follow, which the command must not read ahead without a limit.
		var input []io.Reader
		block := strings.Repeat(c.piece, (64<<10)/len(c.piece))
		for range 10 {
			input = append(input, strings.NewReader(c.head))
			for range c.kib / 64 {
				input = append(input, strings.NewReader(block))
			}
			input = append(input, strings.NewReader(c.tail+"\n"))
		}
		var stderr strings.Builder
		cmd := s.command("topic produce t " + c.options)
		cmd.Args = append([]string{prlimit, "--data=536870912"}, cmd.Args...)
		cmd.Stdin, cmd.Stderr = io.MultiReader(input...), &stderr
		peak, err := runForPeak(t, cmd)
		t.Logf("%-18s %3d MiB", c.name, peak>>20)
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(stderr.String(), c.want) || peak > 256<<20 {
			t.Errorf("%s: %v with %d MiB, want %q:\n%s", c.name, err, peak>>20, c.want, check.Clip(stderr.String()))
		}
	}
}
