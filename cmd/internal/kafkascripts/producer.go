package kafkascripts

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire"
)

var producerSyntax = syntax{
	flags: map[string]arity{
		"bootstrap-server": oneValue, "broker-list": oneValue, "command-config": oneValue, "producer.config": oneValue,
		"topic": oneValue, "property": repeatable,
	},
	alternative: "klamm topic produce",
}

// consoleProducer produces a record for each line of the standard input.
func consoleProducer(ctx context.Context, args []string, s Streams) error {
	line, err := producerSyntax.parse(args)
	if err != nil {
		return err
	}
	topic := line.value("topic")
	if topic == "" {
		return errors.New("expected --topic")
	}
	separator, err := keySeparator(line)
	if err != nil {
		return err
	}
	c, err := newCluster(line.value("bootstrap-server", "broker-list"), line.value("command-config", "producer.config"), s)
	if err != nil {
		return err
	}
	// Kafka's producer lets the broker create a missing topic, and admin's does not.
	if _, err := c.awaitMetadata(ctx, hasSettledTopics, topic); err != nil {
		return fmt.Errorf("topic %q: %w", topic, err)
	}
	client, err := admin.New(c.Config)
	if err != nil {
		return err
	}
	defer client.Close()

	records, read := make(chan admin.Record), make(chan error, 1)
	// A read of the standard input cannot be interrupted. After an error, it ends with the process.
	go func() {
		defer close(records)
		read <- readRecords(s.In, separator, records)
	}()
	if _, err := client.Produce(ctx, admin.ProduceOptions{Topic: topic}, records); err != nil {
		return err
	}
	return <-read
}

// hasSettledTopics fails while a retry may help. Produce reports the permanent errors.
func hasSettledTopics(resp *kmsg.MetadataResponse) error {
	for _, t := range resp.Topics {
		if wire.IsRetriable(t.ErrorCode) {
			return kerr.ErrorForCode(t.ErrorCode)
		}
	}
	return nil
}

// keySeparator returns the text between the key and the value, or "" if the lines have no keys.
func keySeparator(line commandLine) (string, error) {
	properties, err := line.assignments("property")
	if err != nil {
		return "", err
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if key != "parse.key" && key != "key.separator" {
			return "", fmt.Errorf("klamm's image does not support --property %s, only parse.key and key.separator; use %s", key, producerSyntax.alternative)
		}
	}
	if !strings.EqualFold(strings.TrimSpace(properties["parse.key"]), "true") {
		return "", nil
	}
	return cmp.Or(properties["key.separator"], "\t"), nil
}

func readRecords(in io.Reader, separator string, records chan<- admin.Record) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, admin.MaxRecordBytes)
	number := 1
	for ; lines.Scan(); number++ {
		record := admin.Record{Value: bytes.Clone(lines.Bytes())}
		if separator != "" {
			key, value, found := bytes.Cut(record.Value, []byte(separator))
			if !found {
				return fmt.Errorf("line %d lacks the key separator %q", number, separator)
			}
			record.Key, record.Value = key, value
		}
		records <- record
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read line %d: %w", number, err)
	}
	return nil
}
