package node

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const keyDeleteTopics = 20

// aTopicID is a placeholder in requests for the ID of the topic "t".
var aTopicID = protocol.UUID{0xf0, 0x0d, 0xf0, 0x0d, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}

// FuzzRequests sends request bodies of every API and version to both listeners of a whole node. The
// node must keep running and log no error, and its responses must decode.
func FuzzRequests(f *testing.F) {
	for _, kind := range []protocol.ListenerKind{protocol.BrokerListener, protocol.ControllerListener} {
		for _, info := range protocol.APIs() {
			if !info.On.Has(kind) {
				continue
			}
			for version := info.Min; version <= info.Max; version++ {
				for _, req := range samples(info.Key, version) {
					f.Add(kind == protocol.ControllerListener, info.Key, version, req.AppendTo(nil))
				}
			}
		}
	}
	w := startWorld(f)
	w.request(f, protocol.BrokerListener, findCoordinator("g"))
	id := w.topic(f, "t")
	count := 0
	f.Fuzz(func(t *testing.T, controller bool, key, version int16, body []byte) {
		kind := protocol.BrokerListener
		if controller {
			kind = protocol.ControllerListener
		}
		body = bytes.ReplaceAll(body, aTopicID[:], id[:])
		if isCostly(key, version, body) {
			t.Skip("the request is valid but expensive, and would stall the fuzzer")
		}
		if count++; count%500 == 0 {
			w.sweep(t)
			id = w.topic(t, "t")
		}
		w.try(t, kind, "test", key, version, body)
		if key == keyDeleteTopics {
			id = w.topic(t, "t")
		}
		for _, line := range w.takeErrors() {
			t.Errorf("key %d version %d: %s", key, version, line)
		}
	})
}

// try sends a request and checks the response. A Produce may have none, so an ApiVersions request
// follows it, whose response shows that the first has been handled.
func (w *world) try(t *testing.T, kind protocol.ListenerKind, clientID string, key, version int16, request []byte) {
	nc, err := net.Dial("tcp", w.address(kind))
	if err != nil {
		t.Fatalf("the node is gone: %v", err)
	}
	defer nc.Close()
	frames := frameFrom(clientID, key, version, 1, request)
	if key == protocol.KeyProduce {
		frames = append(frames, frame(protocol.KeyAPIVersions, 0, 2, nil)...)
	}
	_, err = nc.Write(frames)
	check(t, err)
	// A request may wait for its timeout or for another client. Half-closing the connection ends
	// it.
	check(t, nc.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	response, err := readFrame(nc)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		check(t, nc.(*net.TCPConn).CloseWrite())
		check(t, nc.SetReadDeadline(time.Now().Add(time.Minute)))
		if _, err := io.Copy(io.Discard, nc); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("key %d version %d: the connection does not end", key, version)
		}
		return
	}
	if err != nil || bytes.HasPrefix(response, []byte{0, 0, 0, 2}) {
		return // the node closed the connection, or the request has no response
	}
	resp := kmsg.ResponseForKey(key)
	resp.SetVersion(version)
	rest, err := body(key, version, response)
	if err == nil {
		err = resp.ReadFrom(rest)
	}
	if info, _ := protocol.API(key); err != nil && version >= info.Min && version <= info.Max {
		t.Fatalf("key %d version %d: response %.200x: %v", key, version, response, err)
	}
}

// isCostly reports whether a request legitimately causes much work.
func isCostly(key, version int16, body []byte) bool {
	info, ok := protocol.API(key)
	if !ok || version < info.Min || version > info.Max {
		return false
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.ReadFrom(body) != nil {
		return false
	}
	const most = 10
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		partitions := 0
		for _, t := range r.Topics {
			partitions += max(1, int(t.NumPartitions), len(t.ReplicaAssignment))
		}
		return partitions > most
	case *kmsg.CreatePartitionsRequest:
		for _, t := range r.Topics {
			if t.Count > most {
				return true
			}
		}
	case *kmsg.MetadataRequest:
		return len(r.Topics) > most && r.AllowAutoTopicCreation
	case *kmsg.BrokerRegistrationRequest, *kmsg.BrokerHeartbeatRequest, *kmsg.UnregisterBrokerRequest, *kmsg.UpdateFeaturesRequest:
		// These would fence or stop the only broker.
		return true
	case *kmsg.EnvelopeRequest:
		return true // FuzzEnvelope in controller/api covers it
	}
	return false
}

