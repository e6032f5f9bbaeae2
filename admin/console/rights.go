package console

import (
	"context"
	"errors"
	"net/http"
	"sync"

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

// rightChecks returns a check for each permission that decides about whole pages. Kafka reports the authorized
// operations on the cluster only to principals with Describe, and those do not cover the metadata log.
func rightChecks(cluster, metadataLog *admin.Client) map[string]*rightCheck {
	if cluster == nil {
		return nil
	}
	return map[string]*rightCheck{
		describeCluster: newRightCheck(func(ctx context.Context) error {
			_, err := cluster.ACLs(ctx, admin.ACLFilter{ResourceType: kmsg.ACLResourceTypeCluster})
			return choose(errors.Is(err, protocol.ErrSecurityDisabled), nil, err) // without an authorizer, all is allowed
		}),
		describeClusterConfigs: newRightCheck(func(ctx context.Context) error {
			_, err := cluster.Configs(ctx, admin.ConfigResource{Type: kmsg.ConfigResourceTypeBroker})
			return err
		}),
		readMetadataLog: newRightCheck(func(ctx context.Context) error {
			return metadataLog.ReadMetadataLog(ctx, func(src inspect.Source) error {
				_, err := src.Extent()
				return err
			})
		}),
	}
}

// checkRights requests the probes that are due, and waits briefly for them. Only pages call it, because brokers
// log each denial.
func (v *viewer) checkRights(ctx context.Context) {
	var waits []func(context.Context)
	for _, check := range v.rights {
		waits = append(waits, check.maybeRequest())
	}
	for _, await := range waits {
		await(ctx)
	}
}

// runProbes sends the probes that pages request, until ctx ends.
func (v *viewer) runProbes(ctx context.Context) {
	var probing sync.WaitGroup
	for _, check := range v.rights {
		probing.Go(func() { check.run(ctx, v.checkInterval()) })
	}
	probing.Wait()
}

// lacks reports whether the cluster has denied a permission. It decides only what pages offer, and never
// replaces the cluster's own check.
func (v *viewer) lacks(right string) bool {
	check := v.rights[right]
	return check != nil && check.denied()
}

func (v *viewer) lacksAny() bool {
	for _, check := range v.rights {
		if check.denied() {
			return true
		}
	}
	return false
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
			link(manualURL("reference/console.md#permissions"), "permission"), ".",
			g.If(p.section == "Overview" && v.lacks(describeCluster), g.Text(" The quorum and the disks are not checked.")))
	}
	return g.If(v.user != "" && p.isFiltered, el("small", "Figures cover only the topics and groups on which you have Describe. Others may not be listed."))
}
