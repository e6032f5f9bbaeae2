package sharestate

import (
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/protocol"
)

// RecordText returns a record of __share_group_state as JSON. It is not ok if it cannot be decoded.
func RecordText(key, value []byte) (keyJSON, valueJSON string, ok bool) {
	kind, name, ok := decodeKey(key)
	if !ok {
		return "", "", false
	}
	keyJSON = grouprecord.KeyText(key, grouprecord.Data(struct {
		GroupID   string
		TopicID   protocol.UUID
		Partition int32
	}{name.Group, name.TopicID, name.Index}))
	if kind == updateType {
		valueJSON, ok = valueText[updateValue](value)
	} else {
		valueJSON, ok = valueText[snapshotValue](value)
	}
	return keyJSON, valueJSON, ok
}

func valueText[T snapshotValue | updateValue](value []byte) (_ string, ok bool) {
	v, err := grouprecord.Decode[T](value)
	return grouprecord.ValueText(value, grouprecord.Data(v)), err == nil || value == nil
}
