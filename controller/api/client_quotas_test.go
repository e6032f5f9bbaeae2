package api

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func lookupHost(_ context.Context, host string) ([]string, error) {
	if host != "known.test" {
		return nil, errors.New("no such host")
	}
	return []string{"127.0.0.1"}, nil
}

func TestNewIPQuotaNeedsAHostThatResolves(t *testing.T) {
	n := newNode(t)
	n.join()
	const key = "connection_creation_rate"
	entry := func(host string, remove bool) kmsg.AlterClientQuotasRequestEntry {
		return kmsg.AlterClientQuotasRequestEntry{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "ip", Name: &host}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: 5, Remove: remove}},
		}
	}
	restored := entry("restored.test", false)
	wire.Restored.Set(&restored.UnknownTags, nil)
	req := &kmsg.AlterClientQuotasRequest{Version: 1, Entries: []kmsg.AlterClientQuotasRequestEntry{
		entry("unknown.test", false), entry("known.test", false), entry("127.0.0.1", false), entry("gone.test", true), restored,
	}}
	got := make(map[string]protocol.Error)
	for _, result := range forwarded[*kmsg.AlterClientQuotasResponse](n, req).Entries {
		got[*result.Entity[0].Name] = protocol.Error(result.ErrorCode)
	}
	want := map[string]protocol.Error{
		"unknown.test":  protocol.ErrInvalidRequest,
		"known.test":    protocol.None,
		"127.0.0.1":     protocol.None,
		"gone.test":     protocol.None,
		"restored.test": protocol.None,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, stored := n.machine.Image().Quota(metadata.QuotaEntity{{Type: "ip", Name: new("unknown.test")}}, key); stored {
		t.Error("the refused quota is stored")
	}
}
