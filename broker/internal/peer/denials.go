package peer

import (
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// denialPeriod is the least time between two warnings about one API.
const denialPeriod = time.Minute

// kafkaACLs are the ACLs that Kafka's nodes, and those of earlier releases, require for requests
// that this release permits with ClusterAction.
var kafkaACLs = map[kmsg.Key]string{
	kmsg.DescribeQuorum:  "Describe on the cluster",
	kmsg.DescribeLogDirs: "Describe on the cluster",
	kmsg.ElectLeaders:    "Alter on the cluster",
	kmsg.ListOffsets:     "Describe on the topic",
}

// Denials warns on the broker whose own request another node has denied. The zero value is ready,
// and it is safe for concurrent use.
type Denials struct {
	mu     sync.Mutex
	warned map[kmsg.Key]time.Time
}

// Check reports whether code is a denial, and then warns unless it has done so recently.
func (d *Denials) Check(log zerolog.Logger, api kmsg.Key, code protocol.Error) bool {
	if code != protocol.ErrClusterAuthorizationFailed && code != protocol.ErrTopicAuthorizationFailed {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if last, ok := d.warned[api]; ok && time.Since(last) < denialPeriod {
		return true
	}
	if d.warned == nil {
		d.warned = make(map[kmsg.Key]time.Time)
	}
	d.warned[api] = time.Now()
	log.Warn().Str("api", api.Name()).Str("acl", kafkaACLs[api]).
		Msg("another node denied this broker's request; grant the ACL to the brokers' principal, or add it to super.users")
	return true
}
