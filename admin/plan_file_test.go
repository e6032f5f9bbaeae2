package admin

import (
	"reflect"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/balance"
)

func TestPlanFilesAreReadInEveryForm(t *testing.T) {
	const kafka = `{"version":1,"partitions":[` + "\n" + `{"topic":"t","partition":0,"replicas":[0,2],"log_dirs":["any","/b"]}]}` + "\n"
	want := &PlanFile{Version: 1, Partitions: []PlannedPartition{{Topic: "t", Replicas: []int32{0, 2}, LogDirs: []string{"any", "/b"}}}}
	for _, form := range savedForms(kafka) {
		if got, err := ReadPlanFile(strings.NewReader(form)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is read as %+v, %v", form, got, err)
		}
	}
}

func TestMistakesInPlanFilesAreNamed(t *testing.T) {
	in := func(entries string) string { return `{"partitions":[` + entries + `]}` }
	const valid = `{"topic":"t","partition":0,"replicas":[1]}`
	for text, want := range map[string]string{
		"{}":                                                                 `has no "partitions"`,
		`{"version":2,"partitions":[]}`:                                      "version 2",
		`{"version":1,"topics":[{"topic":"t"}]}`:                             "--generate",
		`{"version":"1","partitions":[]}`:                                    `line 1: "version" has a JSON string`,
		`{"moves":[],"brokers":[]}`:                                          "--save FILE",
		"Current partition replica assignment\n":                             "keep only the line",
		in(valid + "," + valid):                                              "t-0 is listed twice",
		in(`{"topic":"t","replicas":[1]}`):                                   `needs a number for "partition"`,
		in(`{"topic":"t","partition":0}`):                                    `t-0 has no "replicas"`,
		in(`{"partition":0,"replicas":[1]}`):                                 "names no valid partition",
		in(`{"topic":"t","partition":0,"replicas":[null]}`):                  "needs a number",
		in(`{"topic":"t","partition":0,"replicas":"1,2"}`):                   "where an array is expected",
		in(`{"topic":"t","partition":0,"replicas":[1,1]}`):                   "contain one twice",
		in(`{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["/a"]}`): "1 log directories are given for 2",
		in(`{"topic":"t","partition":0,"replicas":[1],"observers":[2]}`):     `unknown field "observers"`,
	} {
		if _, err := ReadPlanFile(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// savedSurvey has t-0 with 10 GiB on broker 1, and t-1 on its way from broker 1 to 2. Broker 3 is
// cordoned, broker 4 is down, and broker 5 and the directory /small of broker 2 are nearly full.
func savedSurvey() *survey {
	const gib = 1 << 30
	dir := func(broker int32, path string, free int64, replicas ...ReplicaSize) LogDir {
		return LogDir{Broker: broker, Path: path, TotalBytes: 100 * gib, FreeBytes: free * gib, Cordoned: broker == 3, Replicas: replicas}
	}
	return &survey{layout: &layout{
		clusterID: "c", topicIDs: map[string]string{"t": "id"},
		brokers:    []Broker{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, Fenced: true}, {ID: 5}},
		partitions: []balance.Partition{{Topic: "t", Replicas: []int32{1}}, {Topic: "t", Index: 1, Replicas: []int32{2}}},
		moving:     map[topicIndex]Reassignment{{"t", 1}: {From: []int32{1}, To: []int32{2}}},
	}, disks: disksOf([]LogDir{
		dir(1, "/a", 80, ReplicaSize{Topic: "t", Bytes: 10 * gib}), dir(1, "/b", 80), dir(2, "/a", 80), dir(2, "/small", 5), dir(3, "/a", 80), dir(5, "/a", 5),
	})}
}

func TestSavedPlanIsCheckedAgainstTheCluster(t *testing.T) {
	const first, second = `"partitions":[{"topic":"t","partition":0,`, `"partitions":[{"topic":"t","partition":1,`
	for _, test := range []struct {
		file, refusal string
		stale         bool
	}{
		{first + `"from":[1],"replicas":[2],"topic_id":"id"`, "", false},
		{first + `"from":[2],"replicas":[1],"log_dirs":["/a/"]`, "", false},
		{second + `"from":[1],"replicas":[2]`, "", false},
		{second + `"from":[2],"replicas":[1]`, "", false},
		{second + `"from":[1],"moving_to":[2],"replicas":[5]`, "", false},
		{`"decommission":[9],` + first + `"replicas":[1]`, "", false},
		{first + `"from":[5],"replicas":[2]`, "it is on brokers [1], and was on [5]", true},
		{first + `"replicas":[2],"topic_id":"old"`, "created again", true},
		{second + `"replicas":[5]`, "another reassignment is moving it from [1] to [2]", true},
		{`"partitions":[{"topic":"t","partition":2,"replicas":[2]`, "t-2: it does not exist", true},
		{`"decommission":[2],` + first + `"replicas":[1]`, "keeps 1 replica(s), such as t-1", true},
		{`"cluster_id":"other",` + first + `"replicas":[2]`, "made for cluster other", false},
		{first + `"replicas":[3]`, "broker 3 is cordoned", false},
		{first + `"replicas":[4]`, "broker 4 is down", false},
		{first + `"replicas":[5]`, "broker 5 has room for", false},
		{first + `"replicas":[9]`, "has no broker 9", false},
		{first + `"replicas":[2],"log_dirs":["/small"]`, "/small of broker 2 has room for", false},
		{first + `"replicas":[2],"log_dirs":["/b"]`, `broker 2 has no log directory "/b"`, false},
	} {
		file, err := ReadPlanFile(strings.NewReader("{" + test.file + "}]}"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := savedSurvey().apply(file, false); (err == nil) != (test.refusal == "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%s: got %v, want %q", test.file, err, test.refusal)
		}
		plan, err := savedSurvey().apply(file, true)
		if allowed := test.stale || test.refusal == ""; allowed != (err == nil) {
			t.Errorf("%s with allowStale: got %v", test.file, err)
		} else if allowed && (len(plan.Leaving) > 0 || !strings.Contains(strings.Join(plan.Risks, "\n"), test.refusal)) {
			t.Errorf("%s with allowStale: %v leave, and the risks are %q", test.file, plan.Leaving, plan.Risks)
		}
	}
}

func TestSavedPlanHasTheWayBack(t *testing.T) {
	plan, err := savedSurvey().apply(&PlanFile{Partitions: []PlannedPartition{{Topic: "t", Replicas: []int32{2, 1}, LogDirs: []string{"/a", "/b"}}}}, false)
	if err != nil {
		t.Fatal(err)
	}
	back, err := plan.File().Reversed()
	var text strings.Builder
	if err != nil || back.Write(&text) != nil {
		t.Fatal(err)
	}
	const want = `{"version":1,"cluster_id":"c","partitions":[
  {"topic":"t","partition":0,"from":[2,1],"replicas":[1],"log_dirs":["/a"],"from_log_dirs":["/a","/b"],"topic_id":"id"}
]}
`
	if read, err := ReadPlanFile(strings.NewReader(text.String())); text.String() != want || err != nil || !reflect.DeepEqual(read, back) {
		t.Errorf("%s is read as %+v, %v", &text, read, err)
	}
}

func FuzzReadPlanFile(f *testing.F) {
	f.Add(`{"decommission":[1],"partitions":[{"topic":"t","partition":0,"from":[1],"replicas":[2],"log_dirs":["/a"]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		file, err := ReadPlanFile(strings.NewReader(text))
		if err != nil {
			return
		}
		if plan, err := savedSurvey().apply(file, true); err == nil && plan.File().check() != nil {
			t.Errorf("%s gives a plan that cannot be saved", text)
		}
	})
}

func TestSavedPlanDoesNotShrinkToAReplicaThatIsDown(t *testing.T) {
	for _, test := range []struct {
		to      []int32
		refused bool
	}{{[]int32{1, 4}, true}, {[]int32{4}, true}, {[]int32{1, 2}, false}, {[]int32{2, 1, 4}, false}} {
		s := savedSurvey()
		s.partitions[0].Replicas = []int32{1, 2, 4}
		_, err := s.apply(&PlanFile{Partitions: []PlannedPartition{{Topic: "t", Replicas: test.to}}}, false)
		if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), "broker 4 is down") {
			t.Errorf("to %v: got %v", test.to, err)
		}
	}
}

func TestProgressNamesTheReplicaThatAMoveWaitsFor(t *testing.T) {
	for name, r := range map[string]Reassignment{
		"shrink":    {To: []int32{1, 3}, isr: []int32{1, 2}},
		"automatic": {To: []int32{1, 4, 3}, isr: []int32{1, 2, 4}, Balancer: new(AutomaticMove)},
		"repair":    {To: []int32{1, 4, 3}, isr: []int32{1, 4}, Balancer: &AutomaticMove{Reason: "repair"}},
	} {
		r.key, r.Leader, r.From = topicIndex{"t", 0}, 1, []int32{1, 2, 3}
		got := Progress{}.add([]Move{{Topic: "t", From: r.From, To: r.To}}, &Reassignments{Partitions: []Reassignment{r}})
		if !strings.Contains(got.Waiting, "t-0 waits for broker 3") || strings.Contains(got.Waiting, "or for the balancer") != (name == "repair") {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
