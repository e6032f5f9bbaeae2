//go:build integration

package operations

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/base/pagetest"
)

// startTwoUsers gives alice everything, and bob only what begins with shop. All that bob must not see has
// payroll in it, except her name.
func startTwoUsers(t *testing.T, settings ...string) (*team, *site) {
	tm := startTeam(t, 1, settings...)
	tm.run("acl add User:alice all cluster topic:* group:* transactional-id:*")
	tm.run("acl add User:bob read,create topic:shop group:shop --prefixed")
	for _, name := range []string{"payroll", "shop"} {
		tm.CreateOn(name, []int32{1})
		tm.Produce(name, name+"-record", name+"-record")
		tm.Commit(name+"-readers", name, 1)
	}
	tm.Commit("payroll-readers", "shop", 0)
	tm.Commit("shop-readers", "payroll", 0)
	producer := tm.NewClient(kgo.TransactionalID("payroll-writer"), kgo.TransactionTimeout(10*time.Minute))
	check.NoError(t, producer.BeginTransaction())
	check.NoError(t, producer.ProduceSync(tm.Within(), &kgo.Record{Topic: "payroll"}, &kgo.Record{Topic: "shop"}).FirstErr())
	return tm, tm.startBehindNginx(testPace + " --allow-changes --cluster-name production")
}

// everyPage returns each route of the console, in each of its views, for a topic and its group.
func everyPage(t *testing.T, topic, change string) (pages []string) {
	source := string(check.ReadFile(t, checkout.Path(t, "admin", "console", "routes.go")))
	routes := regexp.MustCompile(`(?m)(?:^\t\t|Path = )"(/[a-z-]*)"`).FindAllStringSubmatch(source, -1)
	if len(routes) < 26 {
		t.Fatalf("only these routes were found: %v", routes)
	}
	views := map[string]string{"/topic": "groups producers configs acls", "/group": "members rebalances", "/broker": "configs", "/state": "settings"}
	for _, route := range routes {
		query := url.Values{"name": {topic}, "id": {topic + "-readers"}, "partition": {"0"}, "offset": {"0"}, "part": {"value"}, "change": {change}}
		if route[1] == "/broker" {
			query.Set("id", "1")
		}
		for _, view := range append(strings.Fields(views[route[1]]), "") {
			query.Set("view", view)
			pages = append(pages, route[1]+"?"+query.Encode())
		}
	}
	return pages
}

func TestNoRouteShowsAnotherUsersData(t *testing.T) {
	t.Parallel()
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	tm, s := startTwoUsers(t, "klamm.audit.log="+auditLog)
	alice, bob, stranger := tm.logIn(s, "alice"), tm.logIn(s, "bob"), tm.visit(s)
	alice.AwaitText("/", "payroll-readers Empty")
	bob.AwaitText("/", "shop-readers Empty 2")
	proposed := alice.Post("/send", alice.Shows("/send?name=shop", http.StatusOK), "value=payroll-record", http.StatusOK, "payroll-record")
	change := pagetest.HiddenFields(proposed).Get("change")

	// A page may repeat the names in its own URL.
	for topic, secrets := range map[string][]string{
		"shop":    {"payroll", "alice"},
		"payroll": {"payroll-record", "payroll-writer", "payroll-0", "alice", "Retained offsets", "Coordinator"},
	} {
		var ofAlice strings.Builder
		for _, path := range everyPage(t, topic, change) {
			ofAlice.WriteString(alice.Shows(path, http.StatusOK)) // it fills whatever is cached
			stranger.Shows(path, http.StatusOK, "Use your Kafka user name", "!production", "!shop", "!payroll")
			status, page := bob.Get(path)
			text := pagetest.Text(page)
			if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(page+text, secret) }) {
				t.Errorf("%s shows bob one of %q: %s", path, secrets, text)
			}
			if status >= http.StatusInternalServerError || status == http.StatusForbidden && !strings.Contains(text, " needs ") {
				t.Errorf("%s names no missing permission: status %d: %s", path, status, text)
			}
			if strings.Count(page, `="/`) != strings.Count(page, `="/kafka/`) {
				t.Errorf("%s has a link outside the prefix: %s", path, page)
			}
		}
		check.Contains(t, ofAlice.String(), secrets...)
	}
	bob.Shows("/topic?name=shop", http.StatusOK, "Retained offsets 3", "!AUTHORIZATION", "!Configs")
	bob.Shows("/", http.StatusOK, "Not fully checked", "for which the user bob has permission")
	bob.Shows("/acls", http.StatusForbidden, "the user bob needs Describe on the cluster")
	alice.Shows("/", http.StatusOK, "on which you have Describe")
	bob.Shows("/group?id="+strings.Repeat("g", 40_000), http.StatusNotFound)

	form := bob.Shows("/new-topic", http.StatusOK)
	bob.Post("/confirm", proposed, "", http.StatusForbidden, "Nothing was changed")
	bob.Post("/confirm", form, "change="+change, http.StatusGone)
	stranger.Post("/confirm", proposed, "", http.StatusForbidden, "Nothing was changed")
	bob.Post("/new-topic", form, "name=other", http.StatusUnprocessableEntity, "the user bob needs Create")
	bob.Post("/confirm", bob.Post("/send", form, "name=shop&value=a", http.StatusOK), "", http.StatusForbidden, "the user bob needs Write")
	bob.Post("/confirm", bob.Post("/new-topic", form, "name=shop-returns", http.StatusOK), "", http.StatusOK, "Done")
	bob.Post("/confirm", bob.Post("/reset", form, "id=shop-readers&to=start", http.StatusOK), "", http.StatusOK, "Done")
	tm.Await("bob's change in the audit log", func() bool {
		return regexp.MustCompile(`"change".*"User:bob".*shop-returns`).Match(check.ReadFile(t, auditLog))
	})
	alice.Post("/confirm", proposed, "", http.StatusOK, "Done")
}

