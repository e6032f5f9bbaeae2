package grouprecord

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Type is the type of a key, which determines the type of its value.
type Type int16

// The types of keys. Those below 3 belong to offsets and classic groups.
const (
	ConsumerGroupKey       Type = 3
	ConsumerTopicsKey      Type = 4 // written until Kafka 4.0
	ConsumerMemberKey      Type = 5
	ConsumerTargetEpochKey Type = 6
	ConsumerTargetKey      Type = 7
	ConsumerCurrentKey     Type = 8
	ShareMemberKey         Type = 10
	ShareGroupKey          Type = 11
	ShareTargetEpochKey    Type = 12
	ShareTargetKey         Type = 13
	ShareCurrentKey        Type = 14
	ShareStateKey          Type = 15
	RegexKey               Type = 16
	StreamsGroupKey        Type = 17
	StreamsMemberKey       Type = 19
	StreamsTargetEpochKey  Type = 20
	StreamsTargetKey       Type = 21
	StreamsCurrentKey      Type = 22
	TopologyKey            Type = 23
)

// schemas has, for each type, Kafka's name of the key's second string if it has one, and the
// type of the value.
var schemas = map[Type]struct {
	name  string
	value reflect.Type
}{
	ConsumerGroupKey:       {"", reflect.TypeFor[ConsumerGroup]()},
	ConsumerTopicsKey:      {"", reflect.TypeFor[consumerTopics]()},
	ConsumerMemberKey:      {"memberId", reflect.TypeFor[ConsumerMember]()},
	ConsumerTargetEpochKey: {"", reflect.TypeFor[TargetEpoch]()},
	ConsumerTargetKey:      {"memberId", reflect.TypeFor[Target]()},
	ConsumerCurrentKey:     {"memberId", reflect.TypeFor[ConsumerCurrent]()},
	ShareMemberKey:         {"memberId", reflect.TypeFor[ShareMember]()},
	ShareGroupKey:          {"", reflect.TypeFor[ShareGroup]()},
	ShareTargetEpochKey:    {"", reflect.TypeFor[TargetEpoch]()},
	ShareTargetKey:         {"memberId", reflect.TypeFor[Target]()},
	ShareCurrentKey:        {"memberId", reflect.TypeFor[ShareCurrent]()},
	ShareStateKey:          {"", reflect.TypeFor[ShareState]()},
	RegexKey:               {"regularExpression", reflect.TypeFor[Regex]()},
	StreamsGroupKey:        {"", reflect.TypeFor[StreamsGroup]()},
	StreamsMemberKey:       {"memberId", reflect.TypeFor[StreamsMember]()},
	StreamsTargetEpochKey:  {"", reflect.TypeFor[TargetEpoch]()},
	StreamsTargetKey:       {"memberId", reflect.TypeFor[StreamsTarget]()},
	StreamsCurrentKey:      {"memberId", reflect.TypeFor[StreamsCurrent]()},
	TopologyKey:            {"", reflect.TypeFor[Topology]()},
}

// Key is the key of a record.
type Key struct {
	Type  Type
	Group string
	// Name is the member ID or the pattern, for the types that have one.
	Name string
}

// Encode returns the key's bytes. Its strings must not exceed 32,767 bytes.
func (k Key) Encode() []byte {
	p := kbin.AppendString(kbin.AppendInt16(nil, int16(k.Type)), k.Group)
	if schemas[k.Type].name != "" {
		p = kbin.AppendString(p, k.Name)
	}
	return p
}

// ErrUnknownType marks a key of a type that is not in this package.
var ErrUnknownType = errors.New("unknown key type")

// DecodeKey parses a key.
func DecodeKey(p []byte) (Key, error) {
	r := kbin.Reader{Src: p}
	k := Key{Type: Type(r.Int16())}
	schema, ok := schemas[k.Type]
	if !ok {
		return k, fmt.Errorf("%w %d", ErrUnknownType, k.Type)
	}
	k.Group = r.String()
	if schema.name != "" {
		k.Name = r.String()
	}
	if !r.Ok() {
		return k, fmt.Errorf("key of type %d is truncated", k.Type)
	}
	return k, nil
}
