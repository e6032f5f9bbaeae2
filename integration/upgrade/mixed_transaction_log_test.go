//go:build integration

package upgrade

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

const transactionVersion = "transaction.version"

// The same requests leave the same records in __transaction_state, as kafka-dump-log
// decodes them, at each transaction.version. klamm's barriers are not compared.
func TestMixedTransactionLogEqualsKafkas(t *testing.T) {
	harness.Soak(t)
	want, got := transactionLog(t, harness.Kafka), transactionLog(t, harness.Klamm)
	if len(want) == 0 || len(got) != len(want) {
		t.Errorf("klamm wrote %d records, and Kafka %d", len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Errorf("record %d differs:\nklamm: %s\nKafka: %s", i, got[i], want[i])
		}
	}
}

// transactionLog runs the requests on a new node, and returns its normalized records.
func transactionLog(t *testing.T, kind harness.Kind) []string {
	n := harness.Configured(t, kind, transactionSettings(1)...)
	n.Format("--feature", transactionVersion+"=0")
	n.Restart()
	w := n.World()
	w.CreateOn("t", []int32{1}, []int32{1})
	w.AwaitISR("t", 1)
	w.Commit("group", "t", 0)
	everyTransition(w, "level-0", txntest.V1)
	upgradeTransactionVersion(w, 1)
	everyTransition(w, "level-1", txntest.V1)
	upgradeTransactionVersion(w, 2)
	everyTransition(w, "level-2-old-client", txntest.V1)
	everyTransition(w, "level-2", txntest.V2)
	n.Stop()

	segment := n.Data(protocol.TransactionStateTopic+"-0", "00000000000000000000.log")
	out, err := check.Command(t, harness.KafkaTools(t), "dump-log", "--transaction-log-decoder", "--files", segment).CombinedOutput()
	if err != nil {
		t.Fatalf("kafka-dump-log of %s's log: %v\n%s", kind, err, out)
	}
	var records []string
	producers := make(map[float64]int)
	for line := range strings.Lines(string(out)) {
		if !strings.HasPrefix(line, "| offset") || strings.Contains(line, dumpedBarrier) {
			continue
		}
		var value any
		fields := dumpedRecord.FindStringSubmatch(line)
		if fields == nil || json.Unmarshal([]byte(fields[2]), &value) != nil {
			t.Fatalf("kafka-dump-log did not decode a record of %s: %s", kind, line)
		}
		records = append(records, fmt.Sprint(fields[1], " ", normalize("", value, producers)))
	}
	return records
}

// dumpedRecord matches the sizes, headers and key of a record, and then its value.
var dumpedRecord = regexp.MustCompile(`(keySize: .* key: \{.*\}) payload: (\{.*\})`)

// dumpedBarrier identifies the tombstone for the empty transactional ID, which only klamm writes.
const dumpedBarrier = "keySize: 4 valueSize: -1 "

// normalize replaces the times in a JSON value, numbers producer IDs in order of appearance,
// and sorts lists, whose order in Kafka is that of a hash table.
func normalize(name string, value any, producers map[float64]int) any {
	switch v := value.(type) {
	case map[string]any:
		for key := range v {
			v[key] = normalize(key, v[key], producers)
		}
	case []any:
		for i := range v {
			v[i] = normalize(name, v[i], producers)
		}
		slices.SortFunc(v, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	case float64:
		switch {
		case v >= 0 && strings.HasSuffix(name, "TimestampMs"):
			return "TIME"
		case v >= 0 && strings.HasSuffix(strings.ToLower(name), "producerid"):
			producers[v] = cmp.Or(producers[v], len(producers)+1)
			return producers[v]
		}
	}
	return value
}

// everyTransition commits, aborts, is fenced and times out.
func everyTransition(w *harness.World, id string, version txntest.Protocol) {
	p := txntest.Start(w, id, version)
	p.Send("t", 0, "committed")
	p.Send("t", 1, "committed")
	p.Send("t", 0, "committed")
	p.SendOffset("group", "t", 1)
	p.Commit()
	p.Send("t", 1, "aborted")
	p.Abort()
	if version == txntest.V2 {
		p.Abort() // only this protocol aborts an empty transaction
	}
	p.Send("t", 0, "fenced")
	p.Init(2*time.Second).Send("t", 0, "timed out")
	p.AwaitState("CompleteAbort")
	p.Init(time.Minute)
}

func upgradeTransactionVersion(w *harness.World, level int16) {
	w.T.Helper()
	const upgrade = 1
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: transactionVersion, MaxVersionLevel: level, UpgradeType: upgrade}}
	if resp := harness.Ask[*kmsg.UpdateFeaturesResponse](w, req); resp.ErrorCode != 0 {
		w.T.Fatalf("upgrade %s to %d: %v", transactionVersion, level, protocol.Error(resp.ErrorCode))
	}
	w.Await("the broker to have the new "+transactionVersion, func() bool {
		resp := harness.AskAt[*kmsg.ApiVersionsResponse](w, 1, &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1", NodeID: -1})
		return slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
			return f.Name == transactionVersion && f.MaxVersionLevel == level
		})
	})
}
