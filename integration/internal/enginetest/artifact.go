//go:build integration

package enginetest

import (
	"os"
	"path/filepath"
	"runtime"
)

// TestcontainersImage returns the path of the image for Testcontainers that harness.MakeDist has built.
func TestcontainersImage(variable string) string {
	return filepath.Join(os.Getenv(variable), "klamm_testcontainers_linux_"+runtime.GOARCH+".oci.tar")
}
