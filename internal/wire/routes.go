package wire

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Route declares one of klamm's own requests. The request and its response travel as JSON in a
// tagged field of one of Kafka's APIs, the carrier. The carrier's access rule applies first.
type Route struct {
	// Name says what the request does, as the subject of a sentence.
	Name    string
	Carrier kmsg.Key
	Tag     Tag
	// Needs is what package calls requires of the client.
	Needs Permission
	// Audited makes package audit record the request as a change.
	Audited bool

	// OnController is set if the controller listener serves the request.
	OnController bool
	// Alone is set if the request replaces that of the carrier, whose handler then does not run.
	Alone bool
	// Optional is set if a client without the permission gets only the carrier's response, and
	// no error. Such clients still need that response.
	Optional bool
	// MaxBytes, if set, limits the request's JSON.
	MaxBytes int
}

// maxQuestionBytes limits the requests that have only a few numbers and names.
const maxQuestionBytes = 4096

// maxListBytes limits the requests that list topics or positions.
const maxListBytes = 4 << 20

var (
	needsClusterAction  = onCluster(kmsg.ACLOperationClusterAction)
	needsDescribe       = onCluster(kmsg.ACLOperationDescribe)
	needsDescribeOrNode = Permission{Operations: needsDescribe.Operations, OrClusterAction: true}
)

// Routes lists all rows of the table below, as does README.md.
var Routes []*Route

func declare(r Route) *Route {
	Routes = append(Routes, &r)
	return &r
}

// The table of klamm's own requests. Give a new one a new tag of DescribeLogDirs.
var (
	BackupStep = declare(Route{
		Name: "taking a step of a backup", Carrier: kmsg.ListOffsets, Tag: Backup,
		Needs: needsClusterAction, Alone: true,
	})
	DelegateUpload = declare(Route{
		Name: "delegating an upload", Carrier: kmsg.ListOffsets, Tag: Delegation,
		Needs: needsClusterAction, Alone: true,
	})
	DescribeLogs = declare(Route{
		Name: "describing replicas, losses and damage", Carrier: kmsg.DescribeLogDirs, Tag: LogReport,
		Needs: needsDescribeOrNode, MaxBytes: maxQuestionBytes,
	})
	DescribeRemote = declare(Route{
		Name: "describing tiered storage", Carrier: kmsg.DescribeLogDirs, Tag: RemoteReport,
		Needs: needsDescribeOrNode,
	})
	DescribeMirrors = declare(Route{
		Name: "describing mirrors", Carrier: kmsg.DescribeLogDirs, Tag: Mirror,
		Needs: needsDescribeOrNode,
	})
	DescribePositions = declare(Route{
		Name: "describing the groups of mirrored topics", Carrier: kmsg.DescribeLogDirs, Tag: GroupPositions,
		Needs: needsDescribeOrNode, Alone: true, MaxBytes: maxListBytes,
	})
	ChangePositions = declare(Route{
		Name: "changing the groups of mirrored topics", Carrier: kmsg.DescribeLogDirs, Tag: PositionChanges,
		Needs: Permission{Operations: []kmsg.ACLOperation{kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs}, OrClusterAction: true},
		Alone: true, Audited: true, MaxBytes: maxListBytes,
	})
	ReleaseLogStarts = declare(Route{
		Name: "letting mirrored log starts rise", Carrier: kmsg.DescribeLogDirs, Tag: LogStarts,
		Needs: needsClusterAction, Alone: true,
	})
	DescribeBalancer = declare(Route{
		Name: "describing the balancer", Carrier: kmsg.DescribeLogDirs, Tag: Balancer,
		Needs: needsDescribeOrNode, MaxBytes: maxQuestionBytes,
	})
	ListSuspects = declare(Route{
		Name: "listing suspect replicas", Carrier: kmsg.DescribeLogDirs, Tag: Balancer,
		Needs: needsClusterAction, MaxBytes: maxQuestionBytes,
	})
	AnnounceCopies = declare(Route{
		Name: "choosing the log directories of new replicas", Carrier: kmsg.DescribeLogDirs, Tag: Copies,
		Needs: needsClusterAction, Alone: true,
	})
	ReleaseLosses = declare(Route{
		Name: "giving up records", Carrier: kmsg.AlterReplicaLogDirs, Tag: LogReport,
		Needs: onCluster(kmsg.ACLOperationAlter), Audited: true,
	})
	BrokerProblems = declare(Route{
		Name: "listing a broker's problems", Carrier: kmsg.DescribeCluster, Tag: Problems,
		Needs: needsDescribe, Optional: true, MaxBytes: maxQuestionBytes,
	})
	ControllerProblems = declare(Route{
		Name: "listing a controller's problems", Carrier: kmsg.DescribeCluster, Tag: Problems, OnController: true,
		Needs: onCluster(kmsg.ACLOperationAlter, kmsg.ACLOperationClusterAction), Optional: true, MaxBytes: maxQuestionBytes,
	})
	ReadMetadataLog = declare(Route{
		Name: "reading the metadata log", Carrier: kmsg.DescribeCluster, Tag: Page,
		Needs: Permission{
			Operations:         []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs},
			AllTopicsAndGroups: true,
		},
		MaxBytes: maxQuestionBytes,
	})
	DescribePolicies = declare(Route{
		Name: "describing the topic policies", Carrier: kmsg.ListPartitionReassignments, Tag: Policy, OnController: true,
		Needs: needsDescribe,
	})
)

// IsIn reports whether a request is the route's carrier, and has its tag.
func (r *Route) IsIn(req kmsg.Request) bool {
	return req.Key() == r.Carrier.Int16() && r.Tag.In(TagsOf(req))
}

// Denial says what a client lacks that was refused.
func (r *Route) Denial() string { return fmt.Sprintf("%s needs %s", r.Name, r.Needs) }

// A Permission lists the ACL operations that a client must all have on the cluster.
type Permission struct {
	Operations []kmsg.ACLOperation
	// AllTopicsAndGroups requires them on the topic * and the group * too.
	AllTopicsAndGroups bool
	// OrClusterAction also admits the nodes of the cluster.
	OrClusterAction bool
}

func onCluster(operations ...kmsg.ACLOperation) Permission { return Permission{Operations: operations} }

// String names the operations as Kafka's documentation does, such as ClusterAction.
func (p Permission) String() string {
	names := make([]string, len(p.Operations))
	for i, op := range p.Operations {
		for word := range strings.SplitSeq(op.String(), "_") {
			names[i] += word[:1] + strings.ToLower(word[1:])
		}
	}
	text := strings.Join(names, " and ")
	if p.OrClusterAction {
		text += " or ClusterAction"
	}
	if p.AllTopicsAndGroups {
		return text + " on the cluster, on all topics and on all groups"
	}
	return text + " on the cluster"
}
