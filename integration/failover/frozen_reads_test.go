//go:build integration

package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// reading is a call of a method of admin.Client. The context comes before its arguments.
type reading struct {
	args []any
	// complete matches the printed results and error if they lack nothing. It names what only the frozen
	// broker knows, if the operation needs that broker at all.
	complete string
}

func call(complete string, args ...any) reading { return reading{args, complete} }

// In the fixture, broker 3 leads the topic t, and coordinates the group "frozen-group".
const (
	ofFrozenBroker = `"broker":3`
	endOfT         = `"Topic":"t"[^}]*"HighWatermark":2`
	succeeds       = `<nil>$`
	noMirror       = `it does not exist; klamm mirror status`
)

var (
	topicT     = map[string][]int32{"t": nil}
	partitionT = protocol.TopicPartition{Topic: "t"}
	retention  = admin.ConfigChanges{"retention.ms": new("86400000")}
)

// readings returns the operations that change nothing. A callback passes what it gets to report. The
// cluster has no mirror; integration/mirror reads the status of a mirror beside a frozen broker.
func readings(group string, source *admin.Client, report func(operation string, result any)) map[string]reading {
	committed := `"offset":1\b`
	return map[string]reading{
		"ACLs":                   call(`SECURITY_DISABLED`, admin.ACLFilter{}),
		"AwaitCanStop":           call(`"safe":`, time.Duration(0), int32(2)),
		"AwaitHealth":            call(`"healthy":true`, time.Duration(0)),
		"AwaitPoint":             call(`tiered storage|bucket`, time.Duration(0)),
		"BalancerStatus":         call(`"mode":|no broker plans`),
		"BrokerConfigs":          call(`"name":"node.id"`, int32(3)),
		"BrokerDisks":            call(ofFrozenBroker),
		"BrokerUsage":            call(`"id":3,[^}]*"replicas":\d`),
		"Brokers":                call(`"id":3`),
		"CanStop":                call(`"safe":`, int32(2)),
		"CheckBuckets":           call(`tiered storage|bucket`),
		"CheckLogin":             call(succeeds),
		"CheckTopics":            call(`"problems":\[\]`),
		"CompareConfigs":         call(`86400000`, admin.TopicResource("t"), retention),
		"CompareMirror":          call(noMirror, source, admin.ComparisonOptions{Mirror: "m"}),
		"Configs":                call(`"name":"node.id"`, admin.BrokerResource(3)),
		"CountLeaders":           call(succeeds, []admin.BrokerUsage{}),
		"Credentials":            call(succeeds),
		"DescribeExistingGroups": call(committed, []string{group}),
		"DescribeGroups":         call(committed, group),
		"DescribeListedGroups":   call(committed, []admin.GroupSummary{{ID: group, Type: admin.ClassicGroup, Coordinator: 3}}),
		"DescribeTopics":         call(`"highWatermark":2`, "t"),
		"DiskUsage":              call(ofFrozenBroker),
		"ExplainACL":             call(succeeds, admin.ACLQuestion{Client: auth.Client{}, Operation: kmsg.ACLOperationRead, Type: kmsg.ACLResourceTypeTopic, Name: "t"}),
		"ExplainGroup":           call(succeeds, group),
		"Features":               call(`metadata.version`),
		"FirstPartitionEnds":     call(endOfT, 100),
		"Group":                  call(committed, group),
		"Groups":                 call(`"group":"` + group + `"`),
		"HangingTransaction":     call(`is not hanging`, partitionT, int64(1)),
		"Health":                 call(`"healthy":true`),
		"HiddenImpaired":         call(succeeds),
		"Losses":                 call(`"problems":\[\]`),
		"MatchGroups":            call(group, []string{"*"}, true),
		"MetadataIsStale":        call(succeeds),
		"Mirror":                 call(noMirror, "m"),
		"Mirrors":                call(succeeds),
		"MirrorsIfEnabled":       call(succeeds),
		"OffsetsBefore":          call(committed, &admin.OffsetPlan{Group: group, Changes: []admin.OffsetChange{{Topic: "t"}}}),
		"OngoingTransaction":     call(`"state":"Ongoing"`, "writer"),
		"PartitionEnds":          call(endOfT),
		"PlanAccessCopy":         call(noMirror, source, "m", admin.AccessOptions{}),
		"PlanCancel":             call(succeeds, map[string][]int32(nil)),
		"PlanDecommission":       call(`no other broker can take`, int32(2)),
		"PlanDirMove":            call(`has no log directory`, int32(3), topicT, "/missing"),
		"PlanDiscard":            call(succeeds, admin.DiscardOptions{}),
		"PlanElections":          call(succeeds, topicT),
		"PlanFailover":           call(noMirror, admin.PromotionOptions{Mirror: "m", All: true}),
		"PlanFromFile":           call(succeeds, &admin.PlanFile{Version: 1, Partitions: []admin.PlannedPartition{{Topic: "t", Replicas: []int32{3, 1}}}}, true),
		"PlanMirror":             call(`has the ID of this cluster`, source, admin.MirrorSettings{Name: "m"}),
		"PlanMirrorChange":       call(noMirror, source, admin.MirrorSettings{Name: "m"}),
		"PlanMove":               call(succeeds, "t", []int32{0}, []int32{1, 2, 3}),
		"PlanOffsetDeletion":     call(succeeds, group, topicT),
		"PlanOffsetReset":        call(succeeds, admin.OffsetReset{Group: group, To: &admin.Position{}}),
		"PlanOffsetRestore":      call(succeeds, admin.OffsetRestore{Group: group, From: admin.SavedGroup{Partitions: []admin.SavedOffset{{Topic: "t"}}}}),
		"PlanPromotion":          call(noMirror, source, admin.PromotionOptions{Mirror: "m", All: true}),
		"PlanRebalance":          call(succeeds),
		"PlanRecopy":             call(noMirror, source, admin.RecopyOptions{Mirror: "m", Topics: []string{"t"}}),
		"PlanRecordDeletion":     call(succeeds, "t", []int32(nil), admin.Position{}),
		"PlanRecoveries":         call(succeeds, map[string][]int32(nil)),
		"PlanRecovery":           call(`needs no recovery|"replicas":\[`, partitionT, int32(1)),
		"PlanReplicationFactor":  call(succeeds, "t", 2),
		"PlanResolution":         call(noMirror, admin.ResolutionOptions{Mirror: "m", Groups: []string{group}}),
		"PlanTopicDeletion":      call(`"name":"t"`, "t"),
		"PlanVoterRemoval":       call(`static`, int32(1), ""),
		"Producers":              call(`"producerId"`, "t"),
		"Quorum":                 call(`"voters":`),
		"QuotaOf":                call(succeeds, admin.QuotaEntity{"user": nil}),
		"Quotas":                 call(succeeds),
		"Read":                   call(`"value":"open"`, admin.Selection{Topic: "t", Limit: 2}, func(records []admin.Record) error { report("Read", records); return nil }),
		"ReadMetadataLog":        call(succeeds, func(source inspect.Source) error { _, err := admin.LogIsStale(source); return err }),
		"Reassignments":          call(`"problems":\[\]`),
		"RemoteStatus":           call(`tiered storage|bucket`),
		"ResolveGroup":           call(group, group),
		"ResolveGroups":          call(group, group),
		"ResolveTopic":           call(succeeds, "t/0"),
		"ResolveTopics":          call(succeeds, "t/0"),
		"SaveOffsets":            call(committed, group),
		"Search":                 call(`"value":"open"`, admin.Search{Selection: admin.Selection{Topic: "t", Limit: 2}}),
		"Token":                  call(`DELEGATION_TOKEN`, "id"),
		"Tokens":                 call(`DELEGATION_TOKEN`),
		"TokensWithHMACs":        call(`DELEGATION_TOKEN`),
		"Topic":                  call(`"highWatermark":2`, "t"),
		"TopicDenials":           call(succeeds, "t"),
		"TopicUsage":             call(`"highWatermark":2`, "t", []int32(nil)),
		"Topics":                 call(`"name":"t"`),
		"Transaction":            call(`"startOffset":1\b`, "writer"),
		"Transactions":           call(`"startOffset":1\b.*"problems":\[\]`),
		"ValidateConfigs":        call(succeeds, admin.TopicResource("t"), retention),
		"ValidateNewTopic":       call(succeeds, admin.NewTopic{Name: "new", ReplicationFactor: 1}),
		"VerifyMirror":           call(noMirror, source, "m", []string(nil), true, func(admin.VerifiedCopy) {}),
		"VerifyReplicas":         call(`"equal":true`, "t", []int32(nil), func(p admin.VerifiedPartition) { report("VerifyReplicas", p) }),
		"WatchGroups":            call(committed),
	}
}

