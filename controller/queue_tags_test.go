package controller

import (
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These requests do not count toward maxQueuedBytes.
func TestUncountedRequestsKeepNoTaggedFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		defer w.stop()
		w.join(1, 'a')
		w.log.Hold()
		defer w.log.Release()
		w.create(1, "in-flight")
		synctest.Wait()
		for name, submit := range map[string]func(kmsg.Tags){
			"BrokerHeartbeat": func(tags kmsg.Tags) { w.c.Heartbeat(&kmsg.BrokerHeartbeatRequest{UnknownTags: tags}, soon()) },
			"AllocateProducerIds": func(tags kmsg.Tags) {
				w.c.AllocateProducerIDs(&kmsg.AllocateProducerIDsRequest{UnknownTags: tags}, soon())
			},
		} {
			field := func() weak.Pointer[byte] {
				var tags kmsg.Tags
				value := make([]byte, 1<<20)
				tags.Set(99, value)
				submit(tags)
				return weak.Make(&value[0])
			}()
			runtime.GC()
			if field.Value() != nil {
				t.Errorf("a queued %s keeps its tagged field", name)
			}
		}
	})
}
