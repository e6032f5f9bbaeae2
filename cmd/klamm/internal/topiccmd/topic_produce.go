package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

// produceFlags are the flags of klamm topic produce.
type produceFlags struct {
	cli.ClusterFlags
	options                admin.ProduceOptions
	format                 inputFormat
	partition              int32
	input, key, separator  string
	headers                []string
	repartition            bool
	resetTimestamps        bool
	delimiter, registry    string
	keySchema, valueSchema decode.Choice
	encode, eraseKeys      bool
	proto                  cli.ProtoFlags
	maxMemory              string
}

func newProduceCommand() *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use:   "produce TOPIC[/PARTITION]",
		Short: "Produce a record for each line of standard input, or for each file",
		Long: `Produce a record for each line of standard input, idempotently and with acks=all. The topic
must exist.

A key chooses its partition by murmur2, the hash of Kafka's Java producer. Clients that are built on
librdkafka, such as kcat and confluent-kafka for Python, use CRC-32 by default. A tombstone deletes
its key only in its own partition, and only if the key has the same bytes. To erase keys, find their
records with klamm topic consume --json, and pass that output to --erase-keys.

--file sends a whole file as one value, and --delimiter splits the input at another text.

With --input json, the input has objects as klamm topic consume --json or kcat -J prints them: on
a line each, formatted, or in an array. The record keeps its key, value, headers, timestamp and
partition. Only "value" is required; it may be a string or other JSON. To copy a topic, consume it
with --read-committed. Otherwise the records of aborted transactions become ordinary records.

--encode turns JSON, as klamm topic consume --decode prints it, into Avro or Protobuf. For JSON
Schema it adds the schema's ID, and does not validate the JSON. Values use the latest schema of the
subject TOPIC-value. Keys use that of TOPIC-key, if it exists. Without --encode, the command warns
if the profile's registry has such a subject. --proto-file writes Protobuf without a registry, and
therefore without a schema's ID.

With both --input json and --encode, the fields "decodedKey" and "decodedValue" are encoded where
the input has them. A Protobuf record keeps its message type. Without --encode, the command ignores
these two fields. To correct a record, consume it with --decode --json, edit its "decodedValue",
and add --key-schema none and --reset-timestamps here. The key then keeps its bytes and its
partition, so ignore a warning about its hash.

Lines end in LF, CRLF or CR. The command skips a byte order mark, and refuses UTF-16. It skips
blank lines with --key-separator or --encode; otherwise they are empty values. It stops at
the first record that fails, and says how many were acknowledged.`,
		Example: `  echo hello | klamm topic produce greetings
  printf 'eur=1.08\ngbp=\n' | klamm topic produce prices --key-separator = --tombstones
  klamm topic produce orders --key 4711 --file order.json
  echo '{"id":1,"price":19.99}' | klamm topic produce payments --schema-registry http://localhost:8081
  klamm topic consume customers -e --filter key=c7 --json | klamm topic produce customers --erase-keys
  klamm topic consume orders -e --read-committed --json | klamm topic produce orders-copy --input json`,
		Args: cli.OneArg("topic"), ValidArgsFunction: cli.CompleteFirst(f.CompleteTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(cmd); err != nil {
				return err
			}
			return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error { return f.run(ctx, cmd, c, args[0]) })
		},
	}
	f.Register(cmd)
	cmd.Flags().StringVarP(&f.input, "input", "i", "text", "format of the input: text, or json for records as klamm topic consume --json prints them")
	cmd.Flags().StringArrayVar(&f.format.files, "file", nil, "file to send as one value, or - for all of standard input (repeatable)")
	cmd.Flags().StringVarP(&f.delimiter, "delimiter", "D", "", `text that ends a record instead of the end of a line; it may have \n and \xNN`)
	cmd.Flags().BoolVar(&f.encode, "encode", false, "encode JSON by the topic's schemas; "+decode.URLKey+" in the profile names the registry")
	cmd.Flags().StringVar(&f.registry, "schema-registry", "", "URL of a schema registry; implies --encode")
	cmd.Flags().StringVar(&f.valueSchema.Schema, "value-schema", "", "schema of the values: an ID, SUBJECT[@VERSION], topic or none; implies --encode")
	cmd.Flags().StringVar(&f.keySchema.Schema, "key-schema", "", "schema of the keys: an ID, SUBJECT[@VERSION], topic or none; implies --encode")
	cmd.Flags().StringVar(&f.valueSchema.Message, "value-message", "", "Protobuf message type of the values (default the schema's first)")
	cmd.Flags().StringVar(&f.keySchema.Message, "key-message", "", "Protobuf message type of the keys (default the schema's first)")
	f.proto.RegisterFiles(cmd)
	cmd.Flags().BoolVar(&f.eraseKeys, "erase-keys", false, "send a tombstone for the key of each record in the output of klamm topic consume --json, to its partition")
	cmd.Flags().StringVarP(&f.key, "key", "k", "", "key of all records")
	cmd.Flags().StringVarP(&f.separator, "key-separator", "K", "", `text between the key and the value in each line; it may have \t and \xNN`)
	cmd.Flags().BoolVar(&f.format.tombstones, "tombstones", false, "send an empty value as null, which deletes its key from that partition of a compacted topic")
	cmd.Flags().StringArrayVarP(&f.headers, "header", "H", nil, "header of all records, as KEY=VALUE (repeatable)")
	cmd.Flags().Int32VarP(&f.partition, "partition", "p", 0, "partition of all records (by default, the murmur2 hash of each key chooses it)")
	cmd.Flags().BoolVar(&f.repartition, "repartition", false, "with --input json, choose the partitions by the murmur2 hash of the keys instead of keeping them")
	cmd.Flags().BoolVar(&f.resetTimestamps, "reset-timestamps", false, "with --input json, give the records the current time instead of keeping their timestamps")
	cmd.Flags().StringVarP(&f.options.Compression, "compression", "z", "none", "compression of the batches: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().StringVar(&f.maxMemory, "max-memory", "256MiB", "refuse JSON input that would take more memory than this to parse or encode")
	return cmd
}

