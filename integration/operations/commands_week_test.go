//go:build integration

package operations

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// week operates a secured cluster with no client but klamm. The shell's profile is that of the user
// operator, who has ACLs and is no super user.
type week struct {
	shell
	security *harness.Security
	metrics  []string
}

const weekOrders = 300

func TestOperatorsWeek(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	nodelog.Expect(t, "unknown delegation token") // The week includes an expired token.
	w := week{security: harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")}
	c := harness.ConfiguredCluster(t, harness.Klamm, 3, w.security.Settings(grouptest.Settings(append([]string{
		"log.dirs=$NODE/data/a,$NODE/data/b", "auto.leader.rebalance.enable=false", "delegation.token.secret.key=" + harness.Password("tokens"),
		"offsets.topic.num.partitions=3", "share.coordinator.state.topic.num.partitions=3", "klamm.metrics.security.protocol=SSL",
	}, harness.Authorizer...)...)...)...)
	for i, n := range c.Nodes {
		address := "localhost:" + harness.FreePort(t)
		w.metrics = append(w.metrics, "https://"+address)
		n.Configure("klamm.metrics.listener="+address, fmt.Sprint("klamm.metrics.pprof.enable=", i == 0))
		n.Format(w.security.FormatOptions()...)
	}
	c.Restart()
	// The world's own client has no credentials, so the test cannot use it by mistake.
	w.shell = shell{World: harness.NewWorld(t, c), env: []string{"XDG_CONFIG_HOME=" + t.TempDir(), "KLAMM_CLUSTER_PROFILE=operator"}}

	w.admitUsers()
	w.findAndCopyRecords()
	w.serveGroupsAndTokens()
	w.measureAndMove()
	w.reviewAndApplyPlans()
	w.restartNodes()
	w.rehearseARelease()
	w.deleteOldData()
	w.reportABug()
}

func (w week) saveProfile(name, file string) {
	w.expect(0, "profile set "+name+" --from "+file+" bootstrap.servers="+strings.Join(w.Bootstrap(), ","))
}

func (w week) admitUsers() {
	for _, user := range []string{"admin", "operator", "shop", "support"} {
		w.saveProfile(user, w.security.CommandConfig(user, harness.Password(user)))
		if user != "admin" {
			w.typing(harness.Password(user)).expect(0, "user set "+user+" --profile admin")
		}
	}
	w.expect(0, "profile list", "operator", "shop")
	for _, rule := range []string{
		"shop read,write topic:orders", "shop read group:billing group:packers",
		// These are the permissions that docs/reference/bug-reports.md names.
		"support describe,describe-configs cluster topic:* group:*", "support read topic:*", "support describe transactional-id:*",
		"operator all cluster topic:* group:*",
	} {
		w.expect(0, "acl add --profile admin User:"+rule)
	}
	w.awaitEverywhere(0, "acl list", "User:operator")
	w.expect(0, "cluster health --wait 2m")
	w.expect(0, "topic create orders archive -p 3 -r 2")
	w.typing("x\n").expect(1, "topic produce archive --profile shop", "TOPIC_AUTHORIZATION_FAILED")

	// The operator's profile lends its address and its CAs to another user.
	password := filepath.Join(w.T.TempDir(), "password")
	check.WriteFile(w.T, password, harness.Password("shop")+"\r\n")
	w.typing("x\n").expect(1, "topic produce archive --username shop --password-file "+password, "TOPIC_AUTHORIZATION_FAILED")
	w.expect(0, "acl list User:shop", "orders")

	// That user may not read the topic's max.message.bytes.
	w.typing(strings.Repeat("x", 1_020_000)).expect(1, "topic produce orders --profile shop", "an assumed limit", "DescribeConfigs")
}

// records returns a topic's records as sorted lines of JSON, without the topic's name.
func (w week) records(topic string) string {
	lines := strings.ReplaceAll(w.expect(0, "topic consume "+topic+" -e --json"), `"topic":"`+topic+`"`, "")
	return strings.Join(slices.Sorted(strings.Lines(lines)), "")
}

func (w week) findAndCopyRecords() {
	var input strings.Builder
	for i := range weekOrders {
		value := fmt.Sprintf(`"confidential-%d"`, i)
		if i%50 == 49 {
			value = "null"
		}
		fmt.Fprintf(&input, `{"partition":%d,"key":"k%d","value":%s,"headers":[{"key":"till","value":"t%[2]d"}]}`+"\n", i%3, i, value)
	}
	w.typing(input.String()).expect(0, "topic produce orders --input json --profile shop")
	w.prints(`topic consume orders --from 1h -e --filter key=k200 --format %p/%o:%v\n`, "2/66:confidential-200\n")
	w.typing(w.expect(0, "topic consume orders -e --json")).expect(0, "topic produce archive --input json", fmt.Sprint("produced ", weekOrders))
	check.Equal(w.T, "the copy", w.records("archive"), w.records("orders"))
	w.prints("topic consume orders archive -e --filter header:till~^t7$", "confidential-7\nconfidential-7\n")

	const document = "{\n  \"id\": 1\n}\n"
	w.expect(0, "topic create documents")
	w.typing(document).expect(0, "topic produce documents --file -", "produced 1 ")
	w.prints("topic consume documents -e --format %v", document)
	w.expect(0, "topic delete doc* --yes", "deleted topic documents")
}

func (w week) serveGroupsAndTokens() {
	w.expect(0, "config set groups/packers share.auto.offset.reset=earliest")
	w.awaitEverywhere(0, "config describe groups/packers", "earliest")
	for _, group := range []string{"--group billing", "--share-group packers"} {
		keys := strings.Fields(w.expect(0, fmt.Sprint("topic consume orders --profile shop ", group, " -n ", weekOrders)+` --format %k\n`))
		slices.Sort(keys)
		check.Equal(w.T, "distinct keys of "+group, len(slices.Compact(keys)), weekOrders)
	}
	w.await(0, "group describe billing", "lag 0\n")

	token := decode[admin.Token](w.shell, "token create --profile shop --renewer User:operator")
	login := string(check.ReadFile(w.T, w.security.CommandConfig(token.ID, token.HMAC)))
	file := filepath.Join(w.T.TempDir(), "job.properties")
	check.WriteFile(w.T, file, strings.Replace(login, ";", " tokenauth=true;", 1))
	w.saveProfile("job", file)
	const job = "topic consume orders/0 -n 1 --profile job"
	w.awaitEverywhere(0, job, "confidential-0\n")
	w.expect(0, "token list", token.ID)
	w.expect(0, "token renew "+token.ID+" --for 1h")
	w.expect(0, "token expire "+token.ID+" --yes")
	w.awaitEverywhere(1, job, "SASL_AUTHENTICATION_FAILED")
}

func (w week) measureAndMove() {
	w.expect(0, "topic alter orders -r 3 --yes", "completed 3 reassignment(s)")
	w.expect(0, "topic create bulk -r 1 -c compression.type=uncompressed")
	w.expect(0, "partition move bulk/0 --to 1 --yes")
	w.typing(strings.Repeat(strings.Repeat("x", 50_000)+"\n", 400)).expect(0, "topic produce bulk")
	for _, sizes := range []string{"topic list --sizes", "topic describe bulk/0", "broker list", "disk list 1"} {
		w.await(0, sizes, " 19.1 MiB")
	}

	slow := w.command("partition move bulk/0 --to 2 --throttle 1kB --yes")
	check.NoError(w.T, slow.Start())
	w.await(0, "reassign status", "\nbulk 0 1 2 ")
	check.NoError(w.T, slow.Process.Kill())
	_ = slow.Wait() // it was killed
	w.expect(0, "reassign cancel bulk/0 --yes", "cancelled 1 reassignment(s)")
	w.awaitNoThrottle("bulk")
	w.expect(0, "partition move bulk/0 --to 3 --yes", "bulk 0 1 3 ", "completed 1 reassignment(s)")
	for _, dir := range []string{w.Node(3).Data("a"), w.Node(3).Data("b")} {
		w.expect(0, "disk move bulk/0 --broker 3 --yes --to "+dir)
		w.expect(0, "disk list 3 --replicas", dir+" bulk 0 19.1 MiB")
	}
	w.typing("y\n").expect(0, "topic delete bulk", "(profile operator)")
	w.expect(0, "cluster rebalance --yes")
}

func (w week) reviewAndApplyPlans() {
	replicas := func() int { return len(decode[admin.Topic](w.shell, "topic describe archive").Partitions[0].Replicas) }
	plan := w.newFile("plan.json")
	w.expect(0, "topic alter archive -r 3 --save "+plan, "3 partition(s) change")
	w.expect(1, "reassign apply --yes --profile support "+plan, "AUTHORIZATION_FAILED")
	w.typing("y\n").expect(0, "reassign apply "+plan, "completed 3 reassignment(s)")
	w.Await("three replicas", func() bool { return replicas() == 3 })
	w.expect(0, "reassign apply --yes "+plan, "3 partition(s) of the file are in place")
	w.expect(0, "reassign apply --revert --yes "+plan, "completed 3 reassignment(s)")
	w.Await("two replicas", func() bool { return replicas() == 2 })
	w.awaitNoThrottle("archive")
}

// rehearseARelease tries a new version of billing on a copy of its offsets, undoes a reset, and cleans up.
func (w week) rehearseARelease() {
	saved, undo := w.newFile("groups.json"), w.newFile("undo.json")
	w.await(0, "group save-offsets billing packers --profile support -o "+saved, "6 offset(s) of 2 group(s)")
	w.expect(0, "group reset-offsets trial-billing --from-group billing --yes", "orders 0 - 100\n")
	w.expect(0, "group reset-offsets billing --to start --yes --save-undo "+undo)
	w.expect(0, "group reset-offsets billing --yes --from-file "+undo, "orders 0 0 100\n")
	w.expect(0, "group delete billing --yes")
	w.expect(0, "group reset-offsets billing --yes --from-file "+saved, "the new group")
	w.expect(0, "group describe *billing", "group billing\n", "group trial-billing\n", "lag 0\n")

	w.expect(0, "topic create trial-in trial-out -r 3")
	w.expect(0, "topic describe trial-*", "topic trial-in\n", "topic trial-out\n")
	w.expect(1, "topic delete trial-* --yes --profile support", "TOPIC_AUTHORIZATION_FAILED")
	w.typing("y\n").expect(0, "topic delete trial-*", "Delete these 2 topics", "(profile operator)")
	w.expect(0, "group delete trial-* --glob --yes", "deleted group trial-billing\n")
	w.awaitEverywhere(0, "topic list", "OFFLINE\narchive 3 2 0 0\norders 3 3 0 0\n")
}

func (w week) restartNodes() {
	w.expect(0, "partition move orders/0 --to 3,1,2 --yes") // node 3 restarts last, and so loses this leadership
	for i, n := range w.Nodes {
		w.expect(0, fmt.Sprint("can-stop --wait 2m ", i+1))
		n.Stop()
		n.Restart()
		w.expect(0, "cluster health --wait 2m")
	}
	w.await(0, "partition elect --all --dry-run", "\norders ")
	w.expect(0, "partition elect --all --yes")
	w.Await("the preferred leaders", func() bool {
		r := w.run("partition elect --all --dry-run")
		return r.code == 0 && !r.has("\norders ")
	})
	w.await(0, "metadata history orders-0 --from yesterday --profile support", "leader 3 -> 1", "# broker 3: controlled shutdown", "# preferred election by User:operator")
	w.expect(0, "replicas verify orders archive")
	check.Equal(w.T, "the records after all moves", w.records("orders"), w.records("archive"))
}

func (w week) deleteOldData() {
	w.expect(1, "topic delete-records orders --before 90 --yes --profile shop", "TOPIC_AUTHORIZATION_FAILED")
	w.expect(0, "topic delete-records orders --before 90 --yes", "deleted 270 record(s)")
	w.prints("topic consume orders/0 -n 1", "confidential-270\n")
	w.expect(0, "group reset-offsets billing --topic archive --to start --yes")
	w.expect(0, "group delete-offsets billing --topic orders --yes", "deleted 3 offset(s)")
	if left := w.expect(0, "group describe billing", "archive"); strings.Contains(left, "orders") {
		w.T.Errorf("the group has kept its offsets:\n%s", left)
	}
}

func (w week) reportABug() {
	flags := "--profile support --cpu-profile 1s --ca-file " + w.security.TrustStore + " --cert-file " + w.security.KeyStore +
		" --metrics " + strings.Join(w.metrics, ",")
	files := w.bundle(0, flags, "only with klamm.metrics.pprof.enable=true")
	first := strings.Replace(w.metrics[0], "https://localhost:", "metrics/localhost-", 1)
	check.Contains(w.T, files[first+"/cpu.pprof"], "nanoseconds")
	check.Contains(w.T, files[first+"/heap.pprof"], "github.com/klamm/klamm/")
	expectNone(w.T, files, "confidential", harness.Password("support"), harness.Password("tokens"), harness.Password(harness.NodeUser))

	w.Node(3).Kill()
	w.await(1, "cluster health", "broker 3 is down")
	files = w.bundle(1, flags, "broker 3 is not running")
	check.Contains(w.T, files["cluster/health.json"], "broker 3 is down")
	check.Contains(w.T, files["cluster/configs.txt"], "node.id=1", "node.id=2")
	check.Contains(w.T, files["cluster/groups.json"], "billing", "packers")
}
