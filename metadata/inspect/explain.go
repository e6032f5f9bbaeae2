package inspect

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

func brokerObject(id protocol.NodeID) Object {
	o, err := ParseObject(KindBroker, strconv.Itoa(int(id)))
	if err != nil {
		panic(fmt.Sprintf("inspect: broker %d: %v", id, err))
	}
	return o
}

// explanation explains one partition, from its history and that of its replicas' brokers.
type explanation struct {
	h       *History
	img     *metadata.Image
	t       *metadata.Topic
	p       *metadata.Partition
	events  []Event // of the partition
	brokers map[protocol.NodeID][]Event
	lines   []string
}

func (e *explanation) explain() PartitionExplanation {
	e.say("%s-%d is %s, at offset %d (%s)", e.t.Name, e.p.ID, e.state(), e.img.Offset(), timeText(e.img.TimestampMs()))
	e.leader()
	e.members()
	e.missing()
	e.reassignment()
	e.writes()
	if e.p.Leader == protocol.NoNode {
		e.say("to bring the partition online: %s", e.remedies())
	}
	return PartitionExplanation{
		Partition: e.p.ID, State: e.state(), Leader: e.p.Leader, LeaderEpoch: e.p.LeaderEpoch,
		Replicas: e.p.Replicas, ISR: append([]protocol.NodeID{}, e.p.ISR...), Lines: e.lines,
	}
}

func (e *explanation) say(format string, args ...any) {
	e.lines = append(e.lines, fmt.Sprintf(format, args...))
}

func (e *explanation) state() string {
	var words []string
	switch {
	case e.p.Leader == protocol.NoNode:
		words = append(words, "offline")
	case e.p.LeaderRecovery != 0:
		words = append(words, "online, recovering from an election that may have lost records")
	default:
		words = append(words, "online")
	}
	if len(e.outside()) > 0 {
		words = append(words, "under-replicated")
	}
	if len(e.p.AddingReplicas)+len(e.p.RemovingReplicas) > 0 {
		words = append(words, "being reassigned")
	}
	return strings.Join(words, ", ")
}

// outside returns the replicas that are not in the ISR, except those that a reassignment is adding.
func (e *explanation) outside() []protocol.NodeID {
	return slices.DeleteFunc(slices.Clone(e.p.Replicas), func(id protocol.NodeID) bool {
		return slices.Contains(e.p.ISR, id) || slices.Contains(e.p.AddingReplicas, id)
	})
}

func (e *explanation) leader() {
	since := e.since(e.events, "leader")
	if e.p.Leader == protocol.NoNode {
		e.say("leader: none%s", since)
		return
	}
	e.say("leader: %d, leader epoch %d%s", e.p.Leader, e.p.LeaderEpoch, since)
	if preferred := e.p.Replicas[0]; preferred != e.p.Leader {
		switch status, ok := e.status(preferred); {
		case !ok:
			e.say("  the preferred leader is %d: %s", preferred, status)
		case !slices.Contains(e.p.ISR, preferred):
			e.say("  the preferred leader is %d, which is not in sync", preferred)
		default:
			e.say("  the preferred leader is %d, which is in sync: the next preferred election makes it leader", preferred)
		}
	}
}

func (e *explanation) members() {
	e.say("in sync: %s of replicas %s%s", ids(e.p.ISR), ids(e.p.Replicas), e.since(e.events, "isr"))
	if len(e.p.ELR) > 0 {
		e.say("  eligible leader replicas: %s", ids(e.p.ELR))
	}
}

// missing says when and why each out-of-sync replica left the ISR, and what it needs to rejoin.
func (e *explanation) missing() {
	for _, id := range e.outside() {
		e.say("  replica %d left%s", id, e.left(id))
		status, up := e.status(id)
		switch {
		case !up:
			e.say("    it is unavailable: %s", status)
		case e.p.Leader == protocol.NoNode:
			e.say("    it is running and waiting for a leader")
		default:
			e.say("    it is running and rejoins the ISR once it has caught up")
		}
	}
}

// left says when a replica left the ISR.
func (e *explanation) left(id protocol.NodeID) string {
	for _, event := range slices.Backward(e.events) {
		for _, c := range event.Changes {
			if c.Path == "isr" && slices.Contains(parseIDs(c.From), id) && !slices.Contains(parseIDs(c.To), id) {
				return event.when()
			}
		}
	}
	return e.unknown()
}

// since says when a value of an object last changed.
func (e *explanation) since(events []Event, path string) string {
	for _, event := range slices.Backward(events) {
		if event.Record != "" && slices.ContainsFunc(event.Changes, func(c Change) bool { return c.Path == path }) {
			return event.when()
		}
	}
	return e.unknown()
}

func (e *Event) when() string {
	return fmt.Sprintf(", since offset %d (%s): %s", e.Offset, timeText(e.TimestampMs), e.why())
}

func (e *Event) why() string {
	if e.Cause == "" {
		return "no cause recorded"
	}
	return printable(e.Cause)
}

func (e *explanation) unknown() string {
	return fmt.Sprintf(", since before offset %d, where the log begins", e.h.From)
}

