package console

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// The permissions that several pages need. Kafka's errors do not name them.
const (
	describeCluster        = "Describe on the cluster"
	describeClusterConfigs = "DescribeConfigs on the cluster"
	readMetadataLog        = "access to the metadata log"
	readTopic              = "Read on the topic"
)

// rightsTimeout limits how long a cluster that does not respond can delay a page through checkRights.
const rightsTimeout = 3 * time.Second

// denials is the result of checkRights. It is not modified after it is published.
type denials struct {
	checked time.Time
	rights  map[string]bool // only those that the cluster has denied
}

// probe is a small request that needs one permission.
type probe func(context.Context) error

// rightsProbes returns a probe for each permission that decides about whole pages. Kafka reports the authorized
// operations on the cluster only to principals with Describe, and those do not cover the metadata log.
func rightsProbes(cluster, metadataLog *admin.Client) map[string]probe {
	if cluster == nil {
		return nil
	}
	return map[string]probe{
		describeCluster: func(ctx context.Context) error {
			_, err := cluster.ACLs(ctx, admin.ACLFilter{ResourceType: kmsg.ACLResourceTypeCluster})
			return choose(errors.Is(err, protocol.ErrSecurityDisabled), nil, err) // without an authorizer, all is allowed
		},
		describeClusterConfigs: func(ctx context.Context) error {
			_, err := cluster.Configs(ctx, admin.ConfigResource{Type: kmsg.ConfigResourceTypeBroker})
			return err
		},
		readMetadataLog: func(ctx context.Context) error {
			return metadataLog.ReadMetadataLog(ctx, func(src inspect.Source) error {
				_, err := src.Extent()
				return err
			})
		},
	}
}

// checkRights runs the probes, unless their last result is recent. Only pages call it, because brokers log each
// denial. A probe that fails for another reason changes nothing, so an outage never looks like a missing permission.
func (v *viewer) checkRights(ctx context.Context) {
	release, err := acquire(ctx, v.rightsTurn)
	if err != nil {
		return
	}
	defer release()
	last := v.denials.Load()
	if time.Since(last.checked) < v.checkInterval() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	rights := slices.Collect(maps.Keys(v.probes))
	results := make([]error, len(rights))
	var probing sync.WaitGroup
	for i, right := range rights {
		probing.Go(func() { results[i] = v.probes[right](limited) })
	}
	probing.Wait()
	if ctx.Err() != nil {
		return // the browser has left, so the next page checks again
	}
	next := &denials{checked: time.Now(), rights: map[string]bool{}}
	for i, right := range rights {
		if isDenial(results[i]) || results[i] != nil && last.rights[right] {
			next.rights[right] = true
		}
	}
	v.denials.Store(next)
}

// lacks reports whether the cluster has denied a permission. It decides only what pages offer, and never
// replaces the cluster's own check.
func (v *viewer) lacks(right string) bool { return v.denials.Load().rights[right] }

func (v *viewer) lacksAny() bool { return len(v.denials.Load().rights) > 0 }

// withoutDeniedLinks removes the links to denied pages from a rendered page, together with their text, so that no
// page can forget to. It cannot match a name or a record, because angle brackets and quotes are escaped in those.
func (v *viewer) withoutDeniedLinks(document []byte) []byte {
	if !v.lacksAny() {
		return document
	}
	const start, end = `<a href="`, "</a>"
	pages, kept := v.pages(), make([]byte, 0, len(document))
	for {
		before, target, found := bytes.Cut(document, []byte(start))
		kept = append(kept, before...)
		if !found {
			return kept
		}
		path := target[:bytes.IndexAny(target, `?"`)]
		if v.lacks(pages[string(path)].rights) {
			_, document, _ = bytes.Cut(target, []byte(end))
		} else {
			kept, document = append(kept, start...), target
		}
	}
}

// diskColumn returns a table's column of figures from the log directories, which need Describe on the cluster.
func (v *viewer) diskColumn(column string) string {
	return choose(v.lacks(describeCluster), omittedColumn, column)
}

// diskTile is a tile with a figure from the log directories.
func (v *viewer) diskTile(label, value string) g.Node {
	return g.If(!v.lacks(describeCluster), tile(label, value))
}

func (v *viewer) principal() string {
	return choose(v.user == "", "the console's principal", "the user "+v.user)
}

// isDenial reports whether an error is the cluster's denial, and has not been explained yet.
func isDenial(err error) bool {
	_, isExplained := errors.AsType[failure](err)
	return err != nil && !isExplained && failureOf(err).status == http.StatusForbidden
}

// needs adds the missing permission to a denial, and returns other errors as they are.
func (v *viewer) needs(rights string, err error) error {
	if !isDenial(err) || rights == "" {
		return err
	}
	f := failureOf(err)
	f.message = "For this, " + v.principal() + " needs " + rights + ".\n" + f.message
	return f
}

// reason says why a part of a page is missing.
func (v *viewer) reason(rights string, err error) string {
	return choose(isDenial(err), v.principal()+" needs "+rights+".", err.Error())
}

// onlyPermitted ends a page from which the console or the cluster may have left things out.
func (v *viewer) onlyPermitted(p page) g.Node {
	if v.lacksAny() {
		return el("small", "The console shows only the topics, groups and pages for which ", v.principal(), " has ",
			link(manualURL("reference/console.md#permissions"), "permission"), ".")
	}
	return g.If(v.user != "" && p.isFiltered, el("small", "Figures cover only the topics and groups on which you have Describe. Others may not be listed."))
}
