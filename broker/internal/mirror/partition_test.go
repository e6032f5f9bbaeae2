package mirror

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/internal/detach"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// copyTest has a real replica, and plays the fetcher.
type copyTest struct {
	*datatest.World
	*partition
	fetcher *fetcher
}

// testCopy runs a test on an empty partition of the mirrored topic "t".
func testCopy(t *testing.T, test func(*testing.T, *copyTest), replicas ...protocol.NodeID) {
	synctest.Test(t, func(t *testing.T) {
		w := datatest.New(t)
		id := w.DeletableTopic("t", replicas...)
		m := &mirror{Service: New(Config{Node: 1, Replicas: w.Manager, Now: time.Now}, w.Log()), name: "old", rate: newRate()}
		topic := mirrorstate.Topic{Mirror: "old", StartMs: time.Now().UnixMilli(), State: mirrorstate.Mirroring}
		r := newRouter(m)
		c := &copyTest{w, r.newPartition(leadership{w.Partition(id), 0}, topic, progress{}, true), newFetcher(r, "source")}
		c.setState(mirrorstate.Mirroring)
		c.reconnect()
		test(t, c)
	})
}

func (c *copyTest) setConfig(name, value string) {
	c.Apply(&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: name, Value: &value})
	c.partition.image.Store(c.Image())
}

func (c *copyTest) setState(state mirrorstate.State) {
	c.topic.State = state
	c.setConfig(mirrorstate.TopicKey, string(mirrorstate.Encode(c.topic)))
}

// reconnect makes the overlap check due.
func (c *copyTest) reconnect() {
	c.fail(errors.New("the connection is lost"))
	c.begin(c.fetcher, route{})
	c.isNewIn(c.fetcher)
}

// respond answers the next fetch.
func (c *copyTest) respond(start, end int64, batches ...[]byte) error {
	return c.receive(c.fetcher, c.nextFetch(c.fetcher).offset,
		&kmsg.FetchResponseTopicPartition{LogStartOffset: start, HighWatermark: end, RecordBatches: bytes.Join(batches, nil)})
}

// at returns a batch of the source's first leader epoch.
func at(t *testing.T, offset int64, values string) batch.Batch {
	return build(t, batch.Options{BaseOffset: offset}, values)
}

func (c *copyTest) mustHave(t *testing.T, want string) {
	t.Helper()
	st, _ := c.state()
	got := ""
	for offset := st.Log.LogStartOffset(); offset < st.Log.LEO(); {
		records, err := st.Log.Read(offset, 1, st.Log.LEO(), true)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := records.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		b, _, _ := batch.Next(stored)
		got, offset = got+textOfBatch(t, b), b.NextOffset()
		records.Release()
	}
	if got = strings.TrimSpace(got); got != want {
		t.Fatalf("the log has %q, want %q", got, want)
	}
}

// mustNote checks the note that an error asks for, or that there is no error.
func mustNote(t *testing.T, err error, want mirrorstate.Note) {
	t.Helper()
	n, isNote := errors.AsType[*noteError](err)
	if want == "" && err != nil || want != "" && (!isNote || n.note != want) {
		t.Fatalf("got %v, want the note %q", err, want)
	}
}

func TestCopyContinuesOnlyAfterTheSameLastBatch(t *testing.T) {
	laterEpoch := at(t, 2, "c d")
	laterEpoch.SetLeaderEpoch(7)
	for name, tt := range map[string]struct {
		again batch.Batch
		note  mirrorstate.Note
		want  string
	}{
		"same":                 {at(t, 2, "c d"), "", "0=a 1=b 2=c 3=d 9=z"},
		"compacted":            {at(t, 2, "- d"), "", "0=a 1=b 2=c 3=d 9=z"},
		"longer":               {at(t, 2, "c d e"), "", "0=a 1=b 2=c 3=d 4=e 9=z"},
		"another record":       {at(t, 2, "c x"), mirrorstate.Stopped, "0=a 1=b 2=c 3=d"},
		"another leader epoch": {laterEpoch, mirrorstate.Stopped, "0=a 1=b 2=c 3=d"},
	} {
		t.Run(name, func(t *testing.T) {
			testCopy(t, func(t *testing.T, c *copyTest) {
				last := at(t, 2, "c d")
				last.SetLeaderEpoch(3)
				if tt.again.LeaderEpoch() != 7 {
					tt.again.SetLeaderEpoch(3)
				}
				mustNote(t, c.respond(0, 4, at(t, 0, "a b"), last), "")
				c.reconnect()
				if offset := c.nextFetch(c.fetcher).offset; offset != 3 {
					t.Fatalf("the check fetches at offset %d, want 3", offset)
				}
				mustNote(t, c.respond(0, 10, tt.again, at(t, 9, "z")), tt.note)
				c.mustHave(t, tt.want)
			})
		})
	}
}