func TestSamplesOfPartlyVisibleGroupsRepeatNoDenial(t *testing.T) {
	t.Parallel()
	tm, s := startTwoUsers(t, "group.initial.rebalance.delay.ms=0", harness.WithMetrics,
		"group.consumer.max.session.timeout.ms=600000", "group.consumer.session.timeout.ms=600000")
	tm.run("acl add User:bob describe cluster")
	tm.Commit("shop-classic", "shop", 1)
	tm.Commit("shop-modern", "shop", 1)
	tm.NewClient(kgo.ConsumerGroup("shop-classic"), kgo.ConsumeTopics("shop", "payroll")).PollFetches(tm.Within())
	grouptest.Settle(2, grouptest.Join(tm.World, grouptest.Consumer, "shop-modern", "member", "shop", "payroll"))
	tm.visit(s).LogIn("bob", "wrong", http.StatusForbidden)
	bob := tm.logIn(s, "bob")
	for _, path := range []string{"/", "/topic?name=shop", "/group?id=shop-classic", "/group?id=shop-modern"} {
		tm.Await("the two charts of "+path, func() bool { return strings.Count(bob.Shows(path, http.StatusOK), `class="chart"`) == 2 })
	}
	bob.Shows("/groups", http.StatusOK, "payroll-readers classic Empty – – needs Describe –")
	bob.Shows("/group?id=payroll-readers", http.StatusOK, "needs Describe on the group")
	bob.Shows("/group?id=shop-modern", http.StatusOK, "needs Describe on all topics of the group", "Members –")

	count := func(label string) (sum float64) {
		series, _ := tm.Nodes[0].Metrics()
		for name, value := range series {
			if strings.HasPrefix(name, "kafka_network_requestmetrics_errors_total") && strings.Contains(name, label) {
				sum += value
			}
		}
		return sum
	}
	denials, samples := count("AUTHORIZATION_FAILED"), count("ListGroups")
	tm.Await("three more samples", func() bool { return count("ListGroups") > samples+3 })
	check.Equal(t, "the denials", count("AUTHORIZATION_FAILED"), denials)
	check.Equal(t, "the failed logins", count("SASL_AUTHENTICATION_FAILED"), 1)
}

func TestUsersLogInWhileTheBootstrapBrokerIsFrozen(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	tm := startTeam(t, 3)
	s := tm.startWithCertificate("")
	admin := tm.logIn(s, "admin")
	admin.AwaitText("/", "There are no groups")
	tm.Nodes[0].Signal(syscall.SIGSTOP)
	defer tm.Nodes[0].Kill()
	admin.AwaitText("/brokers", "– fenced")
	tm.logIn(s, "alice").Shows("/brokers", http.StatusOK, "– fenced")
}

