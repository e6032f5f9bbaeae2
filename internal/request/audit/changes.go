package audit

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// changeAPIs are Kafka's APIs whose changes each kind of listener records. wire.Routes has klamm's own requests.
var changeAPIs = map[protocol.ListenerKind][]kmsg.Key{
	protocol.BrokerListener: {
		kmsg.DeleteRecords, kmsg.AlterReplicaLogDirs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
		kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.OffsetCommit, kmsg.LeaveGroup,
		kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets, kmsg.InitProducerID, kmsg.WriteTxnMarkers,
	},
	protocol.ControllerListener: {
		kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterClientQuotas, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials,
		kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
		kmsg.UpdateFeatures, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController,
	},
}

// Watch returns the APIs with handlers that record each change. A request is recorded even if it
// fails or its client disconnects, since the change may have been made nevertheless.
func (l *Log) Watch(kind protocol.ListenerKind, apis []server.API) []server.API {
	if l == nil {
		return apis
	}
	apis = slices.Clone(apis)
	for i := range apis {
		api := &apis[i]
		if slices.Contains(changeAPIs[kind], kmsg.Key(api.Key)) {
			api.Handle = l.watch(kind, api.Handle, (*change).describe)
		}
		for _, route := range wire.Routes {
			if route.Audited && route.Carrier.Int16() == api.Key && route.OnController == (kind == protocol.ControllerListener) {
				api.Handle = l.watch(kind, api.Handle, func(c *change, req kmsg.Request) { c.describeCall(route, req) })
			}
		}
	}
	return apis
}

// watch describes a request before its handler runs, while a topic that it deletes still has a name.
func (l *Log) watch(kind protocol.ListenerKind, handle server.Handler, describe func(*change, kmsg.Request)) server.Handler {
	return func(ctx context.Context, req *server.Request) server.Answer {
		c := &change{request: req, onBroker: kind == protocol.BrokerListener, image: l.image}
		describe(c, req.Body)
		if (c.resources.count == 0 && c.onResponse == nil) || validatesOnly(req.Body) {
			return handle(ctx, req)
		}
		return handle(ctx, req).Then(func(a server.Answer) server.Answer {
			c.addOutcome(a)
			if c.resources.count > 0 {
				l.write(req, c)
			}
			return a
		})
	}
}

func validatesOnly(req kmsg.Request) bool {
	flag := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	return flag.IsValid() && flag.Bool()
}

func (l *Log) write(req *server.Request, c *change) {
	var e *zerolog.Event
	if c.mayBeRoutine || c.needsOnlyRead {
		e = l.applicationEvent(req, c)
	} else {
		e = l.event("change")
	}
	e.Str("principal", shorten(req.Conn.Principal)).Stringer("address", req.Conn.Address()).
		Str("client_id", shorten(req.ClientID)).Str("api", kmsg.NameForKey(req.Key)).
		Strs("resources", c.resources.items).Int("resource_count", c.resources.count)
	if c.details.count > 0 {
		e.Strs("details", c.details.items)
	}
	e.Strs("errors", c.errors).Send()
}

// change describes what a request is to change. It never includes a config's value or a credential.
// A request without resources is not recorded.
type change struct {
	request  *server.Request
	onBroker bool
	image    func() *metadata.Image

	resources, details list
	errors             []string
	// onResponse, if set, adds what only the response shows.
	onResponse func(kmsg.Response)
	// mayBeRoutine is set if applications or Kafka's brokers send the same request as operators do.
	mayBeRoutine bool
	// needsOnlyRead is set if every member of the group may send the request.
	needsOnlyRead bool
}

func (c *change) describe(req kmsg.Request) {
	c.describeTopics(req)
	c.describePartitions(req)
	c.describeGroups(req)
	c.describeTransactions(req)
	c.describeConfigs(req)
	c.describeCluster(req)
	c.describeCredentials(req)
}

// addOutcome adds the distinct errors anywhere in a response.
func (c *change) addOutcome(a server.Answer) {
	if a.Response == nil {
		c.addError(protocol.CodeOf(a.Close))
		return
	}
	for code := range wire.ErrorCodes(a.Response) {
		if code != 0 {
			c.addError(protocol.Error(code))
		}
	}
	if c.onResponse != nil {
		c.onResponse(a.Response)
	}
}

func (c *change) addError(err error) {
	if text := shorten(err.Error()); !slices.Contains(c.errors, text) {
		c.errors = append(c.errors, text)
	}
}

// topicName falls back to the ID if the topic is unknown.
func (c *change) topicName(id protocol.UUID) string {
	if topic, ok := c.image().TopicByID(id); ok {
		return topic.Name
	}
	return "id " + id.String()
}

// maxItems bounds the resources, and the details, that one line lists.
const maxItems = 100

// list keeps the first maxItems texts, and counts all.
type list struct {
	items []string
	count int
	bytes int // of items
}

func (l *list) add(format string, args ...any) {
	l.count++
	if l.count <= maxItems {
		item := shorten(fmt.Sprintf(format, args...))
		l.items = append(l.items, item)
		l.bytes += len(item)
	}
}

func textOr(text *string, otherwise string) string {
	if text == nil {
		return otherwise
	}
	return *text
}
