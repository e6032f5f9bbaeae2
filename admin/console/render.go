package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

// page is the content of a URL, and the section of the menu that it belongs to. Content that
// build returns with an error is shown above it, so that a form can be corrected.
type page struct {
	section string
	build   func(context.Context, query) (g.Node, error)
	// rights is the permission that a denial names. If the viewer is known to lack it, no page links to this one.
	rights       string
	readsRecords bool
	// isFiltered is set if the page lists or sums topics or groups.
	isFiltered bool
}

// attachment is content that the browser saves as a file, and never displays.
type attachment struct {
	name string
	data []byte
}

// Render implements g.Node.
func (a attachment) Render(w io.Writer) error {
	_, err := w.Write(a.data)
	return err
}

// reloading is live content whose next load has another URL.
type reloading struct {
	g.Node
	url string
}

// still is content that must not reload by itself, such as a form.
type still struct{ g.Group }

// rejected is a form that is shown again with its mistakes.
type rejected struct{ still }

// failure is the data of the error page.
type failure struct {
	status         int
	title, message string
}

func (f failure) Error() string { return f.message }

func badRequestf(format string, args ...any) error {
	return failure{http.StatusBadRequest, "Invalid request", fmt.Sprintf(format, args...)}
}

func notFoundf(format string, args ...any) error {
	return failure{http.StatusNotFound, "Not found", fmt.Sprintf(format, args...)}
}

func notFound(context.Context, query) (g.Node, error) {
	return nil, notFoundf("The console has no such page.")
}

func failureOf(err error) failure {
	if f, ok := errors.AsType[failure](err); ok {
		return f
	}
	switch protocol.CodeOf(err) {
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrInvalidTopicException, protocol.ErrGroupIDNotFound:
		return failure{http.StatusNotFound, "Not found", err.Error()}
	case protocol.ErrClusterAuthorizationFailed, protocol.ErrTopicAuthorizationFailed, protocol.ErrGroupAuthorizationFailed, protocol.ErrTransactionalIDAuthorizationFailed:
		return failure{http.StatusForbidden, "Not authorized", err.Error()}
	}
	return failure{http.StatusBadGateway, "The cluster could not serve this page", err.Error()}
}

// refreshSeconds is how often a page with the parameter live reloads.
const refreshSeconds = "5"

// writeTimeout keeps a stalled browser from holding a request slot.
const writeTimeout = 30 * time.Second

// beginResponse starts the time for writing, after work that may have taken long.
func beginResponse(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
}

func (v *viewer) render(w http.ResponseWriter, r *http.Request, p page) {
	v.lastPage.Store(new(time.Now()))
	v.checkRights(r.Context())
	release, err := v.awaitTurn(r.Context(), p)
	if err != nil {
		v.redirect(w, "/") // if the browser is still there, its session has ended
		return
	}
	defer release()
	q, status := query{r.URL.Query()}, http.StatusOK
	content, err := p.build(r.Context(), q)
	beginResponse(w)
	reloads := true
	switch content := content.(type) {
	case redirect:
		v.redirect(w, content.url)
		return
	case rejected:
		reloads, status = false, http.StatusUnprocessableEntity
	case still:
		reloads = false
	}
	if err != nil {
		f := failureOf(v.needs(p.rights, err))
		content, status = group(content, el("section.card.failure", el("h1", f.title), el("p", advice(f.message)), button("/", "Back to the overview"))), f.status
		reloads = reloads && status != http.StatusForbidden
	}
	if file, ok := content.(attachment); ok {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": file.name}))
		_ = file.Render(w) // nobody is left to tell
		return
	}
	if next, ok := content.(reloading); ok {
		w.Header().Set("Refresh", refreshSeconds+"; url="+next.url)
	} else if reloads && q.Has("live") {
		w.Header().Set("Refresh", refreshSeconds)
	}
	document := v.layout(r, p.section, q, reloads, group(content, g.If(err == nil, v.onlyPermitted(p))))
	v.send(w, status, v.withoutDeniedLinks(r, rendered(document)))
}

func rendered(document g.Node) []byte {
	var body bytes.Buffer
	// The writer shows control characters and bidirectional overrides as escapes.
	_ = document.Render(termsafe.NewWriter(&body)) // a buffer does not fail
	return body.Bytes()
}

func (c *Console) send(w http.ResponseWriter, status int, document []byte) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(c.withPrefix(document)) // nobody is left to tell
}

func (v *viewer) layout(r *http.Request, section string, q query, reloads bool, content g.Node) g.Node {
	menu := func(href, label string) g.Node { return tab(href, section == label, label) }
	live := q.Has("live")
	header := group(
		el("nav", menu("/", "Overview"), menu("/brokers", "Brokers"), menu("/topics", "Topics"), menu("/groups", "Groups"),
			menu("/transactions", "Transactions"), menu("/users", "Users"),
			g.If(v.lacks(describeCluster), menu("/tokens", "Tokens")), menu("/acls", "ACLs"), menu("/quotas", "Quotas"),
			menu("/backup", "Backup"), g.If(v.hasMirrors.Load(), menu("/mirrors", "Mirrors")), menu("/timeline", "Timeline")),
		el("span.cluster.mono", attrs("title", v.cfg.Name), v.cfg.Name),
		g.If(reloads, el(choose(live, "a.button.live", "a.button"), attrs("href", q.with("live", choose(live, "", "1"), "page", q.Get("page"))),
			choose(live, "Auto-refresh on", "Auto-refresh off"))),
		v.logoutForm())
	footer := el("footer", choose(v.mayChange(r) == nil, "Changes are allowed", "Read-only"),
		" · Times are UTC · Loaded at ", el("span.whole", utc(time.Now())), " · ", link("/manual", "Manual"))
	return frame(clip(cmp.Or(q.Get("name"), q.Get("id"), section, "Console")), header, content, footer)
}

// frame is a whole document. The header and the footer may be nil.
func frame(name string, header, content, footer g.Node) g.Node {
	return group(g.Raw("<!doctype html>"), el("html", attrs("lang", "en"),
		el("head",
			el("meta", attrs("charset", "utf-8")),
			el("meta", attrs("name", "viewport", "content", "width=device-width, initial-scale=1")),
			el("title", name, " · klamm"),
			el("link", attrs("rel", "stylesheet", "href", "/static/console.css")),
			el("link", attrs("rel", "icon", "href", "/static/logo.svg"))),
		el("body",
			el("header",
				el("a.brand", attrs("href", "/"), el("img", attrs("src", "/static/logo.svg", "alt", "", "width", "24", "height", "24")), "klamm"),
				header),
			el("main", content),
			footer)))
}
