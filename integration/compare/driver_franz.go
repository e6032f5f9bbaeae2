package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const franzAbout = `Runs franz-go's producers and consumer at their defaults for compare suite, which sends it
commands on standard input.`

func buildFranz(string) (*exec.Cmd, error) {
	self, err := os.Executable()
	return exec.Command(self, "franz-driver"), err
}

func runFranzDriver(args []string) (err error) {
	if err := parse(flagSet("franz-driver", franzAbout), args); err != nil {
		return err
	}
	c := new(franzClients)
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		switch command, rest, _ := strings.Cut(in.Text(), " "); command {
		case "open":
			c = &franzClients{opened: time.Now()}
			err = c.open(rest)
		case "start":
			err = c.start(rest)
		case "drain":
			c.drain()
		case "report":
			fmt.Print(c.report())
		case "close":
			c.close()
		default:
			err = fmt.Errorf("unknown command %q", command)
		}
		if err != nil {
			return err
		}
		fmt.Println()
	}
	return in.Err()
}

// franzClients implements the commands of a driver, for fixed rates. It serves the
// load with hundreds of producers, where Java's thread for each would leave the servers little CPU.
type franzClients struct {
	topic            string
	opened           time.Time // all other times count from here
	producers        []*kgo.Client
	consumer         *kgo.Client
	sender, receiver sync.WaitGroup
	stopAt           atomic.Int64

	mu                sync.Mutex
	delays            []int64
	arrived, reported int
}

func (c *franzClients) now() int64 { return int64(time.Since(c.opened)) }

func (c *franzClients) open(args string) (err error) {
	var boot string
	var partitions, producers int
	if _, err := fmt.Sscan(args, &boot, &c.topic, &partitions, &producers); err != nil {
		return err
	}
	seeds := kgo.SeedBrokers(strings.Split(boot, ",")...)
	for range producers {
		p, err := kgo.NewClient(seeds)
		if err != nil {
			return err
		}
		c.producers = append(c.producers, p)
		if _, _, err := p.ProducerID(context.Background()); err != nil {
			return err
		}
	}
	listed, err := kadm.NewClient(c.producers[0]).ListEndOffsets(context.Background(), c.topic)
	if err := cmp.Or(err, listed.Error()); err != nil {
		return err
	}
	if c.consumer, err = kgo.NewClient(seeds, kgo.ConsumePartitions(listed.KOffsets())); err != nil {
		return err
	}
	c.receiver.Go(c.receive)
	return nil
}

func (c *franzClients) receive() {
	for {
		fetches := c.consumer.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		if err := fetches.Err(); err != nil {
			log.Fatalf("consume: %v", err)
		}
		c.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			number, due := binary.BigEndian.Uint64(r.Value), binary.BigEndian.Uint64(r.Value[8:])
			if c.delays[number] >= 0 {
				log.Fatalf("record %d is repeated", number)
			}
			c.delays[number] = c.now() - int64(due)
			c.arrived++
		})
		c.mu.Unlock()
	}
}

func (c *franzClients) start(args string) error {
	var rate int64
	if _, err := fmt.Sscan(args, &rate); err != nil || rate < 1 {
		return fmt.Errorf("want a positive rate, got %q", args)
	}
	c.stopAt.Store(math.MaxInt64)
	c.sender.Go(func() { c.send(rate) })
	return nil
}

func (c *franzClients) send(rate int64) {
	const keyBytes, valueBytes = 8, 1024
	random := rand.NewChaCha8([32]byte{}) // franz-go compresses by default, which must not shrink the records
	for due := c.now(); due < c.stopAt.Load(); due += int64(time.Second) / rate {
		time.Sleep(time.Duration(due - c.now()))
		c.mu.Lock()
		number := len(c.delays)
		c.delays = append(c.delays, -1)
		c.mu.Unlock()
		data := make([]byte, valueBytes+keyBytes)
		_, _ = random.Read(data) // it cannot fail
		binary.BigEndian.PutUint64(data, uint64(number))
		binary.BigEndian.PutUint64(data[8:], uint64(due))
		record := &kgo.Record{Topic: c.topic, Key: data[valueBytes:], Value: data[:valueBytes]}
		c.sender.Add(1)
		c.producers[number%len(c.producers)].Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatalf("produce: %v", err)
			}
			c.sender.Done()
		})
	}
}

func (c *franzClients) drain() {
	c.stopAt.Store(c.now())
	// By default, the producers retry for ever.
	defer time.AfterFunc(3*suiteTimeout, func() { log.Fatal("timed out waiting for acknowledgements") }).Stop()
	c.sender.Wait()
	for end := time.Now().Add(suiteTimeout); !c.complete() && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

func (c *franzClients) complete() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.arrived == len(c.delays)
}

func (c *franzClients) report() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	delays := c.delays[c.reported:]
	c.reported = len(c.delays)
	return strings.Trim(fmt.Sprint(delays), "[]")
}

func (c *franzClients) close() {
	var closing sync.WaitGroup
	for _, client := range append(c.producers, c.consumer) {
		closing.Go(client.Close)
	}
	closing.Wait()
	c.receiver.Wait()
}
