package klamm_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm"
)

func ExampleStart() {
	ctx := context.Background()
	node, err := klamm.Start(ctx, klamm.Config{})
	if err != nil {
		panic(err)
	}
	defer node.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addrs()...), kgo.ConsumeTopics("greetings"), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		panic(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "greetings"); err != nil {
		panic(err)
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "greetings", Value: []byte("hello")}).FirstErr(); err != nil {
		panic(err)
	}
	client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { fmt.Printf("%s\n", r.Value) })
	// Output: hello
}