func TestShortSourceStopsTheCopyOnlyWhenItStaysShort(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 2, at(t, 0, "a b")), "")
		early := c.outOfRange(c.fetcher, 0, 1)
		time.Sleep(shortLogPatience)
		for _, err := range []error{early, c.respond(0, 1)} {
			if _, isNote := errors.AsType[*noteError](err); err == nil || isNote {
				t.Fatalf("got %v, want an error that is retried", err)
			}
		}
		mustNote(t, c.outOfRange(c.fetcher, 0, 1), mirrorstate.Stopped)
		c.mustHave(t, "0=a 1=b")
	})
}

// The offset of the overlap check is then still in range.
func TestSourceThatLacksOnlyTheLastRecordStopsTheCopy(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 2, at(t, 0, "a b")), "")
		var err error
		for range 2 {
			c.reconnect()
			if c.nextFetch(c.fetcher).offset > 1 {
				err = c.outOfRange(c.fetcher, 0, 1)
			} else {
				err = c.respond(0, 1)
			}
			time.Sleep(shortLogPatience)
		}
		mustNote(t, err, mirrorstate.Stopped)
	})
}

func TestSourceThatWasShortIsComparedAgain(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 2, at(t, 0, "a b")), "")
		if c.respond(0, 1) == nil {
			t.Fatal("a short source is accepted")
		}
		c.reconnect()
		mustNote(t, c.respond(0, 3, at(t, 2, "y")), "")
		mustNote(t, c.respond(0, 3, at(t, 1, "x"), at(t, 2, "y")), mirrorstate.Stopped)
		c.mustHave(t, "0=a 1=b")
	})
}

func TestLogStartFollowsTheSourceOnlyAfterTheCheck(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		c.releasedStart = 100 // no group needs any record
		mustNote(t, c.respond(0, 2, at(t, 0, "a"), at(t, 1, "b")), "")
		c.reconnect()
		mustNote(t, c.respond(1, 2, at(t, 1, "x")), mirrorstate.Stopped)
		c.nextFetch(c.fetcher)
		c.mustHave(t, "0=a 1=b")
		mustNote(t, c.respond(1, 2, at(t, 1, "b")), "")
		c.nextFetch(c.fetcher)
		c.mustHave(t, "1=b")
	})
}

func TestDeletedOffsetsAreSkippedOnlyOnceTheyAreNoted(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.outOfRange(c.fetcher, 5, 6), "") // a first copy begins where the source does
		mustNote(t, c.respond(5, 6, at(t, 5, "a")), "")
		err := c.outOfRange(c.fetcher, 9, 10)
		mustNote(t, err, mirrorstate.Skipped)
		c.mustHave(t, "5=a")
		c.setConfig(mirrorstate.Skipped.Key(0), err.Error())
		mustNote(t, c.outOfRange(c.fetcher, 9, 10), "")
		mustNote(t, c.respond(9, 10, at(t, 9, "b")), "")
		c.mustHave(t, "9=b")
	})
}

func TestLateGapIsCopiedOnlyOnceItIsNoted(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 3, at(t, 0, "a"), at(t, 2, "b")), "")
		st, _ := c.state()
		time.Sleep(time.Duration(st.Config.Log.Compaction.DeleteRetentionMs+1) * time.Millisecond)
		err := c.respond(0, 6, at(t, 3, "c"), at(t, 5, "d"))
		mustNote(t, err, mirrorstate.Unverified)
		c.mustHave(t, "0=a 2=b 3=c")
		c.setConfig(mirrorstate.Unverified.Key(0), err.Error())
		mustNote(t, c.respond(0, 6, at(t, 5, "d")), "")
		c.mustHave(t, "0=a 2=b 3=c 5=d")
	})
}

func TestGapIsNotedIfTheSourcesShorterDeleteRetentionArrivesAfterIt(t *testing.T) {
	for delay, want := range map[time.Duration]mirrorstate.Note{time.Second: mirrorstate.Unverified, configDelay: ""} {
		testCopy(t, func(t *testing.T, c *copyTest) {
			setRetention := func(d time.Duration) {
				cfg := c.Configs["t"]
				cfg.Log.Compaction.DeleteRetentionMs = d.Milliseconds()
				c.Configs["t"] = cfg
				c.setConfig("delete.retention.ms", d.String())
			}
			setRetention(24 * time.Hour)
			mustNote(t, c.respond(0, 1, at(t, 0, "a")), "")
			time.Sleep(time.Hour)
			mustNote(t, c.respond(0, 3, at(t, 2, "b")), "")
			time.Sleep(delay)
			setRetention(time.Minute)
			mustNote(t, c.nextFetch(c.fetcher).err, want)
			// Once it is noted, the gap does not bring back a note that verify has removed.
			for _, text := range []string{"noted", ""} {
				c.setConfig(mirrorstate.Unverified.Key(0), text)
				mustNote(t, c.nextFetch(c.fetcher).err, "")
			}
		})
	}
}