func (f *produceFlags) parse(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	if err := f.parseSchemas(cmd); err != nil {
		return err
	}
	switch f.format.json = f.input == "json"; {
	case !f.format.json && f.input != "text":
		return cli.Usagef("--input %q: expected text or json", f.input)
	case f.format.json && (given("key") || f.separator != "" || f.format.tombstones):
		return cli.Usagef("--input json excludes --key, --key-separator and --tombstones")
	case given("file") && (f.format.json || f.separator != "" || given("delimiter")):
		return cli.Usagef("--file sends a file as one value, so it excludes --input json, --key-separator and --delimiter; to read records from a file, write < FILE")
	case given("delimiter") && (f.format.json || f.delimiter == ""):
		return cli.Usagef("--delimiter takes a text, and excludes --input json")
	case given("key") && f.separator != "":
		return cli.Usagef("%s takes one of --key and --key-separator", cmd.CommandPath())
	case given("key"):
		f.format.key = []byte(f.key)
	case f.separator != "":
		f.format.separator = []byte(grammar.Escapes(f.separator))
	}
	memory, err := grammar.Size(f.maxMemory)
	f.format.memory = produceMemory(memory)
	if err != nil || f.format.memory < defaultProduceMemory {
		return cli.Usagef("--max-memory %s: expected a size of at least 256MiB", f.maxMemory)
	}
	if given("partition") {
		f.options.Partition = &f.partition
	}
	f.options.KeepTimestamps, f.options.KeepPartitions = f.format.json && !f.resetTimestamps, f.format.json && !f.repartition
	for _, header := range f.headers {
		name, value, ok := strings.Cut(header, "=")
		if !ok {
			return cli.Usagef("--header %q: expected KEY=VALUE", header)
		}
		f.format.headers = append(f.format.headers, admin.Header{Key: name, Value: []byte(value)})
	}
	if given("delimiter") {
		f.format.delimiter = []byte(grammar.Escapes(f.delimiter))
	} else if !given("input") {
		f.format.warn = func(text string) { cli.Warnf(cmd, "%s", text) }
	}
	// A misspelt name must not leave only some of the files produced.
	for _, path := range f.format.files {
		if _, err := os.Stat(path); err != nil && path != "-" {
			return cli.Usagef("--file: %w", err)
		}
	}
	return nil
}

func (f *produceFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Client, target string) (err error) {
	var partitions []int32
	switch f.options.Topic, partitions, err = c.ResolveTopic(ctx, target); {
	case err != nil:
		return err
	case len(partitions) > 1 || (len(partitions) == 1 && f.options.Partition != nil):
		return cli.Usagef("%s takes at most one partition", cmd.CommandPath())
	case len(partitions) == 1 && strings.HasPrefix(target, f.options.Topic+"-"):
		// A misspelt or deleted topic must not send its records to another.
		return fmt.Errorf("there is no topic %q; for the partition, write %s/%d", target, f.options.Topic, partitions[0])
	case len(partitions) == 1 && f.eraseKeys:
		return cli.Usagef("--erase-keys sends each tombstone to the partition of its record, so name only the topic")
	case len(partitions) == 1:
		f.options.Partition = &partitions[0]
	}
	if f.encode {
		if err := f.loadEncoder(ctx, cmd); err != nil {
			return err
		}
	}
	if f.eraseKeys { // The keys and partitions are those of stored records, and need no check.
		f.format.erase = (&eraser{topic: f.options.Topic}).erase
		warnUnlessCompacted(ctx, cmd, c, f.options.Topic)
	} else if f.format.check, err = f.recordCheck(ctx, cmd, c); err != nil {
		return err
	}
	defer limitHeap(f.format.memory.heapBytes())()
	count, err := f.format.produce(ctx, c, f.options, cmd.InOrStdin())
	if err != nil && count > 0 {
		return fmt.Errorf("%w; %d record(s) were produced", err, count)
	} else if err != nil {
		return err
	} else if f.eraseKeys && count == 0 {
		return errors.New("the input has no record, so no key was erased; check the search that should find the records")
	}
	if f.JSON {
		return cli.WriteJSON(cmd.OutOrStdout(), map[string]int64{"produced": count})
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "produced %d record(s) to %s\n", count, f.options.Topic)
	return err
}

// recordCheck returns a function that prints the warnings for a record.
func (f *produceFlags) recordCheck(ctx context.Context, cmd *cobra.Command, c *admin.Client) (func(admin.Record), error) {
	schemaWarnings := f.schemaWarnings(ctx, cmd)
	warnings, err := c.ProduceWarnings(ctx, f.options)
	return func(r admin.Record) {
		for _, warning := range append(warnings(r), schemaWarnings(&r)...) {
			cli.Warnf(cmd, "%s", warning)
		}
	}, err
}

func (f inputFormat) produce(ctx context.Context, c *admin.Client, options admin.ProduceOptions, in io.Reader) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The records have no buffer, because each may be as large as admin.MaxRecordBytes.
	records, read := make(chan admin.Record), make(chan error, 1)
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
