package main

import (
	"fmt"
	"time"
)

const produceAbout = `Produces pre-built record batches, one to a request, to a fresh topic on each target in
turn, and repeats that in rounds. Every response is checked: no error, and base offsets
without a gap. Bytes are those of acknowledged batches. With -rate the load is open-loop:
latency counts from the intended send time, so a stall of the server is not hidden.
Before the first round each target gets an unmeasured warm-up of the same load.`

func runProduce(args []string) error {
	fs := flagSet("produce", produceAbout)
	batch, record := sizes{16 << 10, 1 << 20}, sizes{1 << 10}
	var c common
	c.add(fs)
	var p produceCase
	fs.Var(&batch, "batch", "largest batch sizes, one case each")
	fs.Var(&record, "record", "record value sizes, one case each")
	fs.IntVar(&p.partitions, "partitions", 6, "partitions of the topic")
	fs.IntVar(&p.connections, "connections", 3, "connections over all leaders, at least one for each leader")
	fs.IntVar(&p.inflight, "inflight", 5, "requests in flight on a connection")
	acks := fs.Int("acks", 1, "1 or -1 (all)")
	fs.BoolVar(&p.idempotent, "idempotent", false, "send producer IDs and sequences")
	fs.IntVar(&p.replication, "replication", 1, "replication factor")
	duration := fs.Duration("duration", 8*time.Second, "length of a run")
	warmup := fs.Duration("warmup", 10*time.Second, "length of the unmeasured run of each target and case")
	volume := size(4 << 30)
	fs.Var(&volume, "volume", "end a run early after so many bytes, lest the disk be measured; 0: never")
	rate := fs.Float64("rate", 0, "MiB/s of an open-loop run; 0: as fast as the window allows")
	if err := parse(fs, args); err != nil {
		return err
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	if *acks != 1 && *acks != -1 {
		return fmt.Errorf("-acks %d: only 1 and -1 are answered by the broker", *acks)
	}
	p.acks, p.rate, p.volume, p.timeout = int16(*acks), *rate*(1<<20), int64(volume), c.timeout
	rep := newReport()
	for _, bs := range batch {
		for _, rs := range record {
			p.batch, p.records = fullBatch(bs, rs)
			name := fmt.Sprintf("produce batch=%s record=%s acks=%d replication=%d", sizeText(bs), sizeText(rs), *acks, p.replication)
			if *rate > 0 {
				name += fmt.Sprintf(" rate=%gMiB/s", *rate)
			}
			if err := alternate(rep, name, &c, *warmup, *duration, p.run); err != nil {
				return rep.finish(c.json, err)
			}
		}
	}
	return rep.finish(c.json, nil)
}

// produceCase is a produceLoad on a fresh topic.
type produceCase struct {
	produceLoad
	partitions, replication int
}

func (p produceCase) run(tg *target, duration time.Duration) ([]metric, error) {
	t, remove, err := makeTopic(tg, p.partitions, p.replication, p.timeout)
	if err != nil {
		return nil, err
	}
	p.topic, p.duration = t, duration
	m := startMeter(tg.pids)
	out, err := p.produceLoad.run()
	if err != nil {
		return nil, fmt.Errorf("%w (topic %s is left in place)", err, t.name)
	}
	u, err := m.stop()
	if err != nil {
		return nil, err
	}
	figures := append(latencies("ack", &out.latency), u.metrics(out.batches*int64(len(p.batch)), out.batches*int64(p.records), out.wall)...)
	if p.rate > 0 {
		figures = append(figures, metric{"send lag p99 ms", ms(out.lag.at(0.99))})
	}
	return figures, remove()
}
