package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

// lineFormat says how a line of input becomes a record.
type lineFormat struct {
	key        admin.Bytes
	separator  string
	headers    []admin.Header
	tombstones bool
}

func newProduceCommand() *cobra.Command {
	var flags clusterFlags
	var options admin.ProduceOptions
	var format lineFormat
	var partition int32
	var key string
	var headers []string
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Produce a record for each line of standard input",
		Long: `Produce a record for each line of standard input, idempotently and with acks=all. Lines
end in LF or CRLF. Keys choose the partition as with Kafka's producer. The topic must exist.

The command stops at the first record that fails, and says how many were acknowledged.`,
		Example: `  echo hello | klamm topic produce greetings
  printf 'eur=1.08\ngbp=\n' | klamm topic produce prices --key-separator = --tombstones`,
		Args: oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			options.Topic = args[0]
			if cmd.Flags().Changed("partition") {
				options.Partition = &partition
			}
			if cmd.Flags().Changed("key") {
				if format.key = []byte(key); format.separator != "" {
					return usagef("%s takes one of --key and --key-separator", cmd.CommandPath())
				}
			}
			for _, header := range headers {
				name, value, ok := strings.Cut(header, "=")
				if !ok {
					return usagef("--header %q: expected KEY=VALUE", header)
				}
				format.headers = append(format.headers, admin.Header{Key: name, Value: []byte(value)})
			}
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				count, err := format.produce(ctx, c, options, cmd.InOrStdin())
				if err != nil && count > 0 {
					return fmt.Errorf("%w; %d record(s) were produced", err, count)
				} else if err != nil {
					return err
				}
				if flags.asJSON {
					return writeJSON(cmd.OutOrStdout(), map[string]int64{"produced": count})
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "produced %d record(s) to %s\n", count, options.Topic)
				return err
			})
		},
	}
	flags.register(cmd)
	cmd.Flags().StringVarP(&key, "key", "k", "", "key of all records")
	cmd.Flags().StringVarP(&format.separator, "key-separator", "K", "", "text between the key and the value in each line")
	cmd.Flags().BoolVar(&format.tombstones, "tombstones", false, "send an empty value as null, which deletes its key from a compacted topic")
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "header of all records, as KEY=VALUE (repeatable)")
	cmd.Flags().Int32VarP(&partition, "partition", "p", 0, "partition of all records (default by key)")
	cmd.Flags().StringVarP(&options.Compression, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	return cmd
}

func (f lineFormat) produce(ctx context.Context, c *admin.Client, options admin.ProduceOptions, in io.Reader) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The buffer lets the reader run ahead; it waits when the buffer is full.
	records, read := make(chan admin.Record, 16), make(chan error, 1)
	// A read of standard input cannot be interrupted. After an error it ends with the process.
	go func() {
		defer close(records)
		read <- f.read(ctx, in, records)
	}()
	count, err := c.Produce(ctx, options, records)
	if err != nil {
		return count, err
	}
	return count, <-read
}

func (f lineFormat) read(ctx context.Context, in io.Reader, records chan<- admin.Record) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 64<<10), admin.MaxRecordBytes)
	number := 1
	for ; lines.Scan(); number++ {
		r := admin.Record{Key: f.key, Value: bytes.Clone(lines.Bytes()), Headers: f.headers}
		if f.separator != "" {
			var found bool
			if r.Key, r.Value, found = bytes.Cut(r.Value, []byte(f.separator)); !found {
				return fmt.Errorf("line %d has no key separator %q", number, f.separator)
			}
		}
		if f.tombstones && len(r.Value) == 0 {
			r.Value = nil
		}
		select {
		case records <- r:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("line %d is longer than %d MiB", number, admin.MaxRecordBytes>>20)
	}
	return lines.Err()
}
