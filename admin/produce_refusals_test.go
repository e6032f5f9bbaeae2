package admin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestEveryRefusalOfRecordsKeepsTheBrokersMessage(t *testing.T) {
	var refused refusals
	codes := []*kerr.Error{kerr.PolicyViolation, kerr.InvalidRecord, kerr.KafkaStorageError, kerr.OutOfOrderSequenceNumber}
	resp := kmsg.ProduceResponse{Version: 8, Topics: make([]kmsg.ProduceResponseTopic, 1)}
	for _, code := range codes {
		p := kmsg.ProduceResponseTopicPartition{ErrorCode: code.Code, ErrorMessage: new("the reason for " + code.Message)}
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, p)
	}
	conn := refusalConn{refusals: &refused, versions: map[int32]int16{0: resp.Version}}
	conn.inspect(resp.AppendTo(make([]byte, 4)))
	for _, code := range codes {
		err := refused.withMessage(code)
		if !errors.Is(err, protocol.Error(code.Code)) || !strings.Contains(err.Error(), "the reason for "+code.Message) {
			t.Errorf("%s: got %v", code.Message, err)
		}
	}
	if err := refused.withMessage(kerr.MessageTooLarge); err != nil {
		t.Errorf("an error that no broker has sent became %v", err)
	}
}

// cannedResponse is a broker that gives one response to every request.
type cannedResponse struct{ kmsg.Response }

func (c cannedResponse) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return c.Response, nil
}

func TestRefusalsOfShareOffsetsKeepTheBrokersMessage(t *testing.T) {
	code, message := kerr.PolicyViolation.Code, new("the reason")
	described := &kmsg.DescribeShareGroupOffsetsResponse{
		Groups: []kmsg.DescribeShareGroupOffsetsResponseGroup{{ErrorCode: code, ErrorMessage: message}},
	}
	altered := &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: code, ErrorMessage: message}
	deleted := &kmsg.DeleteShareGroupOffsetsResponse{
		Topics: []kmsg.DeleteShareGroupOffsetsResponseTopic{{ErrorCode: code, ErrorMessage: message}},
	}
	for name, err := range map[string]error{
		"describe": fetchShareOffsets(t.Context(), cannedResponse{described}, &groupState{Group: new(Group)}),
		"alter":    alterShareOffsets(t.Context(), cannedResponse{altered}, "g", nil),
		"delete":   deleteShareOffsets(t.Context(), cannedResponse{deleted}, "g", nil),
	} {
		if !errors.Is(err, protocol.ErrPolicyViolation) || !strings.Contains(err.Error(), *message) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
