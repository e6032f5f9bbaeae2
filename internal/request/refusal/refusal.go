// Package refusal builds the response that fails a whole request with one error.
//
// Each API has its own place for such an error: a top-level field, every item that the
// request names, or both. Handlers and access rules share the forms here, which are Kafka's.
package refusal

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Response returns the response that fails all of req. It reads no byte field of req, so it
// may be called after the request's frame is gone.
func Response(req kmsg.Request, code int16, message *string) kmsg.Response {
	resp, e := req.ResponseKind(), cause{code, message}
	SetError(resp, code, message)
	e.fillRecords(req, resp)
	e.fillGroups(req, resp)
	e.fillShares(req, resp)
	e.fillTransactions(req, resp)
	e.fillTopics(req, resp)
	e.fillSettings(req, resp)
	fillTokens(resp)
	return resp
}

// SetError sets the error of a whole response, as far as its API has fields for one.
func SetError(resp kmsg.Response, code int16, message *string) {
	fields := reflect.ValueOf(resp).Elem()
	if f := fields.FieldByName("ErrorCode"); f.IsValid() {
		f.SetInt(int64(code))
	}
	if f := fields.FieldByName("ErrorMessage"); f.IsValid() {
		f.Set(reflect.ValueOf(message))
	}
}

// cause is the error. Each fill method sets the other fields of the responses that it knows.
type cause struct {
	code    int16
	message *string
}

// each returns one response item for each request item.
func each[In, Out any](items []In, convert func(In) Out) []Out {
	out := make([]Out, len(items))
	for i, item := range items {
		out[i] = convert(item)
	}
	return out
}
