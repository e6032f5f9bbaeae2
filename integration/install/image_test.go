//go:build integration

package install

import (
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestImageIsAValidOCILayout(t *testing.T) {
	harness.Soak(t)
	dir := t.TempDir()
	check.Output(t, "", "tar", "-C", dir, "-xf", artifact(".oci.tar"))
	index, err := layout.ImageIndexFromPath(dir)
	check.NoError(t, err)
	check.NoError(t, validate.Index(index))
}

func TestImageTrustsPublicCAs(t *testing.T) {
	harness.Soak(t)
	bundle := harness.UnpackImage(t, artifact(".oci.tar")).Root + "/etc/ssl/certs/ca-certificates.crt" // where Go looks first
	subjects := check.Output(t, "", harness.Need(t, "openssl", "apt-get install openssl"), "storeutl", "-noout", "-text", "-certs", bundle)
	check.Contains(t, subjects, "ISRG Root X1", "Amazon Root CA 1", "DigiCert Global Root G2", "GTS Root R1")
}
