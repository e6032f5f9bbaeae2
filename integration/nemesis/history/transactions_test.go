package history

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

func checkTransactions(t *testing.T, d *datadriven.TestData) string {
	var events []Event
	for line := range strings.Lines(d.Input) {
		e, err := parseTransactional(line)
		if err != nil {
			d.Fatalf(t, "%s: %v", strings.TrimSpace(line), err)
		}
		events = append(events, e)
	}
	report := CheckTransactions(events)
	out := report.String() + "\n"
	for _, f := range report.Findings {
		out += f.String() + "\n"
	}
	return out
}

// parseTransactional reads one of these lines:
//
//	send TXN VALUE TOPIC PARTITION
//	copy TXN VALUE TOPIC PARTITION SOURCE
//	commit|committed TXN
//	read CLIENT VALUE TOPIC PARTITION OFFSET
//	final VALUE TOPIC PARTITION OFFSET
func parseTransactional(line string) (e Event, err error) {
	kind, rest, _ := strings.Cut(line, " ")
	e.Kind, e.Offset = Kind(kind), -1
	switch e.Kind {
	case Send:
		_, err = fmt.Sscan(rest, &e.Txn, &e.Value, &e.Topic, &e.Partition)
	case "copy":
		e.Kind = Send
		_, err = fmt.Sscan(rest, &e.Txn, &e.Value, &e.Topic, &e.Partition, &e.Source)
	case Commit, Committed:
		_, err = fmt.Sscan(rest, &e.Txn)
	case Read:
		_, err = fmt.Sscan(rest, &e.Client, &e.Value, &e.Topic, &e.Partition, &e.Offset)
	case Final:
		_, err = fmt.Sscan(rest, &e.Value, &e.Topic, &e.Partition, &e.Offset)
	default:
		err = fmt.Errorf("unknown kind %q", kind)
	}
	return e, err
}
