package console

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin/console/internal/session"
)

const (
	loginPath  = "/login"
	logoutPath = "/logout"

	maxLoginFormBytes = 32 << 10
	maxUserNameBytes  = 255
	// maxReturnBytes limits the URL to which a login returns, because proxies limit the headers of a response.
	maxReturnBytes = 1 << 10
)

// serveUsers passes a request to the viewer of its session. Without a session, it serves only the login.
func (c *Console) serveUsers(w http.ResponseWriter, r *http.Request) {
	b, err := c.cfg.Login.browserOf(r)
	if err == nil && new(http.CrossOriginProtection).Check(r) != nil {
		err = refused("The form was sent from another site.")
	}
	if err != nil {
		c.showToAnyone(w, failureOf(err))
		return
	}
	cookie := c.cookieOf(r, b)
	switch isPost := r.Method == http.MethodPost; {
	case r.URL.Path == loginPath && isPost:
		c.logIn(w, r, b, cookie)
	case r.URL.Path == logoutPath && isPost:
		c.sessions.LogOut(cookie.Value)
		cookie.Value, cookie.MaxAge = "", -1
		http.SetCookie(w, cookie)
		c.redirect(w, loginPath)
	default:
		if !isAutoRefresh(r) {
			c.sessions.KeepAlive(cookie.Value)
		}
		found := c.sessions.Use(r.Context(), cookie.Value, func(ctx context.Context, a account) {
			if r.URL.Path == loginPath {
				c.redirect(w, returnURL(r.URL.Query().Get("next")))
				return
			}
			a.routes.ServeHTTP(w, r.WithContext(ctx))
		})
		if !found {
			c.askForLogin(w, r, cookie.Value)
		}
	}
}

// isAutoRefresh reports whether a page has reloaded itself. Browsers mark the requests that a click or a key has caused
// with Sec-Fetch-User. In one that does not, only pages without auto-refresh keep a session alive.
func isAutoRefresh(r *http.Request) bool {
	return r.URL.Query().Has("live") && r.Header.Get("Sec-Fetch-User") != "?1"
}

// cookieOf returns the session's cookie, with the value that the request has for it.
func (c *Console) cookieOf(r *http.Request, b browser) *http.Cookie {
	// Browsers share cookies between ports, so two consoles on one host need different names.
	site := crc32.ChecksumIEEE([]byte(r.Host + c.cfg.PathPrefix))
	cookie := &http.Cookie{
		Name: fmt.Sprintf("klamm-session-%08x", site), Path: c.cfg.PathPrefix + "/",
		Secure: b.usesTLS, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	}
	if b.usesTLS { // these prefixes keep a page without TLS from setting the cookie
		cookie.Name = choose(c.cfg.PathPrefix == "", "__Host-", "__Secure-") + cookie.Name
	}
	if sent, err := r.Cookie(cookie.Name); err == nil {
		cookie.Value = sent.Value
	}
	return cookie
}

// returnURL returns a URL of one of the console's pages as it is, and the overview for any other.
func returnURL(next string) string {
	u, err := url.Parse(next)
	if err != nil || len(next) > maxReturnBytes || !isRoute(u.Path) {
		return "/"
	}
	return (&url.URL{Path: u.Path, RawQuery: u.RawQuery}).String()
}

func (c *Console) askForLogin(w http.ResponseWriter, r *http.Request, token string) {
	ended := "Your session has ended. It has expired, your password has changed, or the cluster or the console was down."
	if c.sessions.WasReplaced(token) {
		ended = fmt.Sprintf("Your session has ended, because a newer login with your user name has replaced it. "+
			"A user may have %d sessions, or fewer if all of the console's are in use.", session.MaxPerUser)
	}
	switch {
	case r.Method == http.MethodPost:
		c.showLogin(w, http.StatusForbidden, "/", "Nothing was changed. "+ended)
	case r.URL.Path == loginPath:
		c.showLogin(w, http.StatusOK, r.URL.Query().Get("next"), choose(token != "", ended, ""))
	default:
		c.redirect(w, to(loginPath, "next", returnURL(r.URL.RequestURI())))
	}
}

