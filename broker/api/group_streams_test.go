package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The group stores the offsets as they are, and a tagged field refers to the request's buffer.
func TestStreamsHeartbeatDropsTheTaggedFieldsOfTaskOffsets(t *testing.T) {
	w := newDataWorld(t)
	offset := kmsg.TaskOffset{Offset: 7}
	offset.UnknownTags.Set(99, []byte("unknown"))
	req := w.Request(&kmsg.StreamsGroupHeartbeatRequest{TaskOffsets: []kmsg.TaskOffset{offset}, TaskEndOffsets: []kmsg.TaskOffset{offset}})
	NewGroups(w, nil, w.Log()).streamsHeartbeat(t.Context(), req)
	body := req.Body.(*kmsg.StreamsGroupHeartbeatRequest)
	for _, got := range []kmsg.TaskOffset{body.TaskOffsets[0], body.TaskEndOffsets[0]} {
		if got.Offset != 7 || got.UnknownTags.Len() > 0 {
			t.Errorf("got %+v, want offset 7 without tagged fields", got)
		}
	}
}
