package console

import (
	"fmt"
	"net/http"
	"sync"
)

const confirmPath = "/confirm"

func (v *viewer) pages() map[string]page {
	return map[string]page{
		"/":             {section: "Overview", build: v.overview, isFiltered: true},
		"/topics":       {section: "Topics", build: v.topics, isFiltered: true},
		"/topic":        {section: "Topics", build: v.topic, rights: "Describe on the topic", isFiltered: true},
		"/records":      {section: "Topics", build: v.records, rights: readTopic, readsRecords: true},
		"/search":       {section: "Topics", build: v.search, rights: readTopic, readsRecords: true},
		"/record":       {section: "Topics", build: v.record, rights: readTopic, readsRecords: true},
		"/download":     {section: "Topics", build: v.download, rights: readTopic, readsRecords: true},
		"/brokers":      {section: "Brokers", build: v.brokers},
		"/broker":       {section: "Brokers", build: v.broker, isFiltered: true},
		"/acls":         {section: "ACLs", build: v.acls, rights: describeCluster},
		"/users":        {section: "Users", build: v.users, rights: describeCluster},
		"/tokens":       {section: "Tokens", build: v.tokens},
		"/quotas":       {section: "Quotas", build: v.quotas, rights: describeClusterConfigs},
		"/transactions": {section: "Transactions", build: v.transactions, rights: "Describe on the transactional IDs, and Read on their topics"},
		"/backup":       {section: "Backup", build: v.backup, rights: describeCluster},
		"/mirrors":      {section: "Mirrors", build: v.mirrors, rights: describeCluster},
		"/groups":       {section: "Groups", build: v.groups, isFiltered: true},
		"/group":        {section: "Groups", build: v.groupDetails, rights: "Describe on the group", isFiltered: true},
		"/timeline":     {section: "Timeline", build: v.timeline, rights: readMetadataLog},
		"/state":        {section: "Timeline", build: v.state, rights: readMetadataLog},
		"/diff":         {section: "Timeline", build: v.diff, rights: readMetadataLog},
		"/explain":      {section: "Timeline", build: v.explain, rights: readMetadataLog},
		"/manual":       {section: "Manual", build: showManual},
	}
}

func (v *viewer) actions() map[string]action {
	return map[string]action{
		"/new-topic": {"Topics", "Create on the topic or on the cluster", newTopicForm, v.proposeTopic},
		"/send":      {"Topics", "Write on the topic", v.recordForm, v.proposeRecord},
		"/reset":     {"Groups", "Read on the group and on its topics", v.resetForm, v.proposeReset},
	}
}

func (v *viewer) newRoutes() http.Handler {
	mux := http.NewServeMux()
	serve := func(pattern string, p page) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { v.render(w, r, p) })
	}
	for path, p := range v.pages() {
		serve(choose(path == "/", "/{$}", path), p)
	}
	serve("/", page{build: notFound})
	mux.Handle(confirmPath, v.serveForm("", v.showProposal, v.confirm))
	for path, a := range v.actions() {
		mux.Handle(path, v.serveAction(path, a))
	}
	return mux
}

// routePaths returns the paths of a viewer, and whether each takes a form.
var routePaths = sync.OnceValue(func() map[string]bool {
	var none *viewer // the paths are the same for all
	paths := map[string]bool{confirmPath: true}
	for path := range none.pages() {
		paths[path] = false
	}
	for path := range none.actions() {
		paths[path] = true
	}
	return paths
})

func isRoute(path string) bool {
	_, exists := routePaths()[path]
	return exists
}

// takesForm reports whether a path accepts a POST.
func (c *Console) takesForm(path string) bool {
	return (c.cfg.AllowChanges && routePaths()[path]) || (c.sessions != nil && (path == loginPath || path == logoutPath))
}

func (c *Console) handler() http.Handler {
	site := http.NewServeMux()
	site.Handle("/static/{file}", http.FileServerFS(assets))
	if c.sessions != nil {
		site.HandleFunc("/", c.serveUsers)
	} else {
		site.Handle("/", c.anyone.routes)
	}
	return c.withoutPrefix(withHealthChecks(c.guard(site)))
}

// withHealthChecks serves /livez and /readyz, and passes other requests on. Both succeed whatever the state of
// the cluster is, because the console is needed most when the cluster has a problem.
func withHealthChecks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := map[string]string{"/livez": "live", "/readyz": "ready"}[r.URL.Path] // as klamm probe expects
		if status == "" {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprintln(w, status)
	})
}
