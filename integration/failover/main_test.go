//go:build integration

package failover

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func TestMain(m *testing.M) {
	// Nothing can be downloaded inside the network namespace, so Kafka and the releases come first.
	if harness.Soaking() || os.Getenv("KLAMM_NODE") == string(harness.Kafka) {
		const fetch = `"${KLAMM_KAFKA_TOOLS:-../kafkatools/kafka}" install; for r in $(../../scripts/released); do ../../scripts/released $r; done`
		if out, err := exec.Command("bash", "-ec", fetch).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "install Kafka and build the releases: %v\n%s", err, out)
		}
	}
	harness.WithNetwork(m)
}
