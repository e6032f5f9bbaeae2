//go:build integration

package security

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// levels are the sets of ACLs with which each case is tried.
var levels = []string{"none", "describe", "needed", "denied", "prefixed"}

// cell is one case with one level of ACLs. It has its own user and resources.
type cell struct {
	apiCase
	user, level string
}

// target names the resources of a request.
type target struct {
	name string // of the topic, the group, the transactional id and the user
	id   protocol.UUID
}

func (c cell) existing() string { return c.user + "-existing" }
func (c cell) missing() string  { return c.user + "-missing" }

func (c cell) uses(kind string) bool { return strings.Contains(c.needs+c.alsoUses, kind) }

func (c cell) acls() (acls []string) {
	needs := strings.Split(c.needs, ", ")
	for i, need := range needs {
		op, kind, _ := strings.Cut(need, " ")
		names, prefix := []string{c.existing(), c.missing()}, c.user+"-"
		switch kind {
		case "":
			continue
		case "cluster":
			names, prefix = []string{auth.ClusterName}, auth.ClusterName
		case "user":
			names, prefix = []string{"User:" + c.existing(), "User:" + c.missing()}, "User:"+prefix
		}
		add := func(permission, op string, names ...string) {
			for _, name := range names {
				acls = append(acls, strings.Join([]string{permission, c.user, op, kind, name}, " "))
			}
		}
		switch c.level {
		case "describe":
			add("allow", "describe", names...)
		case "needed":
			add("allow", op, names...)
		case "prefixed":
			add("allow", op, prefix+"~")
		case "denied":
			if add("allow", "all", names...); i == len(needs)-1 {
				add("deny", op, names...)
			}
		}
	}
	return acls
}

func TestMatrix(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, nodelog.DeniedNodeRequest, "client metrics subscriptions")
	var cells []cell
	var users []string
	for i, c := range cases() {
		for _, level := range levels {
			user := fmt.Sprintf("u%d%s", i, level)
			cells, users = append(cells, cell{c, user, level}), append(users, user)
		}
	}
	w := startACLNode(t, users, "auto.create.topics.enable=false", "delegation.token.secret.key=secret", "transaction.state.log.num.partitions=1")
	w.awaitTransactionCoordinator()
	w.awaitShareCoordinator()
	ids := w.prepare(cells)
	var lines []string
	for _, c := range cells {
		targets := []target{{c.existing(), ids[c.existing()]}}
		if c.uses("topic") || c.uses("group") {
			targets = append(targets, target{c.missing(), protocol.UUID{1, 2, 3}})
		}
		for _, to := range targets {
			for _, result := range w.try(c, to) {
				line := fmt.Sprintf("%s, %s, %s, %s", c.title(), c.level, strings.TrimPrefix(to.name, c.user+"-"), result)
				if strings.Contains(c.title(), "ShareFetch") {
					// Kafka names leader 0 instead (integration/oracle/differences.md).
					line = strings.ReplaceAll(line, " CurrentLeader={LeaderID=-1 LeaderEpoch=-1}", "")
				}
				lines = append(lines, strings.ReplaceAll(line, c.user, "~"))
			}
		}
	}
	compareWithKafka(t, "matrix", lines)
	if !*record {
		w.checkAllServedAreTried()
	}
}

// prepare creates the topics, the groups and the ACLs, and returns the ids of the topics.
func (w *aclNode) prepare(cells []cell) map[string]protocol.UUID {
	var acls []string
	creation := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000}
	for _, c := range cells {
		acls = append(acls, c.acls()...)
		if c.uses("topic") || c.uses("group") {
			creation.Topics = append(creation.Topics, requests.Topic(c.existing(), 1, 1))
		}
	}
	ids := map[string]protocol.UUID{}
	for _, t := range harness.Ask[*kmsg.CreateTopicsResponse](w.World, creation).Topics {
		ids[t.Topic] = t.TopicID
	}
	for _, c := range cells {
		if c.uses("topic") {
			w.Produce(c.existing(), "first")
		}
		if c.uses("group") {
			w.Await("a commit", func() bool {
				resp := harness.Ask[*kmsg.OffsetCommitResponse](w.World, commit(target{c.existing(), ids[c.existing()]}))
				return resp.Topics[0].Partitions[0].ErrorCode == 0
			})
		}
	}
	w.grant(acls...)
	return ids
}

// try sends a case in each version, and returns one line for each run of equal responses.
func (w *aclNode) try(c cell, to target) (lines []string) {
	var conn *client.Conn
	info, _ := protocol.API(c.request(to).Key())
	first, previous := int16(0), ""
	for version := max(info.Min, c.from); version <= cmp.Or(c.to, info.Max); version++ {
		if conn == nil {
			conn = w.connect(c.user, c.onController)
		}
		req := c.request(to)
		req.SetVersion(version)
		if f, ok := req.(*kmsg.FetchRequest); ok && version < 15 {
			f.ReplicaState.Default() // kmsg would send the tagged field, which Kafka refuses
		}
		resp, err := conn.RequestVersion(w.Within(), req)
		if err != nil {
			conn = nil
		}
		result := describe(resp, err)
		if c.onlyDenials && err == nil && !denial.MatchString(result) {
			result = "authorized"
		}
		if result != previous {
			first, previous, lines = version, result, append(lines, "")
		}
		lines[len(lines)-1] = fmt.Sprintf("v%d-%d: %s", first, version, result)
	}
	if conn != nil {
		conn.Close()
	}
	return lines
}

func (w *aclNode) checkAllServedAreTried() {
	for _, controller := range []bool{false, true} {
		versions := &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1", NodeID: -1}
		for _, served := range askOn[*kmsg.ApiVersionsResponse](w, w.connect("admin", controller), versions).ApiKeys {
			if !slices.ContainsFunc(cases(), func(c apiCase) bool {
				return c.onController == controller && c.request(target{}).Key() == served.ApiKey
			}) {
				w.T.Errorf("%s is served (on the controller: %t) but has no case", kmsg.NameForKey(served.ApiKey), controller)
			}
		}
	}
}
