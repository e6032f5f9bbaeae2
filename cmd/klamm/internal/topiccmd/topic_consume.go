package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/fieldfilter"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/system"
)

// consumeFlags are the flags of klamm topic consume.
type consumeFlags struct {
	cli.ClusterFlags
	recordFormat
	selection           admin.Selection
	partitions          []int32
	from, until         string
	group, shareGroup   string
	filters, conditions []string
	registry, maxSize   string
	exitAtEnd, decode   bool
	proto               cli.ProtoFlags
	// decodeAdvice says how to decode a record with a schema's ID. It is empty if a registry is known, or the user
	// wants no decoding.
	decodeAdvice string
}

func newConsumeCommand() *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use:   "consume TOPIC[/PARTITION]...",
		Short: "Print the records of topics",
		Long: `Print the value of each record on a line, and wait for more. With --json, each line is an
object that also has the partition, offset, timestamp, key and headers; bytes that are not
UTF-8 appear as {"base64": "..."}. klamm topic produce --input json reads those lines.
Control characters are escaped only on a terminal.

--from and --until take start, end, an offset, -N for N offsets before the end of each
partition, a time such as 2026-01-31T12:00:00Z, or a duration such as 15m. A group continues
at its committed offsets, and commits the records that it has read. It uses --from only for
partitions that have no committed offset.

A record is printed if it passes every --filter:

  TEXT                the key, the value or a header contains the text
  key=TEXT            the key equals the text; likewise value=TEXT and header:NAME=TEXT
  key~REGEXP          the key has a match; likewise value~REGEXP and header:NAME~REGEXP
  header:NAME         the record has that header

--where compares the fields of keys and values that are JSON, or that can be decoded:

  value.total > 100              also ==, !=, <, <= and >=
  value.at > 2h                  a time as for --from; a date, or yesterday, is a whole day in UTC
  key.region == "eu"             a field that is missing equals null
  value.lines[*].sku ~ "^A"      any element has a match of the regular expression

Join comparisons with "and", "or", "not" and parentheses. If --filter or --where cannot read a
record that may match, the command continues, and exits with 1 at the end.

--format takes %t for the topic, %p partition, %o offset, %d timestamp, %k key, %v value,
%K and %V their lengths, and %h{...} for each header. %k{hex}, %v{base64} and
%d{strftime[%F %T]} change the notation. TEXT and the format take \t, \n and \xNN.

--decode prints Avro, Protobuf and JSON Schema as JSON, and likewise the internal topics.
A record that does not fit its schema, or would take too much memory to decode, is printed as it
is, with a warning. Filters see the decoded JSON even without --decode, if the profile names a
registry. With --decode=false, they see only the stored bytes.

--proto-file decodes Protobuf without a registry. If the file has several message types,
--value-message chooses the type. Keys are decoded only with --key-message.`,
		Example: `  klamm topic consume orders --exit-at-end
  klamm topic consume orders/0,3 refunds --from 2h --until 1h --filter key=4711 --json
  klamm topic consume orders -e --where 'value.total > 100 and value.status == "PAID"'
  klamm topic consume orders --schema-registry http://localhost:8081 --format '%p/%o %k %v\n'
  klamm topic consume orders --group my-trial -n 100`,
		ValidArgsFunction: f.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			display := cli.NewReadDisplay(cmd)
			if err := f.parse(cmd, args); err != nil {
				return err
			}
			print, err := f.printer(cmd.OutOrStdout(), f.JSON)
			if err != nil {
				return err
			}
			return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if err := f.resolveTopics(ctx, c, args); err != nil {
					return err
				}
				defer limitHeap(consumeHeapBytes(f.ReadLimit))()
				hint := &schemaHint{out: cmd.ErrOrStderr(), advice: f.decodeAdvice}
				check := truncationCheck{out: cmd.ErrOrStderr(), print: hint.before(print)}
				unreadable := unreadableCheck{out: cmd.ErrOrStderr(), hint: hint, hasOwnReasons: f.selection.DecodeOnlyToMatch}
				unreadable.comparesKeys = slices.ContainsFunc(f.filters, func(text string) bool { return strings.HasPrefix(text, "key=") })
				f.selection.OnUnreadable = unreadable.report
				defer display.Show(c.ReadProgress)()
				err := f.consume(ctx, c, check.handle)
				warnOfHints(cmd, f.selection.Filters)
				return cmp.Or(err, errors.Join(check.result(), unreadable.result()))
			})
		},
	}
	f.ClusterFlags.Register(cmd)
	cmd.Flags().StringVarP(&f.from, "from", "f", "start", "position of the first record")
	cmd.Flags().StringVarP(&f.until, "until", "u", "", "exit before this position, or at the present end if that comes first")
	cmd.Flags().Int32SliceVarP(&f.partitions, "partitions", "p", nil, "partitions to read, separated by commas; an empty list means all")
	cmd.Flags().IntVarP(&f.selection.Limit, "num", "n", 0, "exit after printing this many records")
	cmd.Flags().BoolVarP(&f.exitAtEnd, "exit-at-end", "e", false, "read the partitions in turn, up to their present ends, and exit")
	cmd.Flags().StringVarP(&f.group, "group", "g", "", "consume as a member of this group")
	cmd.Flags().StringVar(&f.shareGroup, "share-group", "", "consume as a member of this share group, and accept what is printed")
	cmd.Flags().BoolVar(&f.selection.ReadCommitted, "read-committed", false, "leave out aborted and open transactions")
	cmd.Flags().StringArrayVar(&f.filters, "filter", nil, "condition that a record must pass (repeatable)")
	cmd.Flags().StringArrayVar(&f.conditions, "where", nil, "condition on JSON or decoded fields, such as 'value.total > 100' (repeatable)")
	cmd.Flags().StringVarP(&f.separator, "key-separator", "K", "", "print the key and this text before the value")
	cmd.Flags().StringVar(&f.layout, "format", "", `text to print for each record, such as '%k %v\n'`)
	cmd.Flags().BoolVarP(&f.decode, "decode", "d", false, "decode keys and values; "+decode.URLKey+" in the profile names the registry")
	cmd.Flags().StringVar(&f.registry, "schema-registry", "", "URL of a schema registry; implies --decode")
	f.proto.RegisterFiles(cmd)
	f.proto.RegisterMessages(cmd, "TYPE or TOPIC=TYPE")
	cmd.Flags().StringVar(&f.maxSize, "max-record-size", "32MiB", "print only the beginning of a compressed record that is larger than this")
	_ = cmd.RegisterFlagCompletionFunc("group", f.CompleteGroups) // the flag exists
	return cmd
}