// otherOperations are the methods of admin.Client that readings lacks.
var otherOperations = strings.Fields(
	// These methods change the cluster.
	`AbortTransaction AcknowledgeLosses AddACLs AddVoter AlterConfigs AlterQuota ApplyMirror CancelReassignments
	Consume ConsumeShared CreateToken CreateTopic DeleteACLs DeleteCredential DeleteGroup DeleteMirror DeleteOffsets
	DeleteRecords DeleteTopic DeleteTopics DiscardDamage ElectPreferred Execute ExpireToken MoveToDir PauseBalancer
	PauseMirror Produce Recover RecoverAll ReleaseRemote RemoveVoter RenewToken ReplaceVoter ResetOffsets ResumeMirror
	SetPartitionCount SetPassword UnregisterController UpdateFeatures ` +
		// These methods read a bucket. They first call RemoteStatus, which fails without a bucket.
		`PlanPointRelease PlanPointReleaseIn PlanRemoteRelease PlanRemoteReleaseIn PlanRestore VerifyRemote VerifyRemoteWith ` +
		// These methods only give advice, and have no way to fail.
		`ConfigWarnings IsProtected MirrorDeletionWarnings NewTopicWarnings PatternMatches ResolveTransactionalID ` +
		// This method returns a function, and reads only what Produce reads too.
		`ProduceWarnings ` +
		// These methods send no request.
		`Close ConfigsBypassBrokers ReadProgress`)

