package wire

import (
	"errors"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLongErrorMessageKeepsItsBeginningAndItsEnd(t *testing.T) {
	longest := strings.Repeat("n", math.MaxInt16)
	message := "The topic " + strings.Repeat("€", math.MaxInt16) + " is unknown."
	for _, version := range []int16{1, 4} {
		resp := &kmsg.DescribeConfigsResponse{Version: version, Resources: []kmsg.DescribeConfigsResponseResource{
			{ResourceName: longest, ErrorMessage: &message}, {ErrorMessage: &longest}, {},
		}}
		encoded, err := AppendResponse(nil, resp)
		if err != nil {
			t.Fatal(err)
		}
		got := kmsg.DescribeConfigsResponse{Version: version}
		if err := got.ReadFrom(encoded); err != nil {
			t.Fatal(err)
		}
		short := *got.Resources[0].ErrorMessage
		if !strings.HasPrefix(short, "The topic €") || !strings.HasSuffix(short, "€ is unknown.") || !utf8.ValidString(short) {
			t.Errorf("version %d has the message %q", version, short)
		}
		if got.Resources[0].ResourceName != longest || *got.Resources[1].ErrorMessage != longest || len(message) <= math.MaxInt16 {
			t.Errorf("version %d has changed a string that fits, or the shared message", version)
		}
	}
}

func TestLongStatusOfAStreamsGroupIsShortened(t *testing.T) {
	resp := &kmsg.StreamsGroupHeartbeatResponse{
		Status: []kmsg.StreamsGroupHeartbeatResponseStatus{{StatusDetail: strings.Repeat("topic, ", 10_000)}},
	}
	if _, err := AppendResponse(nil, resp); err != nil {
		t.Error(err)
	}
}

func TestLongNameIsAnErrorAndIsNotShortened(t *testing.T) {
	resp := &kmsg.DescribeConfigsResponse{
		Resources: []kmsg.DescribeConfigsResponseResource{{ResourceName: strings.Repeat("n", math.MaxInt16+1)}},
	}
	if encoded, err := AppendResponse([]byte{1}, resp); !errors.Is(err, ErrUnencodable) {
		t.Errorf("got %d bytes and the error %v", len(encoded), err)
	}
}

func TestMessageWithoutFieldsIsNoError(t *testing.T) {
	if encoded, err := Append(nil, &kmsg.ApiVersionsRequest{}); err != nil || len(encoded) != 0 {
		t.Errorf("got % x and the error %v", encoded, err)
	}
}
