package console

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/termsafe"
	"github.com/klamm/klamm/protocol"
)

//go:embed templates static
var assets embed.FS

// templates has one definition for each page, and the parts that they share.
type templates = *template.Template

func parseTemplates() templates {
	return template.Must(template.New("").Funcs(formats).ParseFS(assets, "templates/*.html"))
}

// page is a template, the section of the menu that it belongs to, and the source of its data.
type page struct {
	template, section string
	build             func(context.Context, query) (any, error)
}

// view is what a template receives.
type view struct {
	Cluster, Section string
	Query            query
	Now              time.Time
	Data             any
}

// failure is the data of the error page.
type failure struct {
	status         int
	Title, Message string
}

func (f failure) Error() string { return f.Message }

func badRequestf(format string, args ...any) error {
	return failure{http.StatusBadRequest, "Invalid request", fmt.Sprintf(format, args...)}
}

func notFoundf(format string, args ...any) error {
	return failure{http.StatusNotFound, "Not found", fmt.Sprintf(format, args...)}
}

func notFound(context.Context, query) (any, error) {
	return nil, notFoundf("The console has no such page.")
}

func failureOf(err error) failure {
	if f, ok := errors.AsType[failure](err); ok {
		return f
	}
	switch protocol.CodeOf(err) {
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrInvalidTopicException, protocol.ErrGroupIDNotFound:
		return failure{http.StatusNotFound, "Not found", err.Error()}
	case protocol.ErrClusterAuthorizationFailed, protocol.ErrTopicAuthorizationFailed, protocol.ErrGroupAuthorizationFailed:
		return failure{http.StatusForbidden, "Not authorized", err.Error()}
	}
	return failure{http.StatusBadGateway, "The cluster could not serve this page", err.Error()}
}

// refreshSeconds is how often a page with the parameter live reloads.
const refreshSeconds = "5"

// writeTimeout keeps a stalled browser from holding a request slot.
const writeTimeout = 30 * time.Second

func (c *Console) render(w http.ResponseWriter, r *http.Request, p page) {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-r.Context().Done():
		return
	}
	v, status := view{Cluster: c.cfg.Name, Section: p.section, Query: query{r.URL.Query()}}, http.StatusOK
	var err error
	if v.Data, err = p.build(r.Context(), v.Query); err != nil {
		f := failureOf(err)
		p.template, v.Data, status = "failure", f, f.status
	}
	v.Now = time.Now()
	var body bytes.Buffer
	// The writer shows control characters and bidirectional overrides as escapes.
	if err := c.pages.ExecuteTemplate(termsafe.NewWriter(&body), p.template, v); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if v.Query.Has("live") {
		w.Header().Set("Refresh", refreshSeconds)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	w.WriteHeader(status)
	_, _ = body.WriteTo(w) // nobody is left to tell
}

// query is the parameters of a request.
type query struct{ url.Values }

// With returns a link to the same page with parameters changed. An empty value removes its
// parameter. Unless it sets the page number, the link leads to the first page.
func (q query) With(pairs ...string) string {
	changed := maps.Clone(q.Values)
	changed.Del("page")
	for i := 0; i+1 < len(pairs); i += 2 {
		if changed.Set(pairs[i], pairs[i+1]); pairs[i+1] == "" {
			changed.Del(pairs[i])
		}
	}
	return "?" + changed.Encode()
}

// filter returns a test of the parameter q: whether one of the texts contains it, in any case.
func (q query) filter() func(texts ...string) bool {
	wanted := q.filterText()
	return func(texts ...string) bool {
		return wanted == "" || strings.Contains(strings.ToLower(strings.Join(texts, "\n")), wanted)
	}
}

func (q query) filterText() string { return strings.ToLower(strings.TrimSpace(q.Get("q"))) }

// pageRows is the length of a table.
const pageRows = 50

// paged is one page of a list.
type paged[T any] struct {
	Rows               []T
	First, Last, Total int    // First and Last count from 1
	Previous, Next     string // links, or empty
}

// paginate selects the page that the query asks for, or the nearest one that exists.
func paginate[T any](q query, all []T) paged[T] {
	pages := (len(all) + pageRows - 1) / pageRows
	number, _ := strconv.Atoi(q.Get("page"))
	number = max(1, min(number, pages))
	from, to := (number-1)*pageRows, min(number*pageRows, len(all))
	p := paged[T]{Rows: all[from:to], First: from + 1, Last: to, Total: len(all)}
	if number > 1 {
		p.Previous = q.With("page", strconv.Itoa(number-1))
	}
	if number < pages {
		p.Next = q.With("page", strconv.Itoa(number+1))
	}
	return p
}
