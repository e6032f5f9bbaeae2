package crowd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	recordsPerSecond = 60
	// slowAfter is the longest wait of normal service. A node with a fraction of a core pauses for 100 ms at a time.
	slowAfter = 500 * time.Millisecond
	// normalFor is for how long no record may have been slow until service counts as normal.
	normalFor = 2 * time.Second
)

// ApplicationOptions are those that the producer of an Application needs.
var ApplicationOptions = []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)}

// Application writes 60 numbered records a second with acks=all, to the partitions of a topic in turn.
type Application struct {
	stop func()

	mu           sync.Mutex
	sent         int
	acknowledged []string
	longestWait  time.Duration
	lastSlow     time.Time // when the last slow record was acknowledged
}

// StartApplication returns once the service is normal. The caller closes the producer after Stop.
func StartApplication(ctx context.Context, producer *kgo.Client, topic string, partitions int) (*Application, error) {
	sending, cancel := context.WithCancel(context.Background())
	var sender sync.WaitGroup
	a := &Application{stop: func() { cancel(); sender.Wait() }}
	sender.Go(func() {
		for began := time.Now(); wait.Sleep(sending, time.Until(began.Add(time.Second*time.Duration(a.sent)/recordsPerSecond))); {
			a.send(producer, &kgo.Record{Topic: topic, Partition: int32(a.sent % partitions), Value: fmt.Append(nil, a.sent)})
		}
	})
	if _, isNormal := a.AwaitNormalService(ctx); !isNormal {
		a.Stop()
		return nil, fmt.Errorf("the application gets no normal service before the overload: %w", ctx.Err())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.longestWait = 0
	return a, nil
}

func (a *Application) send(producer *kgo.Client, record *kgo.Record) {
	a.mu.Lock()
	a.sent++
	a.mu.Unlock()
	began := time.Now()
	producer.TryProduce(context.Background(), record, func(record *kgo.Record, err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		waited := time.Since(began)
		a.longestWait = max(a.longestWait, waited)
		if waited > slowAfter {
			a.lastSlow = time.Now()
		}
		if err == nil {
			a.acknowledged = append(a.acknowledged, string(record.Value))
		}
	})
}

// Progress is what an Application has done so far.
type Progress struct {
	Sent int
	// Acknowledged has the values of the acknowledged records.
	Acknowledged []string
	// LongestWait is that of the records that have had a response.
	LongestWait time.Duration
}

// Progress returns what the application has done so far.
func (a *Application) Progress() Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Progress{a.sent, a.acknowledged, a.longestWait}
}

// AwaitNormalService returns how long records have stayed slow. If ctx ends first, it returns the time until then.
func (a *Application) AwaitNormalService(ctx context.Context) (_ time.Duration, isNormal bool) {
	began := time.Now()
	for wait.Sleep(ctx, 100*time.Millisecond) {
		a.mu.Lock()
		slowFor, pending := max(a.lastSlow.Sub(began), 0), a.sent-len(a.acknowledged)
		a.mu.Unlock()
		if time.Since(began) > slowFor+normalFor && float64(pending) < recordsPerSecond*slowAfter.Seconds() {
			return slowFor, true
		}
	}
	return time.Since(began), false
}

// Stop sends no further record.
func (a *Application) Stop() { a.stop() }