func TestEveryAdminOperationIsReadBesideAFrozenBrokerOrListed(t *testing.T) {
	tested := readings("", nil, nil)
	for method := range reflect.TypeFor[*admin.Client]().Methods() {
		if _, isTested := tested[method.Name]; isTested == slices.Contains(otherOperations, method.Name) {
			t.Errorf("%s must be either in readings or in otherOperations", method.Name)
		}
	}
}

// Each operation begins on a new client just after the broker has frozen, as a command would.
func TestReadsBesideAFrozenBrokerAreCompleteOrNameIt(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"fenced meanwhile": nil,
		"never fenced":     {"broker.session.timeout.ms=600000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, group := startWithBusyThirdBroker(t, settings)
			for operation, outcome := range readAll(t, w, group, time.Minute) {
				if !outcome.isComplete {
					t.Errorf("in the healthy cluster, %s returns %.1500s", operation, outcome.text)
				}
			}
			w.Node(3).Signal(syscall.SIGSTOP)
			defer w.Node(3).Kill()
			namesIt := regexp.MustCompile(`broker 3\b|"Topic":"t"[^}]*"Leader":3,[^}]*"HighWatermark":-1|broker at [^"]*` + regexp.QuoteMeta(w.Node(3).Address))
			for operation, outcome := range readAll(t, w, group, 8*time.Second) {
				if !outcome.isComplete && !namesIt.MatchString(outcome.text) {
					t.Errorf("beside the frozen broker, %s returns %.1500s", operation, outcome.text)
				}
			}
		})
	}
}

func TestTopicOnOtherBrokersIsCompleteBesideAFrozenBroker(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 3, "broker.session.timeout.ms=600000"))
	w.CreateOn("t", []int32{1, 2})
	w.Produce("t", "value")
	w.Node(3).Signal(syscall.SIGSTOP)
	defer w.Node(3).Kill()
	// Each client chooses a broker at random, so some choose the frozen one.
	var reading sync.WaitGroup
	for range 20 {
		client, err := admin.New(admin.Config{Servers: []string{w.Node(1).Address}, Timeout: 10 * time.Second})
		check.NoError(t, err)
		t.Cleanup(client.Close)
		reading.Go(func() {
			if topic, err := client.Topic(t.Context(), "t"); err != nil || len(topic.Problems) > 0 {
				t.Errorf("got %+v, %v", topic, err)
			}
		})
	}
	reading.Wait()
}

