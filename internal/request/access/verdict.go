package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// rule authorizes a request, and removes from it what the client may not do.
type rule func(c *check, body kmsg.Request) verdict

// verdict is the result of a rule. The zero value lets the request pass.
type verdict struct {
	// refusal, if set, responds in place of the handler.
	refusal func() server.Answer
	// amend, if set, changes the handler's complete response.
	amend func(server.Answer) server.Answer
	// unrestricted exempts the handler from asking about single resources.
	unrestricted bool
}

// typed adapts a rule for one type of request.
func typed[R kmsg.Request](r func(*check, R) verdict) rule {
	return func(c *check, body kmsg.Request) verdict { return r(c, body.(R)) }
}

func respond(resp kmsg.Response) verdict {
	return verdict{refusal: func() server.Answer { return server.Answer{Response: resp} }}
}

func refuse(body kmsg.Request, code protocol.Error) verdict {
	return respond(failed[kmsg.Response](body, code))
}

// require refuses a request unless code is None.
func require(body kmsg.Request, code protocol.Error) verdict {
	if code != protocol.None {
		return refuse(body, code)
	}
	return verdict{}
}

// after returns a verdict that amends a response as first does, and then as v does.
func (v verdict) after(first verdict) verdict {
	if v.amend == nil {
		return first
	}
	return verdict{amend: func(a server.Answer) server.Answer { return v.amend(first.amend(a)) }}
}

// failed returns the response that fails all of a request. Clients supply the error's text.
func failed[R kmsg.Response](body kmsg.Request, code protocol.Error) R {
	return refusal.Response(body, int16(code), nil).(R)
}

// amend changes the handler's response, if it has one.
func amend[R kmsg.Response](change func(R)) verdict {
	return verdict{amend: func(a server.Answer) server.Answer {
		if resp, ok := a.Response.(R); ok {
			change(resp)
		}
		return a
	}}
}

// extract removes the items for which deny returns an error, and returns what fail makes of them.
func extract[In, Out any](items *[]In, deny func(In) protocol.Error, fail func(In, int16) Out) (denied []Out) {
	*items = slices.DeleteFunc(*items, func(item In) bool {
		code := deny(item)
		if code != protocol.None {
			denied = append(denied, fail(item, int16(code)))
		}
		return code != protocol.None
	})
	return denied
}

// perItem is the verdict on a request with a list of items, which the response has a list
// for. It removes the denied items, and adds their errors to the response.
func perItem[R kmsg.Response, In, Out any](req kmsg.Request, items *[]In, list func(R) *[]Out, deny func(In) protocol.Error) verdict {
	allowed := *items
	denied := extract(&allowed, deny, func(item In, code int16) Out {
		*items = []In{item}
		return (*list(failed[R](req, protocol.Error(code))))[0]
	})
	*items = allowed
	if len(denied) == 0 {
		return verdict{}
	}
	return amend(func(resp R) { *list(resp) = append(*list(resp), denied...) })
}

// deniedCode is the error for a resource of each type.
var deniedCode = map[kmsg.ACLResourceType]protocol.Error{
	kmsg.ACLResourceTypeTopic:           protocol.ErrTopicAuthorizationFailed,
	kmsg.ACLResourceTypeGroup:           protocol.ErrGroupAuthorizationFailed,
	kmsg.ACLResourceTypeCluster:         protocol.ErrClusterAuthorizationFailed,
	kmsg.ACLResourceTypeTransactionalId: protocol.ErrTransactionalIDAuthorizationFailed,
}

// deny returns the error for an operation, or None if it is allowed.
func (c *check) deny(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) protocol.Error {
	if c.Authorize(op, kind, name) {
		return protocol.None
	}
	return deniedCode[kind]
}

func (c *check) denyTopic(op kmsg.ACLOperation, name string) protocol.Error {
	return c.deny(op, kmsg.ACLResourceTypeTopic, name)
}

func (c *check) denyGroup(op kmsg.ACLOperation, name string) protocol.Error {
	return c.deny(op, kmsg.ACLResourceTypeGroup, name)
}

// denyTopicRef is denyTopic for a request that names topics by id in some versions. The
// handler must not see an unknown id, because the topic could appear in between.
func (c *check) denyTopicRef(op kmsg.ACLOperation, byID bool, name string, id protocol.UUID) protocol.Error {
	if byID {
		topic, ok := c.img.TopicByID(id)
		if !ok {
			return protocol.ErrUnknownTopicID
		}
		name = topic.Name
	}
	return c.denyTopic(op, name)
}
