package console

import (
	"bytes"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"strings"
)

// The pages are written for the root of a site. This file moves them under Config.PathPrefix.

// ParsePathPrefix returns a value for Config.PathPrefix.
func ParsePathPrefix(text string) (string, error) {
	prefix := strings.TrimSuffix("/"+strings.Trim(text, "/"), "/")
	if !regexp.MustCompile(`^(/\w[\w.~-]*)*$`).MatchString(prefix) {
		return "", fmt.Errorf("%q is not a path of letters, digits, dots, underscores and hyphens, such as /kafka", text)
	}
	return prefix, nil
}

// withoutPrefix also takes the requests of a proxy that has removed the prefix itself.
func (c *Console) withoutPrefix(next http.Handler) http.Handler {
	prefix := c.cfg.PathPrefix
	stripping := http.StripPrefix(prefix, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == prefix:
			c.redirect(w, "/")
		case prefix != "" && r.URL.Path != "/" && path.Clean(r.URL.Path) != strings.TrimSuffix(r.URL.Path, "/"):
			// The redirect of http.ServeMux would leave the prefix.
			c.redirect(w, returnURL(strings.TrimPrefix(path.Clean(r.URL.Path), prefix)+"?"+r.URL.RawQuery))
		case strings.HasPrefix(r.URL.Path, prefix+"/"):
			stripping.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func (c *Console) redirect(w http.ResponseWriter, url string) {
	w.Header().Set("Location", c.cfg.PathPrefix+url)
	w.WriteHeader(http.StatusSeeOther)
}

// withPrefix changes the links of a rendered page, so that no page can forget the prefix. It cannot change a
// name or a record, because quotes are escaped in all text and in the values of attributes.
func (c *Console) withPrefix(page []byte) []byte {
	if c.cfg.PathPrefix == "" {
		return page
	}
	for _, attribute := range []string{` href="`, ` src="`, ` action="`} {
		page = bytes.ReplaceAll(page, []byte(attribute+"/"), []byte(attribute+c.cfg.PathPrefix+"/"))
	}
	return page
}