func TestFrozenLeaderHidesOnlyTheOffsetsOfItsOwnPartition(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 3, "broker.session.timeout.ms=600000"))
	w.CreateOn("t", []int32{1}, []int32{3}) // with a second replica, an eviction would replace the frozen leader
	w.SameMetadata(w.Nodes...)
	client, err := admin.New(admin.Config{Servers: []string{w.Node(1).Address}, Timeout: 10 * time.Second})
	check.NoError(t, err)
	defer client.Close()
	w.Node(3).Signal(syscall.SIGSTOP)
	defer w.Node(3).Kill()
	topic, err := client.Topic(t.Context(), "t")
	check.NoError(t, err)
	if p := topic.Partitions[0]; p.StartOffset != 0 || p.HighWatermark != 0 {
		t.Errorf("the partition of the responding leader is %+v, want both offsets to be 0", p)
	}
	if len(topic.Problems) != 1 || !strings.HasPrefix(topic.Problems[0], "offsets of partition 1") {
		t.Errorf("the problems are %q, want only the offsets of partition 1", topic.Problems)
	}
}

// startWithBusyThirdBroker returns a cluster whose broker 3 leads the topic t, and coordinates a group and the
// transactional ID "writer". The topic has one record, and then one of an open transaction.
func startWithBusyThirdBroker(t *testing.T, settings []string) (w *harness.World, group string) {
	settings = append(settings, "auto.leader.rebalance.enable=false")
	w = harness.NewWorld(t, harness.StartLed(t, 3, settings...))
	for _, topic := range []string{"t", protocol.OffsetsTopic, protocol.TransactionStateTopic} {
		w.CreateOn(topic, []int32{3, 1, 2})
		w.AwaitISR(topic, 1, 2, 3)
	}
	w.Produce("t", "committed")
	w.Commit("frozen-group", "t", 1)
	txntest.New(w, "writer", txntest.V2).Init(10*time.Minute).Send("t", 0, "open")
	return w, "frozen-group"
}

type outcome struct {
	text       string
	isComplete bool
}

// readAll runs all readings at once.
func readAll(t *testing.T, w *harness.World, group string, timeout time.Duration) map[string]outcome {
	newClient := func() *admin.Client {
		client, err := admin.New(admin.Config{Servers: []string{w.Node(1).Address}, Timeout: timeout})
		check.NoError(t, err)
		t.Cleanup(client.Close)
		return client
	}
	var mu sync.Mutex
	texts := map[string][]string{}
	report := func(operation string, result any) {
		mu.Lock()
		defer mu.Unlock()
		texts[operation] = append(texts[operation], printed(result))
	}
	all := readings(group, newClient(), report)
	var running sync.WaitGroup
	for name, r := range all {
		client := newClient()
		running.Go(func() {
			for _, result := range r.run(t.Context(), client, name) {
				report(name, result.Interface())
			}
		})
	}
	running.Wait()
	outcomes := map[string]outcome{}
	for name, r := range all {
		text := strings.Join(texts[name], " ")
		outcomes[name] = outcome{text, regexp.MustCompile(r.complete).MatchString(text)}
	}
	return outcomes
}

func (r reading) run(ctx context.Context, client *admin.Client, method string) []reflect.Value {
	args := []reflect.Value{reflect.ValueOf(ctx)}
	for _, arg := range r.args {
		args = append(args, reflect.ValueOf(arg))
	}
	if method == "WatchGroups" {
		return reflect.ValueOf(client.WatchGroups().Describe).Call(args)
	}
	return reflect.ValueOf(client).MethodByName(method).Call(args)
}

// printed returns the text of an error, and the JSON of any other result.
func printed(result any) string {
	switch result.(type) {
	case nil, error, []error:
		return fmt.Sprint(result)
	}
	text, err := json.Marshal(result)
	if err != nil {
		return fmt.Sprintf("%+v", result)
	}
	return string(text)
}
