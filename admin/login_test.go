package admin

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAdviceNamesTheCertificateThatIsMissing(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	// With TLS 1.2, the alert comes before the client has sent a request.
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	properties := map[string]string{"sasl.username": "a", "sasl.password": "b"}
	expect := func(want string) {
		t.Helper()
		_, err := ChooseLogin(t.Context(), Config{Servers: []string{server.Listener.Addr().String()}, Properties: properties})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	expect("--tls-ca")
	properties["ssl.truststore.type"] = "PEM"
	properties["ssl.truststore.certificates"] = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	expect("requires a client certificate")
}
