//go:build integration

package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Brokers with several log directories report the directory of each replica. If a directory's
// volume disappears, its replicas leave the ISRs and the other directory keeps working (B222 of
// package regressions).
func TestDirectories(t *testing.T) {
	t.Parallel()
	c := harness.StartLed(t, 3, append([]string{
		"log.dirs=$NODE/data,$NODE/more", "metadata.log.dir=$NODE/metadata",
		"replica.high.watermark.checkpoint.interval.ms=200",
	}, settings...)...)
	w := newRecorder(t, c)
	w.metadata = filepath.Join(filepath.Dir(c.Node(1).Data()), "metadata")
	w.anyDir = true
	w.until("a cluster", all(fenced(1, false), fenced(2, false), fenced(3, false)))
	w.part("replicas are put into directories", func() {
		w.silent = true
		w.ask(w.broker(2), "create", requests.CreateTopics(topic("c", "2,3")))
		w.assigned("c")
		w.ask(w.broker(2), "create", requests.CreateTopics(topic("solo", "2")))
		w.assigned("solo")
		w.inSync()
		w.state("c", "solo")
	})
	var dir string
	for _, name := range []string{"data", "more"} {
		path := filepath.Join(filepath.Dir(c.Node(2).Data()), name)
		if _, err := os.Stat(filepath.Join(path, "c-0")); err == nil {
			dir = path
		}
	}
	w.part("a directory fails", func() {
		nodelog.Fault(t)
		check.NoError(t, os.Rename(dir, dir+".away"))
		w.until("without it", func(img *metadata.Image) bool {
			b, _ := img.Broker(2)
			return len(b.LogDirs) == 1
		})
		w.state("c", "solo")
		w.ask(w.broker(1), "what is left", describe("c", "solo"))
		w.append(2, "solo")
		w.append(3, "c")
		w.logDirs(2)
	})
	w.part("what comes meanwhile goes elsewhere", func() {
		w.ask(w.broker(1), "create", requests.CreateTopics(topic("later", "2")))
		w.ask(w.broker(1), "elect", elect(preferred, "c 0"))
		w.state("later", "c")
	})
	w.part("it is put back, and the broker started again", func() {
		w.Node(2).Stop()
		if err := os.RemoveAll(dir); err != nil { // in case the shutdown has written to it
			t.Fatal(err)
		}
		check.NoError(t, os.Rename(dir+".away", dir))
		w.Node(2).Restart()
		w.until("not fenced", fenced(2, false))
		w.inSync()
		w.state("c", "solo", "later")
		w.logDirs(2)
	})
	compare(t, "directories", w.out.String())
}

// assigned waits until the log has a directory for each replica of a topic.
func (w *recorder) assigned(topic string) {
	w.t.Helper()
	w.until("directories of "+topic, func(img *metadata.Image) bool {
		p, ok := img.Partition(protocol.TopicPartition{Topic: topic})
		return ok && !slices.Contains(p.Directories, protocol.UnassignedDir)
	})
}

// state adds the state of each topic's partition 0 to the transcript.
func (w *recorder) state(topics ...string) {
	w.t.Helper()
	for _, name := range topics {
		p, _ := w.image.Partition(protocol.TopicPartition{Topic: name})
		var dirs []string
		for _, dir := range p.Directories {
			dirs = append(dirs, w.renamed(dir.String()))
		}
		fmt.Fprintf(&w.out, "%s-0 replicas %v isr %v leader %d leader epoch %d elr %v in %v\n", name, p.Replicas, p.ISR, p.Leader, p.LeaderEpoch, p.ELR, dirs)
	}
}

// logDirs adds a broker's directories, their errors and their topics to the transcript.
func (w *recorder) logDirs(id int32) {
	w.t.Helper()
	resp, err := w.send(w.broker(id), newest, kmsg.NewPtrDescribeLogDirsRequest())
	check.NoError(w.t, err)
	var lines []string
	for _, dir := range resp.(*kmsg.DescribeLogDirsResponse).Dirs {
		var names []string
		for _, t := range dir.Topics {
			names = append(names, t.Topic)
		}
		slices.Sort(names)
		lines = append(lines, fmt.Sprintf("a directory of %d: %v, with %v\n", id, protocol.Error(dir.ErrorCode), names))
	}
	slices.Sort(lines)
	for _, line := range lines {
		w.out.WriteString(line)
	}
}
