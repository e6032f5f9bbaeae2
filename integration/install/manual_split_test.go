//go:build integration

package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func TestManualDeploysASplitQuorum(t *testing.T) {
	const page = "operate/deploy.md"
	s, steps := newSite(t), stepsOf(t, page, "A split quorum")
	controllerFile, brokerFile, formatAndStart := steps[0].properties, steps[1].properties, stepsOf(t, page, "Start")[1].script
	var output string
	for id := 6; id >= 1; id-- {
		machine, file := fmt.Sprint("node", id), controllerFile
		if id > 3 {
			file = strings.NewReplacer("node.id=4", fmt.Sprint("node.id=", id), "node4", machine).Replace(brokerFile)
		}
		s.newMachine(machine)
		s.configure(file, machine)
		output += s.run(on(machine, formatAndStart))
	}
	for _, st := range steps[2:] {
		output += s.follow(st)
	}
	check.ContainsWords(t, output, "running brokers 4,5,6", "voters 1,2,3")
	if strings.Contains(output, "warning") {
		t.Errorf("a new cluster has a warning:\n%s", output)
	}
	s.run("klamm topic create orders; echo first | klamm topic produce orders", "replication factor 3")
	s.run("klamm config describe topics/orders min.insync.replicas", "min.insync.replicas all-brokers 2")
	restarts := s.run(strings.Replace(stepsOf(t, "operate/nodes.md", "Rolling restart")[0].script, "1 2 3", "1 2 3 4 5 6", 1))
	check.Equal(t, "healthy restarts", len(regexp.MustCompile(`healthy +true`).FindAllString(restarts, -1)), 6)
	s.expectFirstRecord("orders")

	s.run(on("node3", "systemctl stop klamm"))
	if output, ok := s.try("klamm cluster health --wait 15s"); ok || !strings.Contains(output, "voter 3 is down") {
		t.Errorf("a rolling restart would not notice a controller that does not start:\n%s", output)
	}
}
