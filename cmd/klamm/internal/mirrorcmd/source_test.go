package mirrorcmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func TestAdviceAboutTheSourceNamesItsFlag(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() { // like a listener that expects TLS
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			conn.Close()
		}
	}()
	flags := sourceFlags{sourceFile: filepath.Join(t.TempDir(), "source.properties")}
	flags.Timeout = time.Minute
	if err := os.WriteFile(flags.sourceFile, []byte("bootstrap.servers="+ln.Addr().String()), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := flags.sourceConfig(new(cobra.Command))
	if err != nil {
		t.Fatal(err)
	}
	source, err := admin.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	_, err = source.Brokers(t.Context())
	if err == nil || !strings.HasSuffix(err.Error(), "SASL, check security.protocol in --source-config") {
		t.Errorf("got %v, want advice about --source-config", err)
	}
}
