package decide

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// DeleteTopics decides a deletion by name, or from v6 by name or ID. A topic that is named twice is
// not deleted. Kafka shuffles the results. klamm keeps the order of the request, with the refused
// topics first.
func DeleteTopics(img *metadata.Image, req *kmsg.DeleteTopicsRequest, env Env) ([]record.Record, *kmsg.DeleteTopicsResponse) {
	d := deletion{img: img, resp: kmsg.NewPtrDeleteTopicsResponse()}
	wanted := req.Topics
	if req.Version < 6 {
		wanted = nil
		for i := range req.TopicNames {
			wanted = append(wanted, kmsg.DeleteTopicsRequestTopic{Topic: &req.TopicNames[i]})
		}
	}
	if !env.DeleteTopics {
		err := protocol.Errorf(protocol.ErrTopicDeletionDisabled, "Topic deletion is disabled.")
		if req.Version < 3 { // these versions lack TOPIC_DELETION_DISABLED
			err = protocol.Errorf(protocol.ErrInvalidRequest, "Topic deletion is disabled.")
		}
		for _, w := range wanted {
			d.respond(w.Topic, w.TopicID, err)
		}
		return nil, d.resp
	}
	topics, policies := d.resolve(d.validate(wanted)), policyOf(img, env)
	var records []record.Record
	for _, t := range topics {
		err := cmp.Or(policies.CheckDeletion(t.Name), policies.CheckInternalDeletion(t.Name))
		if err == nil {
			err = env.Admit.charge(t.NumPartitions())
		}
		d.respond(&t.Name, t.ID, err)
		if err == nil {
			records = append(records, &record.RemoveTopic{TopicID: t.ID})
		}
	}
	return records, d.resp
}

type deletion struct {
	img  *metadata.Image
	resp *kmsg.DeleteTopicsResponse
}

// validate returns the names and IDs that occur once, and how often each ID was given. It refuses
// the invalid entries.
func (d *deletion) validate(wanted []kmsg.DeleteTopicsRequestTopic) (names []string, ids []protocol.UUID, given map[protocol.UUID]int) {
	nameCount, idCount := map[string]int{}, map[protocol.UUID]int{}
	for _, w := range wanted {
		switch {
		case w.Topic != nil && w.TopicID != protocol.ZeroUUID:
			d.respond(w.Topic, w.TopicID, protocol.Errorf(protocol.ErrInvalidRequest,
				"You may not specify both topic name and topic id."))
		case w.Topic != nil:
			nameCount[*w.Topic]++
		case w.TopicID != protocol.ZeroUUID:
			idCount[w.TopicID]++
		default:
			d.respond(nil, protocol.ZeroUUID, protocol.Errorf(protocol.ErrInvalidRequest,
				"Neither topic name nor id were specified."))
		}
	}
	for _, w := range wanted {
		switch {
		case w.Topic != nil && w.TopicID == protocol.ZeroUUID:
			if n := nameCount[*w.Topic]; n == 1 {
				names = append(names, *w.Topic)
			} else if n > 1 {
				d.respond(w.Topic, protocol.ZeroUUID, protocol.Errorf(protocol.ErrInvalidRequest, "Duplicate topic name."))
				nameCount[*w.Topic] = 0
			}
		case w.Topic == nil && w.TopicID != protocol.ZeroUUID:
			if n := idCount[w.TopicID]; n == 1 {
				ids = append(ids, w.TopicID)
			} else if n > 1 {
				d.respond(nil, w.TopicID, protocol.Errorf(protocol.ErrInvalidRequest, "Duplicate topic id."))
				idCount[w.TopicID] = -n
			}
		}
	}
	return names, ids, idCount
}

// resolve returns the topics to delete. It refuses unknown topics, and those given by both name and
// ID.
func (d *deletion) resolve(names []string, ids []protocol.UUID, given map[protocol.UUID]int) []*metadata.Topic {
	var topics []*metadata.Topic
	for _, id := range ids {
		t, ok := d.img.TopicByID(id)
		if !ok {
			d.respond(nil, id, protocol.Errorf(protocol.ErrUnknownTopicID, "This server does not host this topic ID."))
			continue
		}
		topics = append(topics, t)
	}
	twice := map[protocol.UUID]bool{}
	for _, name := range names {
		t, ok := d.img.Topic(name)
		switch {
		case !ok:
			d.respond(&name, protocol.ZeroUUID, protocol.Errorf(protocol.ErrUnknownTopicOrPartition,
				"This server does not host this topic-partition."))
		case given[t.ID] != 0:
			d.respond(&name, t.ID, protocol.Errorf(protocol.ErrInvalidRequest,
				"The provided topic name maps to an ID that was already supplied."))
			twice[t.ID] = true
		default:
			topics = append(topics, t)
		}
	}
	kept := topics[:0]
	for _, t := range topics {
		if !twice[t.ID] {
			kept = append(kept, t)
		}
	}
	return kept
}

func (d *deletion) respond(name *string, id protocol.UUID, err error) {
	t := kmsg.NewDeleteTopicsResponseTopic()
	t.Topic, t.TopicID = name, id
	t.ErrorCode, t.ErrorMessage = int16(protocol.CodeOf(err)), messageOf(err)
	d.resp.Topics = append(d.resp.Topics, t)
}
