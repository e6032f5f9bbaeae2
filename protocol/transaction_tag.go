package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

// SetTransactionTag adds an empty tagged field, which Kafka ignores. In a ListTransactions or
// DescribeTransactions request it marks a partition leader that asks about an open
// transaction, for which ClusterAction suffices. In a transaction of the response to such a
// request, it says that the last transaction was the only one of its epoch.
func SetTransactionTag(tags *kmsg.Tags) { wire.Transaction.Set(tags, nil) }

// HasTransactionTag reports whether tags hold that field.
func HasTransactionTag(tags *kmsg.Tags) (found bool) { return wire.Transaction.In(tags) }