// status says what keeps a broker from serving its replica. ok is set if nothing does.
func (e *explanation) status(id protocol.NodeID) (text string, ok bool) {
	events := e.brokers[id]
	b, known := e.img.Broker(id)
	switch {
	case !known && len(events) > 0:
		return fmt.Sprintf("broker %d is not registered%s", id, events[len(events)-1].when()), false
	case !known:
		return fmt.Sprintf("broker %d is not registered", id), false
	case b.Fenced:
		return fmt.Sprintf("broker %d is fenced%s", id, e.since(events, "fenced")), false
	case b.InControlledShutdown:
		return fmt.Sprintf("broker %d is shutting down%s", id, e.since(events, "inControlledShutdown")), false
	}
	at := slices.Index(e.p.Replicas, id)
	if at >= 0 && at < len(e.p.Directories) && !clusterstate.IsDirOnline(e.img, id, e.p.Directories[at]) {
		return fmt.Sprintf("its directory %s on broker %d is offline", e.p.Directories[at], id), false
	}
	return "", true
}

// lastReassignment returns the newest event that has started or changed a reassignment, or nil.
func (e *explanation) lastReassignment() *Event {
	for _, event := range slices.Backward(e.events) {
		if event.Record != "" && slices.ContainsFunc(event.Changes, func(c Change) bool {
			return (c.Path == "addingReplicas" || c.Path == "removingReplicas") && len(parseIDs(c.To)) > 0
		}) {
			return &event
		}
	}
	return nil
}

func (e *explanation) reassignment() {
	last := e.lastReassignment()
	if len(e.p.AddingReplicas)+len(e.p.RemovingReplicas) == 0 {
		if last != nil {
			e.say("the last reassignment began at offset %d (%s): %s", last.Offset, timeText(last.TimestampMs), last.why())
		}
		return
	}
	since := e.unknown()
	if last != nil {
		since = last.when()
	}
	e.say("reassignment: adds %s, removes %s%s", ids(e.p.AddingReplicas), ids(e.p.RemovingReplicas), since)
	for _, id := range e.p.AddingReplicas {
		if slices.Contains(e.p.ISR, id) {
			continue
		}
		if status, ok := e.status(id); !ok {
			e.say("  it waits for %d: %s", id, status)
		} else {
			e.say("  it waits for %d to catch up", id)
		}
	}
}

// writes says whether the ISR permits acks=all. The metadata does not show the state of the disks.
func (e *explanation) writes() {
	least, from := 1, "Kafka's default, if no server.properties says otherwise"
	for _, layer := range []struct {
		res  metadata.Resource
		name string
	}{
		{metadata.Resource{Type: metadata.ResourceTopic, Name: e.t.Name}, "the topic's config"},
		{metadata.Resource{Type: metadata.ResourceBroker}, "the brokers' default config"},
	} {
		if value, ok := e.img.Config(layer.res, "min.insync.replicas"); ok && layer.res.CheckConfig("min.insync.replicas", value) == nil {
			if n, err := strconv.Atoi(value); err == nil {
				least, from = n, layer.name
				break
			}
		}
	}
	missing := func(id protocol.NodeID) bool {
		return !slices.Contains(e.p.ISR, id) && (!slices.Contains(e.p.AddingReplicas, id) || slices.Contains(e.p.ELR, id))
	}
	verb := "refused"
	switch {
	case e.p.Leader == protocol.NoNode:
		verb = "impossible without a leader"
	case len(e.p.ISR) >= least || !slices.ContainsFunc(e.p.Replicas, missing):
		verb = "accepted unless a disk is full, which klamm cluster health shows"
	}
	e.say("writes with acks=all: %s; %d in sync, min.insync.replicas is %d (%s)", verb, len(e.p.ISR), least, from)
}

// remedies says what would give the partition a leader again.
func (e *explanation) remedies() string {
	level, _ := e.img.Feature(feature.ELR)
	otherwise := fmt.Sprintf("; otherwise run klamm partition recover %s/%d", e.t.Name, e.p.ID)
	switch {
	case len(e.p.ISR) > 0:
		return e.any(e.p.ISR, "it is in sync, so no data is lost if its disk is intact") + otherwise
	case level >= 1 && len(e.p.ELR) > 0:
		return e.any(e.p.ELR, "it is an eligible leader replica, so no data is lost if its disk is intact") + otherwise
	}
	var awaited []string
	for _, id := range e.p.Replicas {
		if status, ok := e.status(id); !ok {
			awaited = append(awaited, fmt.Sprintf("%d (%s)", id, status))
		}
	}
	if len(awaited) == 0 {
		return fmt.Sprintf("run klamm partition recover %s/%d; no replica is known to have all records", e.t.Name, e.p.ID)
	}
	return "start broker " + strings.Join(awaited, " and ") + "; no replica is known to have all records, so the controller waits to compare their logs" + otherwise
}

func (e *explanation) any(candidates []protocol.NodeID, what string) string {
	var texts []string
	for _, id := range candidates {
		status, ok := e.status(id)
		if ok {
			status = fmt.Sprintf("broker %d is running", id)
		}
		texts = append(texts, fmt.Sprintf("%d (%s)", id, status))
	}
	return "start broker " + strings.Join(texts, " or ") + "; " + what
}

func ids(list []protocol.NodeID) string {
	text, _ := json.Marshal(list) // numbers always marshal
	if len(list) == 0 {
		return "[]"
	}
	return string(text)
}

func parseIDs(value string) []protocol.NodeID {
	var list []protocol.NodeID
	if json.Unmarshal([]byte(value), &list) != nil {
		return nil
	}
	return list
}
