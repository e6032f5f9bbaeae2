package role

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

func TestARefusedShareFetchEndsWhenASessionCloses(t *testing.T) {
	withBroker(t, "group.share.max.share.sessions=1 group.share.max.size=1", func(t *testing.T, n *node) {
		connect := func() *client.Conn {
			conn, err := client.Dial(t.Context(), brokerAddress, client.Config{Dial: n.dial})
			n.must(err)
			return conn
		}
		open := func(conn *client.Conn, member string) error {
			resp, err := conn.Request(t.Context(), &kmsg.ShareFetchRequest{GroupID: new("g"), MemberID: &member, MaxWaitMillis: 5000})
			if err != nil {
				return err
			}
			if code := resp.(*kmsg.ShareFetchResponse).ErrorCode; code != 0 {
				return protocol.Error(code)
			}
			return nil
		}
		first, second := connect(), connect()
		defer second.Close()
		n.must(open(first, "a"))

		refusal := make(chan error, 1)
		go func() { refusal <- open(second, "b") }()
		synctest.Wait()
		if len(refusal) > 0 {
			t.Error("the refusal has not waited, although no session is free")
		}
		first.Close()
		synctest.Wait()
		if len(refusal) == 0 {
			t.Error("the refusal still waits, although a session is free")
		}
		err := <-refusal
		if protocol.CodeOf(err) != protocol.ErrShareSessionLimitReached {
			t.Errorf("got %v, want SHARE_SESSION_LIMIT_REACHED", err)
		}
		n.must(open(second, "b"))
	})
}
