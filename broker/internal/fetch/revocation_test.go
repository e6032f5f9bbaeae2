package fetch

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

func TestParkedFetchReturnsNoRecordsAfterReadIsDenied(t *testing.T) {
	for _, kind := range []string{"without a session", "with a session", "holding too few bytes"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, body := newConsumerSession(t), datatest.FetchRequest(18, "a", 0)
				body.MaxWaitMillis, body.MinBytes = 60_000, 1
				switch kind {
				case "with a session":
					body.SessionID, body.SessionEpoch, body.Topics = s.id, s.epoch, nil
				case "holding too few bytes":
					s.w.Append("a", 1)
					body.MinBytes = 1 << 10
				}
				loaded := make(chan struct{})
				close(loaded)
				guard := access.New(access.Config{
					Authorizer: auth.Authorizer{AllowIfNoACL: true}, Image: s.w.fetch.images.Image, Loaded: loaded, Log: zerolog.Nop(),
				})
				api := guard.Protect(protocol.BrokerListener, []server.API{server.Serve(kmsg.Fetch, s.w.fetch.Handle)})[0]
				answer := api.Serve(t.Context(), s.w.Request(body))
				go func() {
					synctest.Wait()
					s.w.Apply(&record.AccessControlEntry{
						ResourceType: int8(kmsg.ACLResourceTypeTopic), ResourceName: "a", PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
						Principal: "User:*", Host: "*", Operation: int8(kmsg.ACLOperationRead), PermissionType: int8(kmsg.ACLPermissionTypeDeny),
					})
					s.w.Append("a", 1)
				}()
				resp, err := datatest.DecodeResponse(body, datatest.Complete(t.Context(), answer))
				if err != nil {
					t.Fatal(err)
				}
				p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
				got := fmt.Sprintf("%s with %d bytes", protocol.Error(p.ErrorCode), len(p.RecordBatches))
				if want := "TOPIC_AUTHORIZATION_FAILED with 0 bytes"; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			})
		})
	}
}
