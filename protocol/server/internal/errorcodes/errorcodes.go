// Package errorcodes finds the error codes of a response that count in Kafka's metric ErrorsPerSec.
//
// Kafka counts every field named ErrorCode, at the top level and in each topic, partition or group,
// apart from the exceptions in this file. They follow errorCounts in kafka-clients 4.3.
package errorcodes

import (
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Count calls failed for each code other than NONE, and returns the number of NONE codes.
// The response must have its version set. Only the first call for an API allocates.
func Count(resp kmsg.Response, failed func(protocol.Error)) (succeeded int) {
	visit := func(code int16) {
		if code == 0 {
			succeeded++
		} else {
			failed(protocol.Error(code))
		}
	}
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				visit(r.Topics[i].Partitions[j].ErrorCode)
			}
		}
	case *kmsg.FetchResponse:
		visit(r.ErrorCode)
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				visit(r.Topics[i].Partitions[j].ErrorCode)
			}
		}
	default:
		v := reflect.Indirect(reflect.ValueOf(resp))
		layoutOf(v.Type()).walk(v, topLevelPolicy(resp), visit)
	}
	return succeeded
}

// A policy says which values of an ErrorCode field count.
type policy int

const (
	allCodes policy = iota
	// onlyErrors leaves out NONE. Kafka ignores some of these fields entirely. We count an error
	// in them, because the request has failed.
	onlyErrors
	// noCodes is for a field that the response's version lacks, which a handler may still set.
	noCodes
)

func topLevelPolicy(resp kmsg.Response) policy {
	version, present := resp.GetVersion(), true
	switch kmsg.Key(resp.Key()) {
	case kmsg.OffsetFetch:
		present = version >= 2 && version < 8
	case kmsg.FindCoordinator:
		present = version < 4
	case kmsg.AddPartitionsToTxn:
		present = version >= 4
	case kmsg.Metadata:
		present = false // Kafka counts only the topics and partitions
	case kmsg.DescribeUserSCRAMCredentials, kmsg.FetchSnapshot, kmsg.UnregisterBroker,
		kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateRaftVoter:
		return onlyErrors
	}
	if !present {
		return noCodes
	}
	return allCodes
}

func elementPolicy(element reflect.Type) policy {
	switch element {
	case reflect.TypeFor[kmsg.DeleteACLsResponseResultMatchingACL](),
		reflect.TypeFor[kmsg.AssignReplicasToDirsResponseDirectoryTopicPartition](),
		reflect.TypeFor[kmsg.DescribeShareGroupOffsetsResponseGroup]():
		return onlyErrors
	}
	return allCodes
}

// layout says where a struct has error codes.
type layout struct {
	code   int // the index of ErrorCode, or -1
	arrays []array
}

// array is a field whose elements have error codes.
type array struct {
	index   int
	element *layout
	policy  policy
}

// layouts caches the *layout of each response's reflect.Type.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	l, ok := layouts.Load(t)
	if !ok {
		l, _ = layouts.LoadOrStore(t, newLayout(t))
	}
	return l.(*layout)
}

func newLayout(t reflect.Type) *layout {
	l := &layout{code: -1}
	if t.Kind() != reflect.Struct {
		return l
	}
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			l.code = i
		case f.Type.Kind() == reflect.Slice:
			if element := newLayout(f.Type.Elem()); element.code >= 0 || len(element.arrays) > 0 {
				l.arrays = append(l.arrays, array{index: i, element: element, policy: elementPolicy(f.Type.Elem())})
			}
		}
	}
	return l
}

func (l *layout) walk(v reflect.Value, p policy, visit func(code int16)) {
	if l.code >= 0 && p != noCodes {
		if code := int16(v.Field(l.code).Int()); code != 0 || p == allCodes {
			visit(code)
		}
	}
	for _, a := range l.arrays {
		elements := v.Field(a.index)
		for i := range elements.Len() {
			a.element.walk(elements.Index(i), a.policy, visit)
		}
	}
}
