package console

import (
	"bytes"
	"context"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"
)

// topicRightsTimeout limits a page's wait for the permissions on its topics. It leaves the client time to give up
// on a frozen broker and to ask another. After it, the page keeps its links to those topics.
const topicRightsTimeout = 3 * time.Second

// nameMark is the attribute of a link whose text remains if the link is removed.
const nameMark = "data-name"

// nameLink is a link whose text is the name of a topic, a group or the like.
func nameLink(href, name string) g.Node { return link(href, g.Attr(nameMark), named(name)) }

// renderedLink matches a link, button or tab that leads to a page of the console. Its groups are the path, the query,
// the later attributes and the content. It cannot match a name or a record, because angle brackets and quotes are
// escaped in those.
var renderedLink = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)<a [^>]*?href="(/[^"?]*)\??([^"]*)"([^>]*)>(.*?)</a>`)
})

// topicOperations has the operation that a path needs on the topic in its parameter name.
var topicOperations = map[string]kmsg.ACLOperation{
	"/topic":    kmsg.ACLOperationDescribe,
	"/records":  kmsg.ACLOperationRead,
	"/search":   kmsg.ACLOperationRead,
	"/record":   kmsg.ACLOperationRead,
	"/download": kmsg.ACLOperationRead,
	"/send":     kmsg.ACLOperationWrite,
}

// withoutDeniedLinks removes the links to denied pages from a rendered page, so that no page can forget to. The
// text of a nameLink remains, and any other link is removed together with its text.
func (v *viewer) withoutDeniedLinks(r *http.Request, document []byte) []byte {
	links := renderedLink().FindAllSubmatch(document, -1)
	pages, actions, isReadOnly := v.pages(), v.actions(), v.mayChange(r) != nil
	deniesOnTopic := v.topicDenials(r, links)
	kept := make([]byte, 0, len(document))
	for _, link := range links {
		whole, path, attributes, content := link[0], link[1], string(link[3]), link[4]
		before, after, _ := bytes.Cut(document, whole)
		kept, document = append(kept, before...), after
		_, isAction := actions[string(path)]
		isDenied := v.lacks(pages[string(path)].rights) || (isAction && isReadOnly) || deniesOnTopic(topicOf(link))
		if !isDenied {
			kept = append(kept, whole...)
		} else if strings.Contains(attributes, nameMark) {
			kept = append(kept, content...)
		}
	}
	return append(kept, document...)
}

// topicOf returns the topic that a match of renderedLink leads to, and the operation that the target needs on it.
// The topic is empty for other links.
func topicOf(link [][]byte) (string, kmsg.ACLOperation) {
	operation, isTopicPage := topicOperations[string(link[1])]
	if !isTopicPage {
		return "", operation
	}
	values, _ := url.ParseQuery(html.UnescapeString(string(link[2]))) // the console has encoded it
	return values.Get("name"), operation
}

// topicDenials looks up the permissions on the topics that links lead to, with one request. Most pages need none,
// because brokers list only the topics on which the principal has Describe, and because the pages of a topic
// have already consulted their own topic's permissions.
func (v *viewer) topicDenials(r *http.Request, links [][][]byte) func(string, kmsg.ACLOperation) bool {
	topics := make(map[string]bool)
	for _, link := range links {
		if topic, operation := topicOf(link); topic != "" && operation != kmsg.ACLOperationDescribe {
			topics[topic] = true
		}
	}
	if _, isTopicPage := topicOperations[r.URL.Path]; isTopicPage {
		delete(topics, r.URL.Query().Get("name"))
	}
	ctx, cancel := context.WithTimeout(r.Context(), topicRightsTimeout)
	defer cancel()
	denies, _ := v.cluster.TopicDenials(ctx, slices.Collect(maps.Keys(topics))...) // only a denial removes a link
	return denies
}
