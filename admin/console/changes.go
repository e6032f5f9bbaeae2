package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	g "maragu.dev/gomponents"
)

// The limits of changes.
const (
	maxFormBytes = 1 << 20
	proposalLife = 10 * time.Minute
	formTimeout  = 30 * time.Second // for reading a form
)

// action is a kind of change.
type action struct {
	section string
	rights  string // that a denial names
	// form has the fields, filled in from the query.
	form func(context.Context, query) (heading, fields g.Node, _ error)
	// propose checks the fields and works out the change, without making it.
	propose func(context.Context, query) (*proposal, error)
}

// proposal is a change that waits for its confirmation. It stays in the console's memory, and the
// browser gets only its ID. So what is applied is what was shown, and it is applied at most once.
type proposal struct {
	question, verb string
	details        func(query) g.Node
	cancel         string // the URL to return to
	// apply returns a sentence and buttons that lead to the result.
	apply func(context.Context) (done string, next g.Node, _ error)

	rights  string
	id      string
	created time.Time
	once    sync.Once
	outcome atomic.Pointer[outcome] // nil until apply has returned
}

type outcome struct {
	done string
	next g.Node
	err  error
}

// proposals holds the recent proposals, including the applied ones.
type proposals struct {
	limit int

	mu     sync.Mutex
	recent []*proposal // oldest first
}

func (all *proposals) add(p *proposal) {
	p.id, p.created = rand.Text(), time.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.recent) == all.limit {
		all.recent = slices.Delete(all.recent, 0, 1)
	}
	all.recent = append(all.recent, p)
}

func (all *proposals) find(id string) (*proposal, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.recent = slices.DeleteFunc(all.recent, func(p *proposal) bool { return time.Since(p.created) > proposalLife })
	if i := slices.IndexFunc(all.recent, func(p *proposal) bool { return p.id == id }); i >= 0 {
		return all.recent[i], nil
	}
	return nil, failure{http.StatusGone, "This confirmation has expired", "This request has changed nothing. If you had not confirmed the change before, fill in its form again."}
}

func refused(message string) error {
	return failure{http.StatusForbidden, "Nothing was changed", message}
}

// mayChange says why the console is read-only for a request, or returns nil.
func (c *Console) mayChange(r *http.Request) error {
	switch {
	case !c.cfg.AllowChanges && c.cfg.Login != nil:
		return failure{http.StatusForbidden, "The console is read-only", "To make changes, start it with --allow-changes (docs/reference/console.md#changes)."}
	case !c.cfg.AllowChanges:
		return failure{http.StatusForbidden, "The console is read-only", "To make changes, start it with --allow-changes and without --allow-remote (docs/reference/console.md#changes)."}
	case c.cfg.Login == nil && !isLocal(r):
		return failure{http.StatusForbidden, "The console is read-only from here", "To make changes, open it at localhost or a loopback address, without a proxy (docs/reference/console.md#changes)."}
	}
	return nil
}

// isFromLocalPage reports whether a form has the console's own origin. Another port of localhost is another origin.
// Unlike http.CrossOriginProtection, it checks both headers and the scheme, which it can because there is no proxy.
func isFromLocalPage(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	return (site == "" || site == "same-origin") && (origin == "" || origin == choose(r.TLS != nil, "https://", "http://")+r.Host)
}

func parseForm(w http.ResponseWriter, r *http.Request, maxBytes int64) error {
	deadlines := http.NewResponseController(w)
	_ = deadlines.SetReadDeadline(time.Now().Add(formTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, maxBytes)
	if err := r.ParseForm(); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, r.Body); err != nil { // a body that is not a form
		return err
	}
	_ = deadlines.SetReadDeadline(time.Time{})
	return nil
}

