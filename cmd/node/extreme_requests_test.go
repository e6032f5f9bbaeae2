package node

import (
	"bytes"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// TestEveryFieldOfEveryRequestAtItsExtremes gives one field of a plausible request an extreme value at a time, in the
// oldest and the newest version of each API. The node must respond in a way that parses, or close the connection. It
// must log no error, still list all that it has stored, and start again with it.
func TestEveryFieldOfEveryRequestAtItsExtremes(t *testing.T) {
	w := startWatchedWorld(t, func(_ *world, line string) {
		if strings.Contains(line, "cannot be encoded") {
			t.Errorf("%.400s", line)
		}
	}, append([]string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}, withAllCoordinators...)...)
	w.enableAllGroups(t)
	s := &sweep{world: w, t: t}
	s.awaitCoordinators()
	s.checkValidRequests()
	for _, info := range protocol.APIs() {
		for _, kind := range []protocol.ListenerKind{protocol.BrokerListener, protocol.ControllerListener} {
			for _, version := range slices.Compact([]int16{info.Min, info.Max}) {
				if info.On.Has(kind) {
					s.tryAPI(kind, info.Key, version)
				}
			}
		}
	}
	s.listEverything()
	w.restart(t)
	s.awaitCoordinators()
	s.listEverything()
	t.Logf("sent %d requests", s.sent)
}

type sweep struct {
	*world
	t    *testing.T
	sent int
}

// checkValidRequests makes sure that an extreme value is the only reason for which one of these requests can fail.
func (s *sweep) checkValidRequests() {
	id := s.topic(s.t, "t")
	app := &application{world: s.world, patience: time.Minute}
	for key, valid := range validRequests {
		req := valid("valid-" + key.Name())
		for _, field := range fieldsOf(req) {
			if field.Type() == reflect.TypeFor[[16]byte]() {
				field.Set(reflect.ValueOf([16]byte(id)))
			}
		}
		if _, err := app.call(req); err != nil {
			s.t.Error(err)
		}
	}
}

func (s *sweep) tryAPI(kind protocol.ListenerKind, key, version int16) {
	for _, plausible := range plausibleRequests(key) {
		for _, clientID := range []string{longest[:math.MaxInt16-len("-")-36], longest} { // a member ID adds a UUID
			s.send(kind, "the client ID", clientID, s.build(plausible, version))
		}
		for field := 0; ; field++ {
			path, values := extremesOf(s.build(plausible, version), field)
			if path == "" {
				break
			}
			for _, value := range values {
				req := s.build(plausible, version)
				unchanged := string(req.AppendTo(nil))
				fieldOf(req, field).Set(value)
				if string(req.AppendTo(nil)) != unchanged { // otherwise the version lacks the field
					s.send(kind, fmt.Sprintf("%s=%.30q", path, fmt.Sprint(value)), "test", req)
				}
			}
		}
	}
}

// build returns a request with a group or an ID that no earlier request has used, so that none waits for another.
func (s *sweep) build(plausible plausibleRequest, version int16) kmsg.Request {
	req := plausible(fmt.Sprint("n", s.sent))
	req.SetVersion(version)
	return req
}

func (s *sweep) send(kind protocol.ListenerKind, change, clientID string, req kmsg.Request) {
	s.sent++
	topic, exists := s.node.Metadata.Replayer.Image().Topic("t")
	var id protocol.UUID
	if exists {
		id = topic.ID
	} else {
		id = s.topic(s.t, "t")
	}
	s.try(s.t, kind, clientID, req.Key(), req.GetVersion(), bytes.ReplaceAll(req.AppendTo(nil), aTopicID[:], id[:]))
	for _, line := range s.takeErrors() {
		s.t.Errorf("%s v%d to the %v with %s: %.400s", kmsg.NameForKey(req.Key()), req.GetVersion(), kind, change, line)
	}
}

// ask sends a request to the broker in the newest version.
func (s *sweep) ask(req kmsg.Request) kmsg.Response {
	info, _ := protocol.API(req.Key())
	req.SetVersion(info.Max)
	return s.request(s.t, protocol.BrokerListener, req)
}