func (f *consumeFlags) parse(cmd *cobra.Command, args []string) (err error) {
	now, given := time.Now(), cmd.Flags().Changed
	if f.selection.From, err = admin.ParsePosition(f.from, now); err != nil {
		return cli.Usagef("--from: %w", err)
	}
	if given("until") {
		until, err := admin.ParsePosition(f.until, now)
		f.selection.Until, f.exitAtEnd = &until, true
		if err != nil {
			return cli.Usagef("--until: %w", err)
		}
		if until.Before(f.selection.From) {
			return cli.Usagef("--until %s comes before --from %s", f.until, f.from)
		}
	}
	size, err := grammar.Size(f.maxSize)
	if err != nil || size < 1<<20 {
		return cli.Usagef("--max-record-size %s: expected a size of at least 1MiB", f.maxSize)
	}
	f.ReadLimit = int(min(size, math.MaxInt32/2))
	if err := f.parseFilters(cmd); err != nil {
		return err
	}
	if err := cli.CheckTopicSyntax(args); err != nil {
		return err
	}
	switch member := f.group + f.shareGroup; {
	case len(args) == 0:
		return cli.WrongArgs(cmd)
	case given("num") && f.selection.Limit < 1:
		return cli.Usagef("--num must be at least 1, got %d", f.selection.Limit)
	case member != "" && (f.exitAtEnd || len(f.partitions) > 0):
		return cli.Usagef("a group assigns the partitions and their offsets, so it excludes --partitions and --exit-at-end, and --until too; --num ends it")
	case given("share-group") && (f.shareGroup == "" || given("group") || given("from") || len(f.selection.Filters) > 0 || given("read-committed")):
		return cli.Usagef("--share-group takes a name, and excludes --group, --filter, --where, --from and --read-committed; the group's configs " +
			"share.auto.offset.reset and share.isolation.level replace the last two")
	case f.decode || slices.ContainsFunc([]string{"schema-registry", "proto-file", "proto-path", "key-message", "value-message"}, given):
		return f.loadDecoder(cmd, args)
	case !given("decode"):
		f.loadFilterDecoder(cmd)
	}
	return nil
}

