package role

import (
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/protocol"
)

// RecordText returns the function that prints the records of an internal topic as JSON, or nil for
// another topic. The function prints a null value as <DELETE>, and is not ok for an unknown record.
func RecordText(topic string) func(key, value []byte) (keyText, valueText string, ok bool) {
	switch topic {
	case protocol.OffsetsTopic:
		return group.RecordText
	case protocol.TransactionStateTopic:
		return txnstate.RecordText
	case protocol.ShareGroupStateTopic:
		return sharestate.RecordText
	}
	return nil
}
