package wire

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrNoResponse means that the carrier's response lacks the tagged field.
var ErrNoResponse = errors.New("the node has ignored the request, because it runs Kafka or an earlier release, or has the feature turned off")

// Empty is a request without content. Its tagged field has no bytes.
type Empty struct{}

// A Call gives a Route the types of its request and response. It is declared beside those types.
// A client uses Ask and Read. Package calls serves it.
type Call[In, Out any] struct {
	*Route
	// ErrorField returns the response's field for an error. It is set if the carrier has no error code for a whole request.
	ErrorField func(*Out) *string
	// BinaryField, if set, returns a field of the response that travels in BinaryTag, outside the JSON.
	BinaryField func(*Out) *[]byte
	BinaryTag   Tag
	// Selects tells apart the routes that share a tag. It gets the zero value for an invalid request.
	Selects func(In) bool
}

// Ask adds the request to its carrier.
func (c Call[In, Out]) Ask(req kmsg.Request, in In) {
	if req.Key() != c.Carrier.Int16() {
		panic(fmt.Sprintf("wire: the carrier for %s is %s, not %T", c.Name, c.Carrier.Name(), req))
	}
	var text []byte
	if !c.isEmpty() {
		text = encode(in)
	}
	c.Tag.Set(TagsOf(req), text)
}

// Read returns the response, or ErrNoResponse. If the response has an error in its ErrorField,
// Read returns both. The caller checks the carrier's error code first.
func (c Call[In, Out]) Read(resp kmsg.Response) (out Out, _ error) {
	tags := TagsOf(resp)
	text, found := c.Tag.Lookup(tags)
	if !found {
		return out, ErrNoResponse
	}
	if err := json.Unmarshal(text, &out); err != nil {
		var none Out
		return none, fmt.Errorf("invalid response for %s: %w", c.Name, err)
	}
	if c.BinaryField != nil {
		*c.BinaryField(&out) = c.BinaryTag.Value(tags)
	}
	if c.ErrorField != nil && *c.ErrorField(&out) != "" {
		return out, errors.New(*c.ErrorField(&out))
	}
	return out, nil
}

// ReadIfAny is Read for a client that can do without the response. It returns nil in place of ErrNoResponse.
func (c Call[In, Out]) ReadIfAny(resp kmsg.Response) (*Out, error) {
	out, err := c.Read(resp)
	switch {
	case errors.Is(err, ErrNoResponse):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &out, nil
}

// IsIn reports whether a request carries the call, which may be invalid.
func (c Call[In, Out]) IsIn(req kmsg.Request) bool {
	found := c.Route.IsIn(req)
	if !found || c.Selects == nil {
		return found
	}
	in, _ := c.Decode(req) // the selected route reports the error
	return c.Selects(in)
}

// Decode returns the request that a carrier has.
func (c Call[In, Out]) Decode(req kmsg.Request) (in In, _ error) {
	if c.isEmpty() {
		return in, nil
	}
	text := c.Tag.Value(TagsOf(req))
	if c.MaxBytes > 0 && len(text) > c.MaxBytes {
		return in, fmt.Errorf("invalid request for %s: it has %d bytes, but at most %d are allowed", c.Name, len(text), c.MaxBytes)
	}
	if err := json.Unmarshal(text, &in); err != nil {
		var none In
		return none, fmt.Errorf("invalid request for %s: %.200s", c.Name, err) // the error can quote the input
	}
	return in, nil
}

// Respond adds the response to that of the carrier.
func (c Call[In, Out]) Respond(resp kmsg.Response, out Out) {
	c.Tag.Set(TagsOf(resp), encode(out))
	if c.BinaryField != nil {
		c.BinaryTag.Set(TagsOf(resp), *c.BinaryField(&out))
	}
}

func (Call[In, Out]) isEmpty() bool {
	_, empty := any((*In)(nil)).(*Empty)
	return empty
}

func encode(message any) []byte {
	text, _ := json.Marshal(message) // it fails only for times beyond the year 9999
	return text
}