func (c *Console) logIn(w http.ResponseWriter, r *http.Request, b browser, cookie *http.Cookie) {
	// The error is not shown, because it can quote a part of the password.
	if err := parseForm(w, r, maxLoginFormBytes); err != nil {
		c.showLogin(w, http.StatusBadRequest, "/", "The form could not be read. It may have "+size(maxLoginFormBytes)+".")
		return
	}
	user, password, next := strings.TrimSpace(r.PostForm.Get("user")), r.PostForm.Get("password"), r.PostForm.Get("next")
	if user == "" || password == "" || len(user) > maxUserNameBytes || strings.ContainsRune(user+password, 0) {
		c.showLogin(w, http.StatusUnprocessableEntity, next, fmt.Sprintf("Enter a user name of at most %d bytes, and a password.", maxUserNameBytes))
		return
	}
	token, err := c.sessions.LogIn(r.Context(), b.address, user, password)
	beginResponse(w)
	if err != nil {
		c.refuseLogin(w, next, err)
		return
	}
	c.sessions.LogOut(cookie.Value)
	cookie.Value = token
	http.SetCookie(w, cookie)
	c.redirect(w, returnURL(next))
}

func (c *Console) refuseLogin(w http.ResponseWriter, next string, err error) {
	switch blocked, isBlocked := errors.AsType[session.BlockedError](err); {
	case isBlocked:
		w.Header().Set("Retry-After", fmt.Sprint(blocked.RetryAfter.Seconds()))
		c.showLogin(w, http.StatusTooManyRequests, next, fmt.Sprintf("Too many logins have failed. Try again in %v.", blocked.RetryAfter))
	case errors.Is(err, session.ErrRefused):
		c.showLogin(w, http.StatusForbidden, next, "The user name or the password is wrong.")
	case errors.Is(err, session.ErrFull):
		c.showLogin(w, http.StatusServiceUnavailable, next, "All sessions are in use. Try again later, or ask the operator to raise --max-sessions.")
	case errors.Is(err, session.ErrBusy):
		c.showLogin(w, http.StatusServiceUnavailable, next, "Too many logins are in progress. Try again.")
	default:
		// The error has the brokers' addresses, which are not for everyone.
		c.cfg.Login.Log.Warn().Err(err).Msg("cannot check a login to the console")
		c.showLogin(w, http.StatusServiceUnavailable, next, "The cluster is not up, or the console cannot log in to it. The console's log has the reason.")
	}
}

// showLogin never repeats what was typed.
func (c *Console) showLogin(w http.ResponseWriter, status int, next, problem string) {
	field := func(label string, pairs ...string) g.Node {
		return el("label", el("span", label), el("input", attrs(pairs...), g.Attr("required")))
	}
	c.send(w, status, rendered(frame("Log in", nil, el("div.login",
		title("Log in", nil, nil), g.If(problem != "", el("p.notice.bad", attrs("role", "alert"), problem)),
		card(el("form.fields", attrs("method", "post", "action", loginPath), hidden("next", returnURL(next)),
			field("User name", "name", "user", "autocomplete", "username", "autocapitalize", "none", "autofocus", ""),
			field("Password", "name", "password", "type", "password", "autocomplete", "current-password"),
			el("div.line", el("button.primary", "Log in")))),
		el("p.muted", "Use your Kafka user name and password. The cluster's ACLs decide what you see.")), nil)))
}

// showToAnyone shows a failure without the menu and the cluster's name.
func (c *Console) showToAnyone(w http.ResponseWriter, f failure) {
	c.send(w, f.status, rendered(frame(f.title, nil, el("section.card.failure", el("h1", f.title), el("p", f.message)), nil)))
}

func (v *viewer) logoutForm() g.Node {
	return g.If(v.user != "", el("form.account", attrs("method", "post", "action", logoutPath),
		el("span.user", attrs("title", v.user), v.user), submit("Log out")))
}
