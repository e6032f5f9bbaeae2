//go:build integration

package operations

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/pagetest"
)

// startShopTeam gives bob the ACLs of an application's team.
func startShopTeam(t *testing.T) *team {
	tm := startTeam(t, 1)
	tm.run("acl add User:bob all topic:shop. group:shop. --prefixed")
	for _, name := range []string{"payroll", "shop.orders", "shop.returns"} {
		tm.CreateOn(name, []int32{1})
		tm.Produce(name, "first", "second")
		tm.Commit(name+"-readers", name, 1)
	}
	return tm
}

// consoleLinks matches the links to pages of the console.
var consoleLinks = regexp.MustCompile(`<a [^>]*href="([/?][^"]*)"`)

// followLinks loads one page of each path and view that links lead to from the overview, and returns them by those.
func followLinks(t *testing.T, visitor *pagetest.Site) map[string]string {
	pages := map[string]string{}
	for queue := []*url.URL{{Path: "/"}}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		kind := strings.TrimSpace(next.Path + " " + next.Query().Get("view"))
		if pages[kind] != "" {
			continue
		}
		pages[kind] = visitor.Shows(next.RequestURI(), http.StatusOK)
		for _, link := range consoleLinks.FindAllStringSubmatch(pages[kind], -1) {
			target, err := next.Parse(html.UnescapeString(link[1]))
			check.NoError(t, err)
			queue = append(queue, target)
		}
	}
	return pages
}

func TestTeamIsOfferedOnlyWhatItMayUse(t *testing.T) {
	t.Parallel()
	tm := startShopTeam(t)
	// No second sample is taken, as on the first page after a login.
	s := tm.startWithCertificate("--allow-changes --timeout 1m --sample-interval 1h")
	bob := tm.visit(s)
	bob.LogIn("bob", harness.Password("bob"), http.StatusOK, "Overview Brokers Topics Groups Transactions Tokens localhost",
		"Topic Records/s shop.orders – shop.returns –", "shop.orders-readers Empty 1", "The quorum and the disks are not checked",
		"!Controller quorum", "!Backup", "!on disk", "!Fullest disk", "!Latest changes")
	pages := followLinks(t, bob)
	for _, kind := range []string{"/broker", "/topic configs", "/group rebalances", "/record", "/reset", "/transactions", "/tokens"} {
		if pages[kind] == "" {
			t.Errorf("no link leads to %s", kind)
		}
	}
	for kind, page := range pages {
		text := pagetest.Text(page)
		if kind != "/manual" && regexp.MustCompile(`AUTHORIZATION|Size|Growth|class="notice`).MatchString(page) {
			t.Errorf("%s has a warning or an empty figure: %s", kind, text)
		}
		if kind != "/download" && strings.Count(text, "for which the user bob has permission") != 1 {
			t.Errorf("%s does not say once that it leaves things out: %s", kind, text)
		}
	}
	tm.logIn(s, "admin").Shows("/", http.StatusOK, "Transactions Users ACLs Quotas Backup Timeline", "Controller quorum", "Latest changes", "!has permission")
}

func TestPagesOfATopicAndAGroupOfferOnlyAuthorizedOperations(t *testing.T) {
	t.Parallel()
	tm := startShopTeam(t)
	tm.run("acl add User:alice read topic:shop.orders group:shop.orders-readers")
	tm.run("acl add User:alice write topic:shop.returns")
	tm.run("acl add User:alice describe group:shop.returns-readers")
	alice := tm.logIn(tm.startWithCertificate("--allow-changes --timeout 1m"), "alice")
	alice.Shows("/topic?name=shop.orders", http.StatusOK, "Partitions Records Browse a partition Groups Producers",
		"!Configs", "!Send a record", "!AUTHORIZATION", "!Unknown")
	page := alice.Shows("/topic?name=shop.returns", http.StatusOK, "Send a record Partitions Groups", "!Producers", "!Configs")
	if strings.Contains(page, `href="/records`) {
		t.Errorf("the page links to records without Read: %s", page)
	}
	review := alice.Post("/send", alice.Shows("/send?name=shop.returns", http.StatusOK), "value=a", http.StatusOK)
	alice.Post("/confirm", review, "", http.StatusOK, "Open the topic", "!Show the records")
	alice.Shows("/group?id=shop.orders-readers", http.StatusOK, "Reset offsets")
	alice.Shows("/group?id=shop.returns-readers", http.StatusOK, "!Reset offsets")
}

func TestTeamReachesItsTokensFromTheMenu(t *testing.T) {
	t.Parallel()
	tm := startTeam(t, 1, "delegation.token.secret.key="+strings.Repeat("secret", 8))
	for _, owner := range []string{"alice", "bob"} {
		_, err := tm.admin.CreateToken(tm.Within(), admin.NewToken{Owner: owner})
		check.NoError(t, err)
	}
	bob := tm.logIn(tm.startWithCertificate("--timeout 1m"), "bob")
	tokens := bob.Link(bob.Shows("/", http.StatusOK), "Tokens")
	bob.AwaitText(tokens, "User:bob")
	bob.Shows(tokens, http.StatusOK, "!User:alice")
}

