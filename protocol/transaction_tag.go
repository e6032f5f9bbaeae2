package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// transactionTag is an empty tagged field, which Kafka ignores. In a ListTransactions or
// DescribeTransactions request it marks a partition leader that asks about an open
// transaction, for which ClusterAction suffices. In a transaction of the response to such a
// request, it says that the last transaction was the only one of its epoch.
const transactionTag = 10_000

// SetTransactionTag adds klamm's tagged field of the transaction APIs.
func SetTransactionTag(tags *kmsg.Tags) { tags.Set(transactionTag, nil) }

// HasTransactionTag reports whether tags hold that field.
func HasTransactionTag(tags *kmsg.Tags) (found bool) {
	tags.Each(func(tag uint32, _ []byte) { found = found || tag == transactionTag })
	return found
}
