package console

import (
	"context"
	"net/http"

	g "maragu.dev/gomponents"
)

func (v *viewer) newRoutes() http.Handler {
	mux := http.NewServeMux()
	for pattern, p := range map[string]page{
		"/{$}":          {"Overview", v.overview},
		"/topics":       {"Topics", v.topics},
		"/topic":        {"Topics", v.topic},
		"/records":      {"Topics", v.inTurn(v.records)},
		"/search":       {"Topics", v.inTurn(v.search)},
		"/record":       {"Topics", v.inTurn(v.record)},
		"/download":     {"Topics", v.inTurn(v.download)},
		"/brokers":      {"Brokers", v.brokers},
		"/broker":       {"Brokers", v.broker},
		"/acls":         {"ACLs", v.acls},
		"/users":        {"Users", v.users},
		"/quotas":       {"Quotas", v.quotas},
		"/transactions": {"Transactions", v.transactions},
		"/backup":       {"Backup", v.backup},
		"/mirrors":      {"Mirrors", v.mirrors},
		"/groups":       {"Groups", v.groups},
		"/group":        {"Groups", v.groupDetails},
		"/timeline":     {"Timeline", v.timeline},
		"/state":        {"Timeline", v.state},
		"/diff":         {"Timeline", v.diff},
		"/explain":      {"Timeline", v.explain},
		"/manual":       {"Manual", showManual},
		"/":             {build: notFound},
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { v.render(w, r, p) })
	}
	mux.Handle("/static/{file}", http.FileServerFS(assets))
	mux.Handle("/confirm", v.serveForm("", v.showProposal, v.confirm))
	for path, a := range v.actions() {
		mux.Handle(path, v.serveAction(path, a))
	}
	return mux
}

func (v *viewer) actions() map[string]action {
	return map[string]action{
		"/new-topic": {"Topics", newTopicForm, v.proposeTopic},
		"/send":      {"Topics", v.recordForm, v.proposeRecord},
		"/reset":     {"Groups", v.resetForm, v.proposeReset},
	}
}

// takesForm reports whether a path accepts a POST.
func (c *Console) takesForm(path string) bool {
	_, isAction := c.anyone.actions()[path]
	return c.cfg.AllowChanges && (isAction || path == "/confirm")
}

// inTurn makes a page wait until it may read records. Its content holds only what it shows of them.
func (v *viewer) inTurn(build func(context.Context, query) (g.Node, error)) func(context.Context, query) (g.Node, error) {
	return func(ctx context.Context, q query) (g.Node, error) {
		select {
		case v.readers <- struct{}{}:
			defer func() { <-v.readers }()
			return build(ctx, q)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