// readForm accepts only a form that one of the viewer's own pages has sent. Either the origin or the token
// would be enough in a current browser. With a login, serveUsers has checked the origin.
func (v *viewer) readForm(w http.ResponseWriter, r *http.Request) (query, error) {
	if err := v.mayChange(r); err != nil {
		return query{}, err
	}
	if v.cfg.Login == nil && !isFromLocalPage(r) {
		return query{}, refused("The form was sent from another site.")
	}
	err := parseForm(w, r, maxFormBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return query{}, failure{http.StatusRequestEntityTooLarge, "Nothing was changed", "A form may have " + size(maxFormBytes) + ". Send larger records with klamm topic produce."}
	} else if err != nil {
		return query{}, badRequestf("The form could not be read: %v", err)
	}
	if subtle.ConstantTimeCompare([]byte(r.PostForm.Get("token")), []byte(v.token)) != 1 {
		return query{}, refused("The form is not from this console, or is from before a restart or a new login. Load the form again.")
	}
	return query{r.PostForm}, nil
}

// postForm is a form that readForm accepts.
func (v *viewer) postForm(path string, children ...any) g.Node {
	return el("form.fields", attrs("method", "post", "action", path), hidden("token", v.token), group(children...))
}

// redirect is content that sends the browser to another page, so that reloading repeats no form.
type redirect struct {
	g.Group
	url string
}

// serveForm shows a page to a GET, and passes the form of a POST to submit.
func (v *viewer) serveForm(section string, show, submit func(context.Context, query) (g.Node, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v.render(w, r, page{section: section, build: func(ctx context.Context, q query) (g.Node, error) {
			if r.Method != http.MethodPost {
				if err := v.mayChange(r); err != nil {
					return nil, err
				}
				content, err := show(ctx, q)
				return still{group(content)}, err
			}
			form, err := v.readForm(w, r)
			if err != nil {
				return still{}, err
			}
			return submit(ctx, form)
		}})
	}
}

func (v *viewer) serveAction(path string, a action) http.HandlerFunc {
	show := func(ctx context.Context, q query, problems ...string) (g.Node, error) {
		heading, fields, err := a.form(ctx, q)
		if err != nil {
			return nil, v.needs(a.rights, err)
		}
		return group(title(heading, nil, nil), notice(bad, problems), el("section.card.narrow", v.postForm(path, fields,
			el("div.line", el("button.primary", "Review"), muted("Nothing changes until you confirm it on the next page."))))), nil
	}
	return v.serveForm(a.section, func(ctx context.Context, q query) (g.Node, error) { return show(ctx, q) },
		func(ctx context.Context, form query) (g.Node, error) {
			p, err := a.propose(ctx, form)
			if err != nil {
				content, formErr := show(ctx, form, v.needs(a.rights, err).Error())
				return rejected{still{group(content)}}, formErr
			}
			p.rights = a.rights
			v.proposals.add(p)
			return redirect{url: to(confirmPath, "change", p.id)}, nil
		})
}

// showProposal asks for the confirmation, and afterwards has the outcome.
func (v *viewer) showProposal(_ context.Context, q query) (g.Node, error) {
	p, err := v.proposals.find(q.Get("change"))
	if err != nil {
		return nil, err
	}
	switch o := p.outcome.Load(); {
	case o == nil:
		return group(title(breakable(p.question), nil, nil), p.details(q), v.postForm(confirmPath, hidden("change", p.id),
			el("div.line", el("button.primary", p.verb), button(p.cancel, "Cancel")))), nil
	case o.err != nil:
		return nil, failure{failureOf(o.err).status, "The change failed", o.err.Error()}
	default:
		return group(title(breakable(o.done), pill(good, "Done"), nil), p.details(q), el("div.line", o.next)), nil
	}
}

// confirm makes a second submission wait for the first, and leads both to the same outcome.
func (v *viewer) confirm(ctx context.Context, form query) (g.Node, error) {
	p, err := v.proposals.find(form.Get("change"))
	if err != nil {
		return still{}, err
	}
	p.once.Do(func() {
		// On a double click, the browser abandons the first request. The client's timeout still applies.
		done, next, err := p.apply(context.WithoutCancel(ctx))
		p.outcome.Store(&outcome{done, next, v.needs(p.rights, err)})
	})
	return redirect{url: to(confirmPath, "change", p.id)}, nil
}

// changeButton leads to the form of an action, and is nothing in a read-only console.
func (v *viewer) changeButton(href, label string) g.Node {
	return g.If(v.cfg.AllowChanges, el("a.button.primary", attrs("href", href), label))
}
