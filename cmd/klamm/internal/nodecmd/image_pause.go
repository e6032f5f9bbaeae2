package nodecmd

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/cmd/internal/chart"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/telemetry"
)

// pausedVariable lists the pods whose container must run without a node. The image has no shell
// or sleep, so this is how an operator runs klamm's offline commands on a pod's volumes.
const pausedVariable = "KLAMM_PAUSED_PODS"

func isPaused() bool {
	return slices.Contains(chart.PausedPods(os.Getenv(pausedVariable)), os.Getenv("POD_NAME"))
}

// pause serves only the health checks, as live and not ready, until ctx ends. It must work with a
// configuration that is invalid.
func pause(ctx context.Context, version string, out io.Writer) error {
	reason := errors.New("the pod is listed in " + pausedVariable + ", so its node is not started")
	fmt.Fprintln(out, "paused:", reason)
	checks := telemetry.New(version)
	checks.Readiness(func() error { return reason })
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", strings.TrimSpace(os.Getenv(metricsListenerVariable)))
	if err != nil {
		return err
	}
	if !metricsUseTLS() && !fileEnablesMetricsTLS(imageConfig()) {
		return checks.Serve(ctx, ln)
	}
	// The kubelet verifies no certificate, and the node's own may be what is broken.
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	return checks.ServeTLS(ctx, ln, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
}

func fileEnablesMetricsTLS(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	props, _ := properties.Parse(file) // a file that cannot be parsed enables nothing
	return slices.ContainsFunc(props, func(p properties.Property) bool {
		return p.Key == config.MetricsProtocolKey && p.Value == "SSL"
	})
}
