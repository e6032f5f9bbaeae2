package txnstate

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
)

// valueText is a record's value for people to read.
type valueText struct {
	ProducerID                                                    int64
	ProducerEpoch                                                 int16
	TransactionTimeoutMs                                          int32
	TransactionStatus                                             string
	TransactionPartitions                                         []string
	TransactionLastUpdateTimestampMs, TransactionStartTimestampMs int64
	PreviousProducerID, NextProducerID                            int64
	ClientTransactionVersion                                      int16
}

// RecordText returns a record of __transaction_state as JSON. It is not ok if it cannot be decoded.
func RecordText(key, value []byte) (keyJSON, valueJSON string, ok bool) {
	var name kmsg.TxnMetadataKey
	if name.ReadFrom(key) != nil || name.Version != 0 {
		return "", "", false
	}
	keyJSON = grouprecord.KeyText(key, grouprecord.Data(struct{ TransactionalID string }{name.TransactionalID}))
	x, err := decodeValue(value)
	text := valueText{x.producer.ID, x.producer.Epoch, x.timeoutMs, x.state.String(), nil, x.updateMs, x.startMs, x.previousID, x.nextID, x.version}
	for _, p := range x.partitions {
		text.TransactionPartitions = append(text.TransactionPartitions, p.String())
	}
	return keyJSON, grouprecord.ValueText(value, grouprecord.Data(text)), err == nil || value == nil
}
