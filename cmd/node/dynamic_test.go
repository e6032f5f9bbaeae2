package node

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// The logs load with the configs of one image, and the first delta afterwards holds no trace of
// a config that was deleted in between.
func TestConfigDeletedWhileTheLogsLoadIsNotKept(t *testing.T) {
	var changes atomic.Int32
	cordon := func(w *world, op kmsg.IncrementalAlterConfigOp) {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "cordoned.log.dirs", Op: op, Value: new("*")}},
		}}
		req.Version = 1
		result := w.request(t, protocol.ControllerListener, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
		if result.ErrorCode != 0 {
			t.Errorf("%v: %v %s", op, protocol.Error(result.ErrorCode), *result.ErrorMessage)
		}
		changes.Add(1)
	}
	w := startWatchedWorld(t, func(w *world, line string) {
		switch {
		case strings.Contains(line, `"message":"registered"`):
			cordon(w, kmsg.IncrementalAlterConfigOpSet)
		case strings.Contains(line, `"state_name":"RECOVERY"`):
			cordon(w, kmsg.IncrementalAlterConfigOpDelete)
		}
	})
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = 5
	dir := w.request(t, protocol.BrokerListener, req).(*kmsg.DescribeLogDirsResponse).Dirs[0]
	if dir.IsCordoned || changes.Load() != 2 {
		t.Errorf("after %d of 2 changes, the directory is cordoned: %v", changes.Load(), dir.IsCordoned)
	}
}
