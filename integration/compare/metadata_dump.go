package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

const metadataDumpAbout = `Writes a snapshot of topics with 100 partitions of 3 replicas, and dumps it in turn with
kafka-dump-log and with klamm metadata dump. The output is read from a pipe, and must be
the same for both. The JVM has the options of kafka-run-class.sh, unless KAFKA_JVM is set.`

// runClassOptions are the default KAFKA_JVM_PERFORMANCE_OPTS of kafka-run-class.sh.
const runClassOptions = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 " +
	"-XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Djava.awt.headless=true"

func runMetadataDump(args []string) error {
	fs := flagSet("metadata-dump", metadataDumpAbout)
	klamm := fs.String("klamm", "klamm", "the klamm binary")
	kafka := fs.String("kafka", "integration/kafkatools/kafka", "the script that runs Kafka's tools")
	partitions := fs.Int("partitions", 1_000_000, "number of partitions in the snapshot")
	rounds := fs.Int("rounds", 5, "number of dumps by each tool")
	json := fs.String("json", "", "write every figure to this file")
	if err := parse(fs, args); err != nil {
		return err
	}
	if out, err := exec.Command(*kafka, "install").CombinedOutput(); err != nil {
		return fmt.Errorf("%s install: %w: %s", *kafka, err, out)
	}
	dir, err := os.MkdirTemp("", "compare-dump")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	id := snapshot.ID{Offset: int64(*partitions), Epoch: 1}
	if _, err := snapshot.Export(dir, id, snapshot.Header{LastTimestampMs: time.Now().UnixMilli()}, largeCluster(*partitions)); err != nil {
		return err
	}
	path, rep := filepath.Join(dir, id.FileName()), newReport()
	for round := 1; round <= *rounds; round++ {
		theirs, want, kafkaErr := timeTool(*kafka, "dump-log", "--cluster-metadata-decoder", "--files", path)
		ours, got, klammErr := timeTool(*klamm, "metadata", "dump", path)
		if err := errors.Join(kafkaErr, klammErr); err != nil {
			return rep.finish(*json, err)
		}
		if got != want {
			return rep.finish(*json, fmt.Errorf("the outputs differ: klamm's has the CRC %08x, and Kafka's %08x", got, want))
		}
		rep.add("metadata-dump", "kafka", round, theirs)
		rep.add("metadata-dump", "klamm", round, ours)
	}
	return rep.finish(*json, nil)
}

// largeCluster returns the records of the snapshot.
func largeCluster(partitions int) iter.Seq[record.Record] {
	const perTopic, brokers = 100, 30
	return func(yield func(record.Record) bool) {
		more := yield(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
		for i := 0; more && i < partitions; i++ {
			n := i / perTopic
			id := protocol.UUID{0x10, byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}
			if i%perTopic == 0 && !yield(&record.Topic{Name: fmt.Sprintf("topic-%06d", n), TopicID: id}) {
				return
			}
			p := &record.Partition{TopicID: id, PartitionID: int32(i % perTopic), LeaderEpoch: 3, PartitionEpoch: 7}
			for replica := range 3 {
				broker := (i+replica)%brokers + 1
				p.Replicas, p.Directories = append(p.Replicas, protocol.NodeID(broker)), append(p.Directories, protocol.UUID{0x20, byte(broker)})
			}
			p.Leader, p.ISR = p.Replicas[0], p.Replicas
			more = yield(p)
		}
	}
}

// timeTool runs a tool, and returns its figures and the checksum of its output.
func timeTool(name string, args ...string) (_ []metric, checksum uint32, _ error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "KAFKA_JVM="+cmp.Or(os.Getenv("KAFKA_JVM"), runClassOptions)), &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, 0, err
	}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, 0, err
	}
	// The peak is sampled while the tool runs, because that of its rusage starts at this process's.
	sum, peak := crc32.NewIEEE(), int64(0)
	for err == nil {
		_, err = io.CopyN(sum, out, 4<<20)
		peak = max(peak, procs{cmd.Process.Pid}.peakRSS())
	}
	if err == io.EOF {
		err = nil
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return nil, 0, fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(stderr.Bytes()))
	}
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return []metric{{"wall s", time.Since(start).Seconds()}, {"CPU s", cpu.Seconds()}, {"peak RSS MiB", mib(peak)}}, sum.Sum32(), nil
}
