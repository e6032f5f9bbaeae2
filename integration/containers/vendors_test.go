//go:build integration

package containers

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func vendorsFile(name string) string { return "testdata/compose/" + name + ".yaml" }

func TestVendorsFilesWorkWithOnlyTheImageChanged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file, bootstrap string
		replicas        int
		hasVolumes      bool
	}{
		{file: "apache-single", bootstrap: "localhost:9092", replicas: 1},
		{file: "apache-three", bootstrap: "localhost:29092", replicas: 3, hasVolumes: true},
		{file: "confluent-single", bootstrap: "localhost:9092", replicas: 1},
		{file: "confluent-three", bootstrap: "localhost:19092", replicas: 3},
		{file: "confluent-zookeeper", bootstrap: "localhost:9092", replicas: 1, hasVolumes: true},
		{file: "bitnami-single", bootstrap: containerOf("kafka") + ":9092", replicas: 1, hasVolumes: true},
		{file: "bitnami-without-voters", bootstrap: containerOf("kafka") + ":9092", replicas: 1, hasVolumes: true},
		{file: "bitnami-three", bootstrap: containerOf("kafka-0") + ":9092", replicas: 3, hasVolumes: true},
		{file: "bitnami-dynamic", bootstrap: containerOf("kafka-0") + ":9092", replicas: 3, hasVolumes: true},
		{file: "bitnami-zookeeper", bootstrap: containerOf("kafka") + ":9092", replicas: 1, hasVolumes: true},
	} {
		t.Run(c.file, func(t *testing.T) {
			p := newProject(t, vendorsFile(c.file), c.bootstrap)
			p.up()
			p.use("first")
			p.expectReplicas(c.replicas)
			if c.hasVolumes {
				p.compose("down")
				p.up()
				p.use("after down and up")
			}
		})
	}
}

// The release ignored Bitnami's volume, and kept the data in the image's anonymous one.
func TestUpgradeKeepsDataThatIsNotOnBitnamisVolume(t *testing.T) {
	p := newProject(t, vendorsFile("bitnami-zookeeper"), "localhost:9092")
	p.upOnTheRelease()
	p.use("on the release")

	p.image, p.bootstrap = image, containerOf("kafka")+":9092"
	p.up()
	p.use("after the upgrade")
	check.Contains(t, p.Log(containerOf("kafka")), "the volume at /bitnami is not used")
}
