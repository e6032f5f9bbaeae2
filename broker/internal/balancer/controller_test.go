package balancer

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// refusal sends the controller a step for orders-0 that no planner has checked, and returns its error.
func (w *world) refusal(st balancerstate.Step) string {
	p := w.partition("orders", 0)
	st.TopicID, st.Epoch, st.NowMs = p.topic.ID.String(), st.Epoch+p.PartitionEpoch, w.now.UnixMilli()
	st.ControllerEpoch = 1
	req := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Replicas: []int32{}}
	wire.Balancer.Set(&req.UnknownTags, balancerstate.Encode(st))
	records, resp := decide.AlterPartitionReassignments(w.img, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "orders", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{req},
	}}}, decide.Env{})
	w.apply(records...)
	if message := resp.Topics[0].Partitions[0].ErrorMessage; message != nil {
		return *message
	}
	return ""
}

func replace(reason balancerstate.Reason, from, to protocol.NodeID) balancerstate.Step {
	return balancerstate.Step{Action: balancerstate.Replace, Move: balancerstate.Move{Reason: reason, From: from, To: to}}
}

func TestControllerRefusesWhatAWrongPlannerAsks(t *testing.T) {
	even, stale := replace(balancerstate.Evenness, 3, 4), replace(balancerstate.Evenness, 3, 4)
	stale.Epoch = -1
	for want, test := range map[string]struct {
		prepare func(w *world)
		step    balancerstate.Step
	}{
		"has changed since":             {func(*world) {}, stale},
		"active controller has changed": {(*world).electController, even},
		"mode repair":                   {func(w *world) { w.set(config.BalancerModeKey, "repair") }, even},
		"mode off":                      {func(w *world) { w.set(config.BalancerModeKey, "off"); w.fence(3) }, replace(balancerstate.Repair, 3, 4)},
		"is paused":                     {func(w *world) { w.set(config.BalancerPausedUntilKey, strconv.FormatInt(w.now.UnixMilli()+1, 10)) }, even},
		"matches":                       {func(w *world) { w.set(config.BalancerExcludeKey, "orders") }, even},
		"is under-replicated":           {func(w *world) { w.fence(2) }, even},
		"has no replica that is down":   {func(w *world) { w.fence(2) }, replace(balancerstate.Repair, 3, 4)},
		"a third of the brokers":        {func(w *world) { w.fence(2, 3) }, replace(balancerstate.Repair, 3, 4)},
		"has no leader":                 {func(w *world) { w.fence(1, 2, 3) }, replace(balancerstate.Repair, 3, 4)},
		"exactly one replica":           {func(*world) {}, replace(balancerstate.Evenness, 3, 2)},
		"down or cordoned":              {func(w *world) { w.fence(4) }, even},
		"is being reassigned":           {func(w *world) { w.reassign("orders", 0, 1, 2, 5) }, even},
		"an operator has started":       {func(w *world) { w.create("other", 0, on(1)); w.reassign("other", 0, 2) }, even},
		"must have the same replicas":   {func(*world) {}, balancerstate.Step{Action: balancerstate.Reorder, Move: even.Move}},
		"The step of the balancer is i": {func(*world) {}, balancerstate.Step{Action: "delete", Move: even.Move}},
	} {
		w := fiveBrokers(t, balancerstate.Full)
		w.create("orders", gib, on(1, 2, 3))
		test.prepare(w)
		before := w.partition("orders", 0).Partition
		if got := w.refusal(test.step); !strings.Contains(got, want) || w.partition("orders", 0).Partition != before {
			t.Errorf("got the error %q and %+v, want %q", got, w.partition("orders", 0).Partition, want)
		}
	}
}

func TestControllerCancelsNoMoveOfAnOperatorAndNoneThatIsInSync(t *testing.T) {
	w := fiveBrokers(t, balancerstate.Full)
	w.create("orders", gib, on(1, 2, 3))
	w.refusal(replace(balancerstate.Evenness, 3, 4))
	w.fence(2)
	w.catchUp(w.partition("orders", 0), 4)
	w.refusal(balancerstate.Step{Action: balancerstate.Cancel})
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	w.reassign("orders", 0, 1, 2, 5)
	w.refusal(balancerstate.Step{Action: balancerstate.Cancel})
	w.wantReplicas("orders", 0, 1, 2, 3, 4, 5)
}

func TestControllerConfirmsNoRepairOfAReplicaThatIsUp(t *testing.T) {
	w := waitingRepair(t)
	if got := w.refusal(replace(balancerstate.Repair, 3, 4)); !strings.Contains(got, "state of the replicas has changed") {
		t.Errorf("got the error %q", got)
	}
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
}

func TestFeatureIsLoweredOnlyWhenTheBalancerIsOffAndIdle(t *testing.T) {
	w := repairing(t)
	lower := func(want string) {
		t.Helper()
		records, resp := decide.UpdateFeatures(w.img, &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: ownfeature.Cluster.Name, UpgradeType: 2},
		}}, decide.Env{})
		if (resp.ErrorCode == 0) != (want == "") || want != "" && !strings.Contains(*resp.ErrorMessage, want) {
			t.Fatalf("got %+v, want %q", resp, want)
		}
		w.apply(records...)
	}
	lower(config.BalancerModeKey)
	w.set(config.BalancerModeKey, "off")
	lower("still moving")
	w.catchUp(w.partition("orders", 0), 4)
	lower("")
	if left := slices.Collect(balancerstate.EntriesOf(w.img, "orders")); ownfeature.Cluster.IsFinalized(w.img) || len(left) > 0 {
		t.Errorf("the feature or the records %v remain", left)
	}
}

func TestModeIsRefusedWhileABrokerLacksTheFeature(t *testing.T) {
	w := fiveBrokers(t, balancerstate.Off)
	w.apply(&record.RegisterBroker{BrokerID: 6})
	records, resp := decide.IncrementalAlterConfigs(w.img, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: config.BalancerModeKey, Value: new("repair")}},
	}}}, decide.Env{})
	if message := resp.Resources[0].ErrorMessage; len(records) > 0 || ownfeature.Cluster.IsFinalized(w.img) || !strings.Contains(*message, "do not support klamm.cluster.version: 6") {
		t.Errorf("got %d records, and the error %q", len(records), *message)
	}
}