// sweep deletes all topics except internal ones, and the node's dynamic configs.
func (w *world) sweep(t *testing.T) {
	del := kmsg.NewPtrDeleteTopicsRequest()
	del.Version, del.TimeoutMillis = 6, 10_000
	for _, topic := range w.topics(t) {
		if !topic.IsInternal {
			d := kmsg.NewDeleteTopicsRequestTopic()
			d.TopicID = topic.TopicID
			del.Topics = append(del.Topics, d)
		}
	}
	w.request(t, protocol.BrokerListener, del)
	for _, name := range []string{"", "1"} {
		alter := kmsg.NewPtrAlterConfigsRequest()
		alter.Version = 2
		r := kmsg.NewAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, name
		alter.Resources = append(alter.Resources, r)
		w.request(t, protocol.BrokerListener, alter)
	}
	w.takeErrors()
}

func findCoordinator(group string) kmsg.Request {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKeys = 6, []string{group}
	return req
}

// samples returns requests of a version: an empty one, and some with every field set and one or two
// items in each list.
func samples(key, version int16) []kmsg.Request {
	var all []kmsg.Request
	for variant := range 5 {
		req := kmsg.RequestForKey(key)
		if variant > 0 {
			fill(reflect.ValueOf(req).Elem(), "", variant)
		} else if d, ok := req.(interface{ Default() }); ok {
			d.Default()
		}
		req.SetVersion(version)
		all = append(all, req)
	}
	return all
}

// resourceTypes are the config resource types by variant: topic, broker, broker logger and group.
var resourceTypes = []int64{0, 2, 4, 8, 32}

// fill gives every field a plausible value.
func fill(v reflect.Value, name string, variant int) {
	items := 1 + variant%2
	has := func(parts ...string) bool {
		for _, p := range parts {
			if strings.Contains(name, p) {
				return true
			}
		}
		return false
	}
	switch v.Kind() {
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[kmsg.Tags]() {
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(v.Field(i), v.Type().Field(i).Name, variant)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), name, variant)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(sampleBytes(name))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), items, items))
		for i := range items {
			fill(v.Index(i), name, variant)
		}
	case reflect.Array:
		reflect.Copy(v, reflect.ValueOf(aTopicID))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		switch {
		case has("Group", "CoordinatorKey"):
			v.SetString("g")
		case has("ProtocolType"):
			v.SetString("consumer")
		case has("Mechanism"):
			v.SetString("SCRAM-SHA-256")
		case has("ResourceName") && resourceTypes[variant] != resourceTypes[1], has("Value"):
			v.SetString("1")
		case has("ConfigNames", "Configs"):
			v.SetString("retention.ms")
		default:
			v.SetString("t")
		}
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		switch {
		case has("Timeout"):
			v.SetInt(10_000 % (1 << (v.Type().Bits() - 1)))
		case has("MaxBytes", "PartitionMaxBytes"):
			v.SetInt(1 << 20)
		case has("Epoch", "Generation", "SessionID", "ReplicaID"):
			v.SetInt(-int64(variant % 2))
		case has("ResourceType"):
			v.SetInt(resourceTypes[variant])
		case has("Count"):
			v.SetInt(2)
		case has("MaxWait"):
			v.SetInt(int64(variant % 2))
		case has("Partition", "Offset", "Index", "Sequence", "Timestamp"):
			v.SetInt(0)
		default:
			v.SetInt(1)
		}
	case reflect.Float32, reflect.Float64:
		v.SetFloat(1)
	}
}

func sampleBytes(name string) []byte {
	switch name {
	case "Records":
		b := batch.NewBuilder(batch.Options{Codec: batch.CodecLZ4})
		b.Append(batch.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().UnixMilli()})
		built, err := b.Build()
		if err != nil {
			panic(err)
		}
		return built
	case "Metadata":
		m := kmsg.NewConsumerMemberMetadata()
		m.Topics = []string{"t"}
		return m.AppendTo(nil)
	case "MemberAssignment":
		m := kmsg.NewConsumerMemberAssignment()
		m.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0}}}
		return m.AppendTo(nil)
	}
	return []byte("bytes")
}