func (s *sweep) awaitCoordinators() {
	id := s.topic(s.t, "t")
	for kind, key := range []string{"g", "x", "g:" + id.String() + ":0"} {
		find := &kmsg.FindCoordinatorRequest{CoordinatorType: int8(kind), CoordinatorKeys: []string{key}}
		await(s.t, "a coordinator of "+key, func() bool {
			return s.ask(find).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
		})
	}
	await(s.t, "the groups and transactions", func() bool {
		return s.ask(new(kmsg.ListGroupsRequest)).(*kmsg.ListGroupsResponse).ErrorCode == 0 &&
			s.ask(kmsg.NewPtrListTransactionsRequest()).(*kmsg.ListTransactionsResponse).ErrorCode == 0
	})
}

// listEverything fails if a stored value makes a response unreadable for all clients.
func (s *sweep) listEverything() {
	for _, g := range s.ask(new(kmsg.ListGroupsRequest)).(*kmsg.ListGroupsResponse).Groups {
		names := []string{g.Group}
		s.ask(&kmsg.DescribeGroupsRequest{Groups: names})
		s.ask(&kmsg.ConsumerGroupDescribeRequest{Groups: names})
		s.ask(&kmsg.ShareGroupDescribeRequest{GroupIDs: names})
		s.ask(&kmsg.StreamsGroupDescribeRequest{Groups: names})
		s.ask(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.Group, MemberEpoch: -1}}})
	}
	for _, req := range []kmsg.Request{
		new(kmsg.MetadataRequest), new(kmsg.DescribeClusterRequest), new(kmsg.DescribeLogDirsRequest),
		new(kmsg.DescribeClientQuotasRequest), new(kmsg.DescribeUserSCRAMCredentialsRequest), new(kmsg.ListConfigResourcesRequest),
		&kmsg.DescribeACLsRequest{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		},
	} {
		s.ask(req)
	}
	for _, line := range s.takeErrors() {
		s.t.Errorf("%.400s", line)
	}
}

var longest = strings.Repeat("x", math.MaxInt16)

// manyItems is enough for a message that names each item to be too long.
const manyItems = 2000

// fieldsOf yields the paths and values of a request's lists, strings and numbers. Of a list, it enters the first item.
func fieldsOf(req kmsg.Request) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) { walk(reflect.ValueOf(req), "", yield) }
}

func walk(v reflect.Value, path string, yield func(string, reflect.Value) bool) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil() || walk(v.Elem(), path, yield)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && path+field.Name != "Version" && !walk(value, path+"."+field.Name, yield) {
				return false
			}
		}
		return true
	case reflect.Slice:
		hasItem := v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8
		return yield(path, v) && (!hasItem || walk(v.Index(0), path+"[0]", yield))
	default:
		return yield(path, v)
	}
}

func fieldAt(req kmsg.Request, index int) (path string, field reflect.Value) {
	for path, field := range fieldsOf(req) {
		if index--; index < 0 {
			return path, field
		}
	}
	return "", reflect.Value{}
}

func fieldOf(req kmsg.Request, index int) reflect.Value {
	_, field := fieldAt(req, index)
	return field
}

// extremesOf returns the path and the extreme values of a request's field. The path is empty behind the last field.
func extremesOf(req kmsg.Request, index int) (path string, values []reflect.Value) {
	path, field := fieldAt(req, index)
	add := func(extremes ...reflect.Value) {
		for _, v := range extremes {
			values = append(values, v.Convert(field.Type()))
		}
	}
	switch of := reflect.ValueOf; {
	case path == "":
	case field.Kind() == reflect.String:
		// Quoting makes the last string four times as long.
		add(of(""), of(longest), of(strings.Repeat("\xff", math.MaxInt16)))
	case field.CanInt():
		largest := int64(math.MaxInt64) >> (64 - field.Type().Bits())
		add(of(largest), of(-largest-1))
	case field.CanUint():
		add(of(uint64(0)), of(uint64(math.MaxUint64)))
	case field.CanFloat():
		add(of(math.MaxFloat64), of(math.SmallestNonzeroFloat64), of(math.Inf(-1)), of(math.NaN()))
	case field.Kind() == reflect.Slice && field.Len() > 0:
		many := reflect.MakeSlice(field.Type(), manyItems, manyItems)
		for i := range manyItems {
			many.Index(i).Set(field.Index(0))
		}
		add(reflect.Zero(field.Type()), many)
	}
	return path, values
}
