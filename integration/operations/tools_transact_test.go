//go:build integration

package operations

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/integration/internal/txntest"
)

// transact runs the directive of that name, with a new producer.
func (s *session) transact(d *datadriven.TestData) error {
	var id, end string
	d.ScanArgs(s.t, "id", &id)
	d.MaybeScanArgs(s.t, "end", &end)
	version := txntest.V2
	if d.HasArg("v1") || d.HasArg("hanging") {
		version = txntest.V1
	}
	p := txntest.Start(s.node.World(), id, version)
	write := p.Send
	if d.HasArg("hanging") {
		write = p.Hang
	}
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		if len(words) < 3 {
			return fmt.Errorf("%q is not TOPIC PARTITION VALUE", line)
		}
		partition, err := strconv.ParseInt(words[1], 10, 32)
		if err != nil {
			return err
		}
		write(words[0], int32(partition), words[2:]...)
	}
	switch end {
	case "":
	case "commit":
		p.Commit()
		p.AwaitState("CompleteCommit")
	case "abort":
		p.Abort()
		p.AwaitState("CompleteAbort")
	default:
		return fmt.Errorf("end=%s is neither commit nor abort", end)
	}
	return nil
}
