package cleanmark

import (
	"errors"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestRenewChangesOnlyThePreviousMark(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct{ found, previous, want protocol.BrokerEpoch }{
		"the logs were not opened":           {7, 7, 9},
		"the logs were opened":               {none, 7, none},
		"the previous shutdown was unclean":  {none, none, none},
		"another directory has another mark": {7, none, 7},
	} {
		mem := vfs.NewMem()
		err := errors.Join(mem.Mkdir("/d"), mem.SyncDir("/"))
		if c.found != none {
			err = errors.Join(err, Write(mem, "/d", c.found))
		}
		if err = errors.Join(err, Renew(mem, "/d", c.previous, 9)); err != nil {
			t.Fatal(err)
		}
		epoch, clean, err := Read(mem.Crash(nil), "/d")
		if err != nil || epoch != c.want || clean != (c.want != none) {
			t.Errorf("%s: got epoch %d, clean %t and %v; want epoch %d", name, epoch, clean, err, c.want)
		}
	}
}
