package role

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// sampleRequests has a valid request for each route.
var sampleRequests = map[*wire.Route]string{
	wire.BackupStep:         `{"step":"hold"}`,
	wire.DelegateUpload:     `{}`,
	wire.DescribeLogs:       `{}`,
	wire.DescribeRemote:     "",
	wire.DescribeMirrors:    "",
	wire.DescribePositions:  `{}`,
	wire.ChangePositions:    `{"changes":[{"a":"replace","g":"g","t":"t"}]}`,
	wire.ReleaseLogStarts:   `{}`,
	wire.DescribeBalancer:   `{"report":true}`,
	wire.ListSuspects:       `{}`,
	wire.AnnounceCopies:     `{}`,
	wire.ReleaseLosses:      `{"paths":["/a/lost"]}`,
	wire.BrokerProblems:     `{}`,
	wire.ControllerProblems: `{}`,
	wire.ReadMetadataLog:    `{}`,
	wire.DescribePolicies:   "",
}

// outcome is served, ignored, or the name of the error with which a request was refused.
type outcome string

const (
	served  outcome = "served"
	ignored outcome = "ignored"
	denied  outcome = "CLUSTER_AUTHORIZATION_FAILED"
	invalid outcome = "INVALID_REQUEST"
)

func outcomeOf(route *wire.Route, resp kmsg.Response) outcome {
	if code := protocol.Error(wire.FirstErrorCode(resp)); code != protocol.None {
		return outcome(code.Error())
	}
	result, err := wire.Call[wire.Empty, struct{ Error string }]{Route: route}.Read(resp)
	code, _, _ := strings.Cut(result.Error, ":")
	switch {
	case errors.Is(err, wire.ErrNoResponse):
		return ignored
	case err != nil:
		return outcome(err.Error())
	case outcome(code) == denied, outcome(code) == invalid:
		return outcome(code)
	}
	return served
}

func aclsFor(needs wire.Permission) (acls []kmsg.CreateACLsRequestCreation) {
	for _, op := range needs.Operations {
		add := func(kind kmsg.ACLResourceType, name string) {
			acls = append(acls, kmsg.CreateACLsRequestCreation{Operation: op, ResourceType: kind, ResourceName: name})
		}
		add(kmsg.ACLResourceTypeCluster, auth.ClusterName)
		if needs.AllTopicsAndGroups {
			add(kmsg.ACLResourceTypeTopic, "*")
			add(kmsg.ACLResourceTypeGroup, "*")
		}
	}
	return acls
}

func TestOwnRequestsFollowTheirTable(t *testing.T) {
	withGuardedBroker(t, func(t *testing.T, n *guardedNode) {
		for _, route := range wire.Routes {
			sample, found := sampleRequests[route]
			if !found {
				t.Fatalf("%s: add it to sampleRequests", route.Name)
			}
			n.checkRoute(route, sample)
		}
	})
}

func (g *guardedNode) checkRoute(route *wire.Route, sample string) {
	address := brokerAddress
	if route.OnController {
		address = controllerAddress
	}
	expect := func(what, principal string, req kmsg.Request, want ...outcome) {
		if got := outcomeOf(route, g.askAt(address, principal, req)); !slices.Contains(want, got) {
			g.t.Errorf("%s %s: got %s, want %s", route.Name, what, got, want)
		}
	}
	valid, acls := rawCall(route, sample), aclsFor(route.Needs)

	permitted := g.grant(acls...)
	expect("with its permission", permitted, valid, served)
	expect("without the tag, as Kafka sees it", permitted, route.Carrier.Request(), ignored)
	if got := g.audited("change", permitted); got > 1 || (got == 1) != route.Audited {
		g.t.Errorf("%s: the audit log has %d changes", route.Name, got)
	}
	if route.Needs.OrClusterAction {
		expect("with ClusterAction", g.grant(aclsFor(wire.BackupStep.Needs)...), valid, served)
	}
	for i, acl := range acls {
		lacking := g.grant(slices.Concat(acls[:i], acls[i+1:])...)
		expect(fmt.Sprintf("without %s on %s", acl.Operation, acl.ResourceType), lacking, valid, denied, ignored)
		if g.audited("change", lacking) != 0 || !route.Optional && g.audited("denial", lacking) != 1 {
			g.t.Errorf("%s: the audit log should have only a denial", route.Name)
		}
	}
	refused := denied
	if route.Optional {
		refused = ignored
	}
	expect("if only the carrier is permitted", pastCarrier, valid, refused)

	if sample != "" {
		expect("with invalid JSON", superUser, rawCall(route, "{"), invalid)
	}
	if route.MaxBytes > 0 {
		expect("beyond its size", superUser, rawCall(route, sample+strings.Repeat(" ", route.MaxBytes)), invalid)
	}
}

func TestOneCarrierTakesSeveralRequests(t *testing.T) {
	withGuardedBroker(t, func(t *testing.T, n *guardedNode) {
		routes := []*wire.Route{wire.DescribeLogs, wire.DescribeBalancer, wire.DescribeRemote, wire.DescribeMirrors}
		req := kmsg.NewPtrDescribeLogDirsRequest()
		for _, route := range routes {
			route.Tag.Set(&req.UnknownTags, []byte(sampleRequests[route]))
		}
		resp := n.askAs(superUser, req)
		for _, route := range routes {
			if got := outcomeOf(route, resp); got != served {
				t.Errorf("%s: got %s", route.Name, got)
			}
		}
	})
}