func TestTwoUsersWorkAtOnceInChromium(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	tm, s := startTwoUsers(t)
	logIn := func(user string) *browser {
		b := s.browse()
		b.call("Security.setIgnoreCertificateErrors", params{"ignore": true}, new(struct{}))
		b.open(s.URL + "/search?name=shop")
		b.fill("user", user, "password", "wrong")
		check.Contains(t, b.click("Log in"), "the password is wrong")
		b.checkLayout("login")
		b.fill("user", user, "password", harness.Password(user))
		check.Contains(t, b.click("Log in"), "shop-record")
		b.open(s.URL + "/topic?name=shop")
		b.open(s.URL + "/group?id=shop-readers")
		return b
	}
	alice, bob := logIn("alice"), logIn("bob")
	alice.open(s.URL + "/send?name=shop")
	alice.fill("value", "from the other desk")
	alice.click("Review")
	if text := bob.click("Topics"); strings.Contains(text, "payroll") || bob.evaluate("document.cookie") != "" {
		t.Errorf("bob sees another's topic, or a script his cookie: %s", text)
	}
	check.Contains(t, alice.click("Send the record"), "Done")
	check.Contains(t, bob.click("Records"), "from the other desk")
	tm.Commit("shop-readers", "shop", 3)
	for user, b := range map[string]*browser{"alice": alice, "bob": bob} {
		for name, path := range map[string]string{"overview": "/", "topic": "/topic?name=shop", "group": "/group?id=shop-readers"} {
			tm.Await("the two charts of "+path, func() bool {
				b.open(s.URL + path)
				return b.evaluate(`document.querySelectorAll(".chart").length`) == "2"
			})
			b.checkLayout(user + "-" + name)
		}
		for _, page := range []string{"Topics", "Groups", "Brokers", "Transactions"} {
			b.click(page)
			b.checkLayout(user + "-" + strings.ToLower(page))
		}
	}
	bob.click("Log out")
	check.Contains(t, bob.open(s.URL+"/topics"), "Use your Kafka user name")
	check.Contains(t, alice.click("Topics"), "payroll")
}

func TestSessionsEndWithTheirCredential(t *testing.T) {
	t.Parallel()
	const ended = "Your session has ended"
	tm := startTeam(t, 1)
	// The console must not fall back on the credentials in its file.
	s := tm.startWithCertificate(testPace + " --max-sessions 2 --command-config " + tm.security.CommandConfig("admin", harness.Password("admin")))
	alice, bob := tm.logIn(s, "alice"), tm.logIn(s, "bob")
	bob.Shows("/acls", http.StatusForbidden)
	bob.Shows("/new-topic", http.StatusForbidden, "read-only")
	tm.visit(s).LogIn("admin", harness.Password("admin"), http.StatusServiceUnavailable, "All sessions are in use")

	const odd = ` S3cret" username="admin; ${env:HOME} \n {{ é }} `
	tm.setPassword("alice", odd)
	alice.AwaitText("/topics", ended)
	bob.Shows("/topics", http.StatusOK, "bob Log out")
	alice.LogIn("alice", odd, http.StatusOK, "alice Log out")
	tm.run("user delete bob --yes")
	bob.AwaitText("/topics", ended)

	address, err := url.Parse(s.URL)
	check.NoError(t, err)
	cookies := alice.Client.Jar.Cookies(address)
	bob.Client.Jar.SetCookies(address, cookies)
	bob.Shows("/topics", http.StatusOK, "alice Log out")
	alice.Post("/logout", "", "", http.StatusOK, "Use your Kafka user name", "!"+ended)
	bob.Shows("/topics", http.StatusOK, ended)

	for range 5 {
		alice.LogIn("alice", harness.Password("alice"), http.StatusForbidden, "the password is wrong")
	}
	alice.LogIn("alice", odd, http.StatusTooManyRequests, "Try again in")
	log := string(check.ReadFile(t, s.process.Stderr))
	check.Contains(t, log, "are not used", "the credential was changed or deleted", "has refused a login", "are locked out")
	if strings.Contains(fmt.Sprint(log, cookies), "S3cret") || strings.Contains(log, cookies[0].Value) {
		t.Errorf("a secret is in the log or the cookie: %s%v", log, cookies)
	}
}

func TestConsoleStartsBeforeItsCluster(t *testing.T) {
	t.Parallel()
	n := harness.Start(t)
	w, health := n.World(), "localhost:"+harness.FreePort(t)
	n.Kill()
	waiting, shared := startConsole(w, "--wait", "--health-listen", health), startConsole(w, "--login")
	harness.MustRun(t, "probe", health)
	pagetest.New(t, "http://"+health).Shows("/topics", http.StatusNotFound)
	shared.LogIn("alice", "any", http.StatusServiceUnavailable, "The cluster is not up")
	n.Restart()
	waiting.AwaitText("/", "Healthy")
	shared.LogIn("alice", "any", http.StatusServiceUnavailable)
	check.Contains(t, string(check.ReadFile(t, shared.process.Stderr)), "would accept every password")
}

