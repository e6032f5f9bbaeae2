// This program starts IMAGE several times with Testcontainers' Kafka module, and prints one line for each.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/testcontainers/testcontainers-go/wait"
	"github.com/twmb/franz-go/pkg/kgo"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	image := os.Args[1]
	starts, err := strconv.Atoi(os.Args[2])
	check(err)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	startEmpty(ctx, image) // the library's first container also connects to the engine
	for range starts {
		result := struct {
			EmptyMs, RecordMs int64
			Consumed          string
		}{EmptyMs: startEmpty(ctx, image)}
		result.RecordMs, result.Consumed = startKafka(ctx, image)
		check(json.NewEncoder(os.Stdout).Encode(result))
	}
}

func startEmpty(ctx context.Context, image string) (ms int64) {
	began := time.Now()
	empty, err := testcontainers.Run(ctx, image, testcontainers.WithCmd("sh", "-c", "echo ready; sleep 300"), testcontainers.WithWaitStrategy(wait.ForLog("ready")))
	check(err)
	ms = time.Since(began).Milliseconds()
	check(empty.Terminate(ctx))
	return ms
}

func startKafka(ctx context.Context, image string) (ms int64, consumed string) {
	began := time.Now()
	container, err := kafka.Run(ctx, image)
	check(err)
	brokers, err := container.Brokers(ctx)
	check(err)
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.AllowAutoTopicCreation())
	check(err)
	check(producer.ProduceSync(ctx, &kgo.Record{Topic: "greetings", Value: []byte("hello")}).FirstErr())
	ms = time.Since(began).Milliseconds()
	producer.Close()

	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("greetings"))
	check(err)
	fetches := consumer.PollFetches(ctx)
	check(fetches.Err())
	check(consumer.CommitUncommittedOffsets(ctx))
	consumer.Close()
	check(container.Terminate(ctx))
	return ms, string(fetches.Records()[0].Value)
}
