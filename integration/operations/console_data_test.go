//go:build integration

package operations

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func TestConsoleDecodesWithItsRegistry(t *testing.T) {
	t.Parallel()
	w := harness.Start(t, "offsets.topic.num.partitions=1").World()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/1" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"amount\",\"type\":\"int\"}]}"}`)
	}))
	defer registry.Close()
	s := startConsole(w, "--schema-registry", registry.URL)
	s.CreateOn("payments", []int32{1})
	s.Produce("payments", "\x00\x00\x00\x00\x01\x54", strings.Repeat("long", 2000)+"-end", "\x00\x00\x00\x00\x01\x80")
	s.Shows("/search?name=payments&q=amount", http.StatusOK, `decoded {"amount":42}`, "1 of the records could not be decoded")
	s.Shows("/search?name=payments&where=value.amount>41", http.StatusOK, `decoded {"amount":42}`, "incomplete: 2 of the records")
	s.Shows("/search?name=payments&where=value.amount>42", http.StatusOK, "None of the readable records match")
	s.Shows("/search?name=payments&where=amount", http.StatusBadRequest, "expected a field")
	s.Shows("/search?name=payments&q=amount>41", http.StatusOK, "Compare the field instead")
	s.Shows("/records?name=payments&value=hex", http.StatusOK, "000000000154", `!{"amount":42}`)
	s.Shows("/record?name=payments&partition=0&offset=1", http.StatusOK, "long-end", "!shortened")

	s.Produce("payments", "\x00\x00\x00\x00\x02\x54") // the registry refuses this schema
	s.Shows("/records?name=payments", http.StatusOK, "not decoded hex 000000000254")
	s.Shows("/search?name=payments", http.StatusOK, "not decoded hex 000000000254")
	s.Shows("/search?name=payments&q=amount", http.StatusBadGateway, "registry")
	s.Shows("/search?name=payments&q=-end&raw=1", http.StatusOK, "Showing 1,")

	s.Commit("billing", "payments", 0)
	s.Shows("/search?name=__consumer_offsets&q=payments", http.StatusOK, `"group":"billing"`)
}