func TestFiftyUsersOfALargeClusterFitInMemory(t *testing.T) {
	harness.Soak(t)
	const users, topics, partitions, groups, limit = 50, 1000, 10, 100, 256 << 20
	nodelog.Expect(t, "no response to a heartbeat") // The creation of 30,000 replicas can saturate the machine.
	tm := startTeam(t, 3)
	tm.run("acl add User:* all cluster topic:* group:*")
	adm := kadm.NewClient(tm.Client)
	for group := range groups {
		var offsets kadm.Offsets
		for i := range topics / groups * partitions {
			offsets.AddOffset(fmt.Sprintf("%s.%d.%d", longTopic, group, i/partitions), int32(i%partitions), 0, -1)
		}
		created, err := adm.CreateTopics(tm.Within(), partitions, 3, nil, offsets.TopicsSet().Topics()...)
		check.NoError(t, cmp.Or(err, created.Error()))
		tm.Await("a commit", func() bool { return adm.CommitAllOffsets(tm.Within(), fmt.Sprint(longGroup, group), offsets) == nil })
	}
	for i := range users {
		tm.setPassword(fmt.Sprint("user-", i), harness.Password(fmt.Sprint("user-", i)))
	}
	tm.Produce(longTopic+".0.0", "record")
	s := tm.startWithCertificate("--timeout 1m")
	var visitors []*pagetest.Site
	for i := range users {
		visitors = append(visitors, tm.logIn(s, fmt.Sprint("user-", i)))
	}
	var browsing sync.WaitGroup
	for i, visitor := range visitors {
		browsing.Go(func() {
			topic, group := fmt.Sprintf("name=%s.%d.0", longTopic, i), fmt.Sprint("id=", longGroup, i)
			for _, path := range []string{"/topics?sort=rate", "/topic?" + topic, "/search?" + topic, "/groups", "/group?" + group, "/broker?id=1", "/timeline", "/"} {
				visitor.Shows(path, http.StatusOK, "Log out")
			}
		})
	}
	browsing.Wait()
	usage := check.UsageOf(t, s.process.PID)
	t.Logf("the console's peak was %d MiB, and it has used %v of CPU time", usage.Peak>>20, usage.CPU)
	if usage.Peak > limit {
		t.Errorf("that is more than %d MiB", limit>>20)
	}
}

func TestAutoRefreshDoesNotKeepASessionAlive(t *testing.T) {
	t.Parallel()
	tm := startTeam(t, 1)
	s := tm.startWithCertificate("--timeout 1m --session-timeout 3s")
	tm.logIn(s, "admin").AwaitText("/topics?live=1", "Your session has ended")
}

func TestReloadingTabInChromiumReachesTheIdleTimeout(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	tm := startTeam(t, 1)
	s := tm.startWithCertificate("--timeout 1m --session-timeout 14s") // it ends before the third reload
	b := s.browse()
	b.call("Security.setIgnoreCertificateErrors", params{"ignore": true}, new(struct{}))
	b.open(s.URL + "/topics")
	b.fill("user", "admin", "password", harness.Password("admin"))
	b.click("Log in")
	b.click("Auto-refresh off")
	check.Contains(t, b.load(""), "Auto-refresh on")
	for range 2 {
		if strings.Contains(b.text(), "Auto-refresh on") {
			b.load("")
		}
	}
	check.Contains(t, b.text(), "Your session has ended")
}

func TestSessionThatASixthLoginHasEndedSaysSo(t *testing.T) {
	t.Parallel()
	tm := startTeam(t, 1)
	s := tm.startWithCertificate("--timeout 1m")
	first := tm.logIn(s, "admin")
	for range 5 {
		tm.logIn(s, "admin")
	}
	first.Shows("/topics", http.StatusOK, "a newer login with your user name has replaced it", "may have 5 sessions", "!expired")
}

func TestFailedHandshakeIsLoggedAsJSON(t *testing.T) {
	t.Parallel()
	tm := startTeam(t, 1)
	s := tm.startWithCertificate("")
	if _, err := s.Site.Client.Get(s.URL); err == nil { // this client does not know the CA
		t.Fatal("the certificate was accepted")
	}
	var log string
	tm.Await("the handshake in the log", func() bool {
		log = string(check.ReadFile(t, s.process.Stderr))
		return strings.Contains(log, "TLS handshake error")
	})
	check.Contains(t, log, `{"level":"warn","error":"http: TLS handshake error`, "a connection to the console failed")
}

func TestNginxLeavesTheLimitOfAFormToTheConsole(t *testing.T) {
	t.Parallel()
	tm := startTeam(t, 1)
	tm.CreateOn("shop", []int32{1})
	user := tm.logIn(tm.startBehindNginx("--timeout 1m --allow-changes"), "admin")
	form := user.Shows("/send?name=shop", http.StatusOK)
	user.Post("/send", form, "value="+strings.Repeat("%20", 1<<20/3-100), http.StatusOK, "Send the record")
	user.Post("/send", form, "value="+strings.Repeat("%20", 1<<19), http.StatusRequestEntityTooLarge, "Send larger records with")
}