func (f *consumeFlags) parseFilters(cmd *cobra.Command) error {
	for _, text := range f.filters {
		filter, err := admin.ParseFilter(text)
		if err != nil {
			return cli.Usage(err)
		}
		f.selection.Filters = append(f.selection.Filters, filter)
		if condition := fieldfilter.Suggest(text); condition != "" {
			cli.Warnf(cmd, "--filter searches for the exact text %q; to compare a field, pass --where %s", text, shellQuote(condition))
		} else if corrected := fieldfilter.CorrectFilter(text); corrected != "" {
			cli.Warnf(cmd, "--filter searches for the exact text %q; to compare a header, pass --filter %s", text, shellQuote(corrected))
		}
	}
	for _, text := range f.conditions {
		filter, err := admin.ParseWhere(text)
		if err != nil {
			if instead := fieldfilter.SuggestFilter(text); instead != "" {
				return cli.Usagef("--where: %w; to search headers or text, pass --filter %s", err, shellQuote(instead))
			}
			return cli.Usagef("--where: %w", err)
		}
		f.selection.Filters = append(f.selection.Filters, filter)
	}
	return nil
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func (f *consumeFlags) loadDecoder(cmd *cobra.Command, topics []string) error {
	decoder, err := f.Decoder(cmd, f.registry)
	if err != nil {
		return err
	}
	if err := f.proto.Load(cmd.Context(), decoder); err != nil {
		return err
	}
	if !decoder.HasRegistry() {
		f.decodeAdvice = registryAdvice
	}
	for _, topic := range topics {
		if !decoder.HasRegistry() && len(f.proto.Files) == 0 && !strings.HasPrefix(grammar.Name(topic, "topic"), "__") {
			return cli.Usagef("decoding %s needs --schema-registry, or %s in the profile; for Protobuf, --proto-file also serves", topic, decode.URLKey)
		}
	}
	f.selection.Decoder = &warningDecoder{Decoder: decoder, out: cmd.ErrOrStderr(), filtered: len(f.selection.Filters) > 0}
	return nil
}

const registryAdvice = "pass --schema-registry URL, or set " + decode.URLKey + " in the profile"

// loadFilterDecoder lets the filters use the profile's registry, although the records are printed undecoded.
func (f *consumeFlags) loadFilterDecoder(cmd *cobra.Command) {
	decoder, err := f.Decoder(cmd, "")
	switch {
	case err != nil: // The properties may be meant for other clients, and most topics need no registry.
		decoder, f.decodeAdvice = new(decode.Decoder), "correct the profile: "+err.Error()
	case decoder.HasRegistry():
		decoder.LimitWaits()
	default:
		f.decodeAdvice = registryAdvice
	}
	if len(f.selection.Filters) > 0 {
		// The user has not asked for the registry, and the filters may not need it.
		f.selection.Decoder, f.selection.DecodeOnlyToMatch = admin.TolerantDecoder(decoder), true
	}
}

// resolveTopics differs from Client.ResolveTopics in that an ambiguous orders-0 is the topic.
func (f *consumeFlags) resolveTopics(ctx context.Context, c *admin.Client, args []string) error {
	topics := make(grammar.Selection)
	for _, arg := range args {
		topic, partitions, err := c.ResolveTopic(ctx, arg)
		switch {
		case err != nil:
			return err
		case partitions != nil && f.partitions != nil:
			return cli.Usagef("%s names partitions, and so does --partitions", arg)
		case partitions == nil:
			partitions = f.partitions
		}
		if err := topics.Add(topic, partitions); err != nil {
			return cli.Usage(err)
		}
	}
	f.selection.Topics = topics
	return nil
}

func (f *consumeFlags) consume(ctx context.Context, c *admin.Client, print func([]admin.Record) error) (err error) {
	if f.exitAtEnd {
		return c.Read(ctx, f.selection, print)
	}
	if f.group+f.shareGroup != "" {
		// SIGPIPE would end the process before it has committed and left its group.
		broken := make(chan os.Signal, 1)
		signal.Notify(broken, syscall.SIGPIPE)
		defer signal.Stop(broken)
	}
	if f.shareGroup != "" {
		err = c.ConsumeShared(ctx, f.selection, f.shareGroup, print)
	} else {
		err = c.Consume(ctx, f.selection, f.group, print)
	}
	if errors.Is(err, system.ErrBrokenPipe) {
		return cli.ExitCode(128 + int(syscall.SIGPIPE)) // what a shell reports for the signal
	}
	return err
}