func TestMenuFollowsTheACLs(t *testing.T) {
	t.Parallel()
	tm := startShopTeam(t)
	bob := tm.logIn(tm.startWithCertificate(testPace), "bob")
	tm.run("acl add User:bob describe cluster")
	bob.AwaitText("/", "Transactions Users ACLs Backup localhost")
	bob.Shows("/", http.StatusOK, "Controller quorum", "!Latest changes")
	bob.AwaitText("/", "% on broker 1")
	followLinks(t, bob)
	tm.run("acl add User:bob describe-configs cluster topic:* group:*")
	tm.run("acl add User:bob describe topic:* group:*")
	bob.AwaitText("/", "Transactions Users ACLs Quotas Backup Timeline")
}

func TestPagesOfATeamAndAnAdministratorInChromium(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	tm := startShopTeam(t)
	s := tm.startWithCertificate(testPace + " --allow-changes")
	for _, user := range []string{"bob", "admin"} {
		b := s.browse()
		b.call("Security.setIgnoreCertificateErrors", params{"ignore": true}, new(struct{}))
		b.open(s.URL + "/")
		b.fill("user", user, "password", harness.Password(user))
		check.Contains(t, b.click("Log in"), "Overview")
		for name, path := range map[string]string{
			"overview": "/", "topics": "/topics", "topic": "/topic?name=shop.orders", "brokers": "/brokers", "broker": "/broker?id=1",
		} {
			b.open(s.URL + path)
			b.checkLayout("shop-" + user + "-" + name)
		}
	}
}

// followAllLinks loads every page that links lead to from a page, and reports each link that is denied. It leaves
// out the manual, and loads only a few pages of the timeline, whose links never end.
func followAllLinks(t *testing.T, visitor *pagetest.Site, who, page string) {
	const maxPagesOfAKind = 8
	type step struct {
		url  *url.URL
		page string
	}
	seen, loaded := map[string]bool{}, map[string]int{}
	for queue := []step{{&url.URL{Path: "/"}, page}}; len(queue) > 0; queue = queue[1:] {
		for _, link := range consoleLinks.FindAllStringSubmatch(queue[0].page, -1) {
			target, err := queue[0].url.Parse(html.UnescapeString(link[1]))
			check.NoError(t, err)
			q := target.Query()
			kind := strings.Join([]string{target.Path, q.Get("view"), q.Get("name"), q.Get("id")}, " ")
			if seen[target.RequestURI()] || loaded[kind] == maxPagesOfAKind || target.Path == "/manual" {
				continue
			}
			seen[target.RequestURI()] = true
			loaded[kind]++
			status, next := visitor.Get(target.RequestURI())
			if status == http.StatusForbidden {
				t.Errorf("%s: %s links to %s, which is denied", who, queue[0].url, target)
				continue
			}
			queue = append(queue, step{target, next})
		}
	}
}

func TestNoLinkLeadsToADenial(t *testing.T) {
	t.Parallel()
	tm := startShopTeam(t)
	principals := map[string][]string{
		"bob":      nil,
		"monitor":  {"describe cluster topic:* group:*"},
		"auditor":  {"describe cluster topic:* group:*", "describe-configs cluster topic:* group:*"},
		"lister":   {"describe cluster"},
		"producer": {"write topic:shop.orders"},
		"consumer": {"read topic:shop.orders group:shop.orders-readers", "describe topic:payroll group:payroll-readers"},
		"creator":  {"create topic:new. --prefixed"},
	}
	for user, rules := range principals {
		tm.setPassword(user, harness.Password(user))
		for _, rule := range rules {
			tm.run("acl add User:" + user + " " + rule)
		}
	}
	tm.run("acl add User:admin describe topic:last") // the broker has applied all earlier rules once it lists this one
	tm.Await("the ACLs", func() bool {
		acls, err := tm.admin.ACLs(tm.Within(), admin.ACLFilter{Principal: "User:admin"})
		return err == nil && len(acls) > 0
	})
	s, visitors := tm.startWithCertificate("--allow-changes --timeout 1m"), map[string]*pagetest.Site{}
	for user := range principals {
		visitors[user] = tm.logIn(s, user)
		followAllLinks(t, visitors[user], user, visitors[user].Shows("/", http.StatusOK))
	}

	// Names remain as text, and only those with the permission remain links.
	visitors["monitor"].Shows("/group?id=payroll-readers", http.StatusOK, "payroll-0 – 1 2 1")
	check.Contains(t, visitors["consumer"].Shows("/group?id=shop.orders-readers", http.StatusOK), `href="/records?`)
	check.Contains(t, visitors["consumer"].Shows("/topics", http.StatusOK), `href="/search?name=shop.orders"`)
	if page := visitors["lister"].Shows("/groups", http.StatusOK, "payroll-readers"); strings.Contains(page, `href="/group?`) {
		t.Errorf("a group that is only listed has a link: %s", page)
	}
	visitors["lister"].Shows("/group?id=payroll-readers", http.StatusOK, "!Reset offsets")

	create := func(user, topic string, texts ...string) {
		v := visitors[user]
		review := v.Post("/new-topic", v.Shows("/new-topic", http.StatusOK), "name="+topic, http.StatusOK)
		followAllLinks(t, v, user, v.Post("/confirm", review, "", http.StatusOK, texts...))
	}
	create("creator", "new.a", "Created the topic new.a", "!Open the topic", "!Send a record")
	create("bob", "shop.new", "Open the topic Send a record")
}
