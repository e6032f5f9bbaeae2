//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// kafkaTool runs one of Kafka's tools against the cluster, and returns its standard output.
func (s shell) kafkaTool(tool, line string) string {
	s.T.Helper()
	return check.Output(s.T, "", append([]string{harness.KafkaTools(s.T), tool, "--bootstrap-server", s.Bootstrap()[0]}, strings.Fields(line)...)...)
}

func TestKafkasToolExchangesOffsets(t *testing.T) {
	harness.Soak(t)
	s := startWithOffsets(t)
	s.expect(0, "group reset-offsets h,1 --to 2 -t u --yes") // an ID that CSV must quote
	for _, groups := range [][]string{{"g"}, {"g", "h,1"}} {
		own, theirs := strings.Join(groups, " "), "--reset-offsets --group "+strings.Join(groups, " --group ")
		saved := s.expect(0, "group save-offsets --csv "+own)
		exported := s.file(s.kafkaTool("consumer-groups", theirs+" --all-topics --shift-by 1 --export --dry-run"))
		s.expect(0, "group reset-offsets --yes --from-file "+exported+" "+own, "t 0 4 5\n", "u 0 7 8\n")
		s.kafkaTool("consumer-groups", theirs+" --execute --from-file "+s.file(saved))
		s.prints("group save-offsets --csv "+own, saved)
	}
}

func TestKafkasToolExchangesPlans(t *testing.T) {
	harness.Soak(t)
	s := startRacks(t, "ab")
	s.CreateOn("t", []int32{1}, []int32{1})
	plan := s.newFile("plan.json")
	s.await(0, "partition move t --to 2 --save "+plan)
	before := s.kafkaTool("reassign-partitions", "--execute --reassignment-json-file "+plan)
	s.awaitReplicas("t", 0, 2)
	check.Contains(t, s.kafkaTool("reassign-partitions", "--verify --reassignment-json-file "+plan), "t-0 is completed", "t-1 is completed")

	// The tool prints the assignment for a rollback, with its log directories.
	s.expect(2, "reassign apply "+s.file(before), "keep only the line of JSON")
	s.expect(0, "reassign apply --yes "+s.file(lastJSONLine(before)), "completed 2 reassignment(s)")
	s.awaitReplicas("t", 2, 0)
	proposed := s.kafkaTool("reassign-partitions", "--generate --broker-list 2 --topics-to-move-json-file "+s.file(`{"version":1,"topics":[{"topic":"t"}]}`))
	s.expect(0, "reassign apply --yes "+s.file(lastJSONLine(proposed)), "completed 2 reassignment(s)")
	s.awaitReplicas("t", 0, 2)
}

func lastJSONLine(output string) (last string) {
	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, "{") {
			last = line
		}
	}
	return last
}
