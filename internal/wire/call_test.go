package wire

import (
	"errors"
	"fmt"
	"testing"
)

func TestReadTellsAMissingResponseFromAnInvalidOrFailedOne(t *testing.T) {
	type result struct {
		Done  int
		Error string
	}
	call := Call[Empty, result]{Route: ReleaseLosses, ErrorField: func(r *result) *string { return &r.Error }}
	resp := call.Carrier.Response()
	if _, err := call.Read(resp); !errors.Is(err, ErrNoResponse) {
		t.Errorf("Read without a response: %v", err)
	}
	if got, err := call.ReadIfAny(resp); got != nil || err != nil {
		t.Errorf("ReadIfAny without a response: %v, %v", got, err)
	}
	call.Tag.Set(TagsOf(resp), []byte("{"))
	if got, err := call.ReadIfAny(resp); got != nil || err == nil {
		t.Errorf("an invalid response: %v, %v", got, err)
	}
	call.Respond(resp, result{Done: 2, Error: "stopped"})
	if got, err := call.Read(resp); got.Done != 2 || fmt.Sprint(err) != "stopped" {
		t.Errorf("a partial result: %v, %v", got, err)
	}
}
