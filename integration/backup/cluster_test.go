//go:build integration

package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

func TestClusterOfThreeReturnsAsOne(t *testing.T) {
	t.Parallel()
	security, bucket := harness.NewSecurity(t, "SASL_PLAINTEXT", "SCRAM-SHA-256"), remotetest.New(t)
	login := func(user, password string) []string {
		return []string{"--command-config", security.CommandConfig(user, password)}
	}
	lines, admin := append(settings(bucket, withBackup), harness.Authorizer...), login("admin", harness.Password("admin"))
	old := site{harness.NewWorld(t, security.StartCluster(3, lines...), security.Options("admin")...), bucket, admin}
	old.Await("three brokers", func() bool {
		return len(harness.Ask[*kmsg.MetadataResponse](old.World, &kmsg.MetadataRequest{}).Brokers) == 3
	})
	old.run(0, "topic create orders jobs -p 1 -r 3 -c min.insync.replicas=2")
	old.run(0, "topic create invoices -p 3 -r 3")
	old.Produce("orders", "a", "b", "c")
	clustertest.Write(old.World, "jobs", clustertest.Sample(4))
	old.share("workers", "jobs", grouptest.Accept)
	p := txntest.New(old.World, "biller", txntest.V2)
	p.Dial.SASL = security.Login("admin", harness.Password("admin"))
	p.Init(10 * time.Minute)
	for i, end := range []func(){p.Commit, p.Abort, func() {}} {
		p.Send("invoices", int32(i), fmt.Sprint("invoice-", i))
		p.SendOffset("billing", "orders", int64(i+1))
		end()
	}
	for _, user := range []string{"carol --mechanism SCRAM-SHA-256", "carol --mechanism SCRAM-SHA-512", "bob --mechanism SCRAM-SHA-256", "bob --mechanism SCRAM-SHA-512"} {
		clustertest.Expect(t, "from-the-backup\n", old.args("user set "+user), 0)
	}
	old.run(0, "acl add User:carol read topic:orders")
	old.run(0, "acl add User:alice all topic:jobs --deny")
	old.run(0, "quota set users/carol producer_byte_rate=111111 consumer_byte_rate=222222")
	old.run(0, "config set brokers log.cleaner.threads=2")
	b, _ := old.awaitPoint()
	clustertest.Kill(old.Nodes...)
	store := b.ID.String()
	before := fmt.Sprint(bucket.List(store + "/"))

	s := site{security.Start(lines...).World(security.Options("admin")...), bucket, admin}
	s.run(0, "quota set users/carol consumer_byte_rate=333333")
	s.run(0, "acl add User:alice alter cluster")
	s.awaitPoint()
	s.run(1, "restore $C --yes", "several clusters", store, "(this cluster)")
	s.run(1, "restore $C --yes --store "+store, "could lock out", "User:alice")
	s.run(0, "restore $C --yes --force-acls --store "+store, "fewer replicas", "log.cleaner.threads", "restored 3 topic(s)")
	again := s.run(0, "restore $C --dry-run --store "+store, "is done")
	check.Equal(t, "a warning about existing topics", strings.Contains(again, "fewer replicas"), false)

	s.Produce("orders", "d")
	check.Equal(t, "records", s.records("orders"), "0:a 1:b 2:c 3:d")
	txntest.MustHaveCommitted(s.World, "invoices", "invoice-0")
	check.Equal(t, "committed offset", s.position("billing", "orders"), 1)
	check.Equal(t, "share start offset", s.firstShared("workers", "jobs"), 1)
	s.run(0, "config describe groups/workers", "earliest")
	s.run(0, "quota list --json", "111111", "333333")
	users := s.run(0, "user list", "carol SCRAM-SHA-512")
	check.Equal(t, "credentials of the existing user", strings.Count(users, "bob"), 1)
	site{s.World, bucket, login("bob", harness.Password("bob"))}.run(0, "topic list")
	carol := site{s.World, bucket, login("carol", "from-the-backup")}
	check.Equal(t, "what carol reads", carol.run(0, "topic consume orders --exit-at-end"), "a\nb\nc\nd\n")
	carol.run(1, "topic consume jobs --exit-at-end", "TOPIC_AUTHORIZATION_FAILED")
	check.Equal(t, "the source", fmt.Sprint(bucket.List(store+"/")), before)
}
