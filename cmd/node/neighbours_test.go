package node

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

// neighbours is a node with small limits, on which a modest application has worked.
type neighbours struct {
	*world
	modest *application
	// greedy writes to the topic "job". It does not retry.
	greedy *application
}

func startNeighbours(t *testing.T, settings ...string) *neighbours {
	w := startWorld(t, append(settings, withAllCoordinators...)...)
	w.enableAllGroups(t)
	w.adjust = func(n *node) {
		b := &n.Budget
		b.GroupBytes, b.TransactionBytes, b.ShareBytes, b.ProducerStates, b.SessionPartitions = 1<<20, 16<<10, 64<<10, 6400, 40
	}
	w.restart(t)
	n := &neighbours{world: w, modest: &application{world: w, name: "shop", patience: time.Minute}, greedy: &application{world: w, name: "job", patience: time.Minute}}
	check(t, errors.Join(n.modest.work()...))
	check(t, n.greedy.createTopic())
	return n
}

// fill repeats a step of the greedy application with new names, until the node refuses it.
func (n *neighbours) fill(t *testing.T, step func(name string) error) {
	t.Helper()
	n.greedy.sendsOnce = true
	for i := range 10_000 {
		if step(fmt.Sprint("job-", i)) != nil {
			return
		}
	}
	t.Fatal("the greedy application has not been refused")
}

// expect restarts the modest application, and waits until health names the greedy one.
func (n *neighbours) expect(t *testing.T, named string) {
	t.Helper()
	a := n.modest
	check(t, errors.Join(a.produce(), a.commit(), a.joinClassicGroup(), a.joinConsumerGroup(), a.resetShareGroup(), a.transact(), a.verifyOffset()))
	await(t, "the problem "+named, func() bool { return strings.Contains(n.problems(t), named) })
}

func (n *neighbours) commit(group string, metadataBytes int) error {
	req := validRequests[kmsg.OffsetCommit](group).(*kmsg.OffsetCommitRequest)
	req.Topics[0].TopicID, req.Topics[0].Partitions[0].Metadata = n.greedy.topicID, new(strings.Repeat("m", metadataBytes))
	_, err := n.greedy.call(req)
	return err
}

func TestFloodOfGroupsSparesAModestApplication(t *testing.T) {
	n := startNeighbours(t)
	const named = `groups with names like "job-0" use the largest part of broker 1's limit for groups`
	n.fill(t, func(name string) error { return n.commit(name, 2000) })
	n.expect(t, named)
	n.fill(t, func(name string) error { return n.commit(name, 4000) }) // the existing groups grow
	check(t, n.commit("shop", 4000))
}

func TestFloodOfOpenTransactionsSparesAModestApplication(t *testing.T) {
	n := startNeighbours(t)
	n.fill(t, func(name string) error {
		resp, err := n.greedy.call(validRequests[kmsg.InitProducerID](name))
		if err != nil {
			return err
		}
		producer := resp.(*kmsg.InitProducerIDResponse)
		return n.greedy.write(&name, batch.Producer{ID: producer.ProducerID, Epoch: producer.ProducerEpoch})
	})
	n.expect(t, `transactional IDs with names like "job-0" use the largest part of broker 1's limit for transactions`)
}

func TestFloodOfShareGroupsSparesAModestApplication(t *testing.T) {
	n := startNeighbours(t)
	n.fill(t, func(name string) error {
		// A refusal comes only after the broker has retried for 20 s.
		if text := n.problems(t); strings.Contains(text, "limit for the state of share groups") {
			return errors.New(text)
		}
		_, err := n.greedy.call(&kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "job", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}},
		}})
		return err
	})
	n.expect(t, `share partitions with names like "job-0" use the largest part of broker 1's limit for the state of share groups`)
}

func TestFloodOfProducersSparesAModestApplication(t *testing.T) {
	n := startNeighbours(t)
	for range 16 { // a partition always admits so many
		check(t, n.modest.produce())
	}
	id := int64(1 << 20)
	n.fill(t, func(string) error {
		id++
		return n.greedy.write(nil, batch.Producer{ID: id})
	})
	n.expect(t, "topic job has")
}

func TestFloodOfShareSessionsSparesAModestApplication(t *testing.T) {
	for named, setting := range map[string]string{
		"share sessions":                   "group.share.max.share.sessions=20",
		"the partitions of share sessions": "group.share.max.share.sessions=100",
	} {
		t.Run(named, func(t *testing.T) {
			n := startNeighbours(t, setting)
			open := func(a *application, member string) error {
				nc, err := net.Dial("tcp", n.broker)
				check(t, err)
				t.Cleanup(func() { _ = nc.Close() })
				req := validRequests[kmsg.ShareFetch](a.name + "-share").(*kmsg.ShareFetchRequest)
				req.Version, req.MemberID, req.Topics[0].TopicID = 1, &member, a.topicID
				resp, err := exchange(nc, req)
				check(t, err)
				return firstError(&kmsg.ShareFetchResponse{ErrorCode: resp.(*kmsg.ShareFetchResponse).ErrorCode})
			}
			n.fill(t, func(name string) error { return open(n.greedy, name) })
			check(t, errors.Join(open(n.modest, "a"), open(n.modest, "b")))
			if open(n.greedy, "again") == nil {
				t.Error("the greedy group has got another session")
			}
			want := `share group "job-share" uses the largest part of broker 1's limit for ` + named
			if text := n.problems(t); !strings.Contains(text, want) {
				t.Errorf("the problems are %q", text)
			}
		})
	}
}

func TestHealthNamesTheAddressThatFillsTheConnections(t *testing.T) {
	w := startWorld(t, "max.connections=8")
	var open []net.Conn
	for range 9 {
		nc, err := net.Dial("tcp", w.broker)
		check(t, err)
		open = append(open, nc)
		_, _ = exchange(nc, &kmsg.ApiVersionsRequest{}) // at least the last one is closed
	}
	for _, nc := range open {
		_ = nc.Close()
	}
	await(t, "the end of the connections", func() bool { return w.node.ClientConnections.ByListener()["PLAINTEXT"] == 0 })
	if text := w.problems(t); !strings.Contains(text, "limit_reached: broker 1 has recently closed connections at its limit, and 1 of its 1 connections come from 127.0.0.1") {
		t.Errorf("the problems are %q", text)
	}
}