func TestCopyThatWaitsForItsFollowersIsNotCaughtUp(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 1, at(t, 0, "a")), "")
		c.nextFetch(c.fetcher)
		c.aheadBytes = maxAheadBytes
		c.fetcher.respondedMs.Store(time.Now().UnixMilli())
		if next := c.nextFetch(c.fetcher); !next.held || next.err != nil {
			t.Fatalf("got %+v, want a partition that waits", next)
		}
		time.Sleep(followerPatience)
		c.fetcher.respondedMs.Store(time.Now().UnixMilli()) // for other partitions
		if got := c.appendReport(nil, mirrorstate.Mirroring)[0].BehindMs; got != followerPatience.Milliseconds() {
			t.Errorf("the partition is %d ms behind, want %v", got, followerPatience)
		}
		for range 2 {
			if next := c.nextFetch(c.fetcher); !next.held || next.err == nil {
				t.Fatalf("got %+v, want a partition that fails", next)
			}
			c.reconnect()
		}
		c.Apply(&record.PartitionChange{TopicID: c.replica.TopicID(), ISR: []protocol.NodeID{1}, Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged})
		mustNote(t, c.respond(0, 2, at(t, 0, "a"), at(t, 1, "b")), "")
		if next := c.nextFetch(c.fetcher); next.held || next.err != nil || next.offset != 2 {
			t.Fatalf("got %+v, want a fetch at offset 2", next)
		}
	}, 1, 2)
}

func TestUnfinishedPromotionBecomesAProblem(t *testing.T) {
	for state, want := range map[mirrorstate.State]int{mirrorstate.Mirroring: 0, mirrorstate.Paused: 1, mirrorstate.Closing: 1, mirrorstate.Promoted: 0} {
		testCopy(t, func(t *testing.T, c *copyTest) {
			c.setState(state)
			c.end()
			c.mirror.router = c.fetcher.router
			c.router.partitions = map[*replica.Partition]*partition{c.replica: c.partition}
			early := c.promotionProblems(c.Image())
			time.Sleep(promotionGrace)
			if late := c.promotionProblems(c.Image()); len(early) != 0 || len(late) != want {
				t.Errorf("%s: got %v at first, and then %v", state, early, late)
			}
		})
	}
}

func TestCorruptBatchIsNotSkipped(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		corrupt := at(t, 1, "b")
		corrupt[len(corrupt)-2] ^= 1
		if err := c.respond(0, 3, at(t, 0, "a"), corrupt, at(t, 2, "c")); err == nil || !strings.Contains(err.Error(), "corrupt batch at offset 1") {
			t.Fatalf("got %v", err)
		}
		c.mustHave(t, "0=a")
	})
}

// Each retry begins with the overlap check, whose success must not hide the failure.
func TestCorruptOldMessageFailsEveryAttempt(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		corrupt := (&kmsg.MessageV1{Offset: 1, MessageSize: 23, CRC: 1, Magic: 1, Value: []byte("b")}).AppendTo(nil)
		for range 2 {
			if err := c.respond(0, 2, at(t, 0, "a"), corrupt); err == nil || !strings.Contains(err.Error(), "corrupt batch at or after offset 1") {
				t.Fatalf("got %v", err)
			}
			c.mustHave(t, "0=a")
			c.reconnect()
		}
	})
}

func TestOnlyTheMirrorWritesBeforeThePromotion(t *testing.T) {
	for _, state := range []mirrorstate.State{mirrorstate.Mirroring, mirrorstate.Paused, mirrorstate.Closing, mirrorstate.Promoted} {
		testCopy(t, func(t *testing.T, c *copyTest) {
			c.setState(state)
			if err := c.respond(0, 1, at(t, 0, "a")); (err == nil) != (state == mirrorstate.Mirroring) {
				t.Errorf("%s: the mirror's append returns %v", state, err)
			}
			_, deleteErr := c.replica.DeleteRecords(0)
			_, appendErr := c.replica.AppendAsLeader(datatest.PlainBatch(1), false, storage.AppendOptions{})
			for _, err := range []error{deleteErr, appendErr} {
				if state == mirrorstate.Promoted && err != nil || state != mirrorstate.Promoted && !errors.Is(err, protocol.ErrPolicyViolation) {
					t.Errorf("%s: a client's change returns %v", state, err)
				}
			}
		})
	}
}

func TestClosingAbortsTheTransactionsOfTheSource(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		mustNote(t, c.respond(0, 1, build(t, batch.Options{Transactional: true, Producer: &batch.Producer{ID: 4}}, "a")), "")
		st, _ := c.state()
		if open := st.Log.OpenTransactions(); len(open) != 1 || !detach.IsDetached(open[0].ProducerID) {
			t.Fatalf("the open transactions are %+v, want one with an ID that no client has", open)
		}
		c.setState(mirrorstate.Closing)
		c.end()
		isSettled := func() bool {
			return slices.ContainsFunc(c.appendReport(nil, mirrorstate.Closing), func(p mirrorstate.Partition) bool { return p.Settled })
		}
		if isSettled() {
			t.Error("the partition is settled with an open transaction")
		}
		if err := c.abortOpen(c.leadership); err != nil || !isSettled() || st.Log.LEO() != 2 {
			t.Errorf("after the abort: error %v, settled %v, log end offset %d", err, isSettled(), st.Log.LEO())
		}
	})
}
