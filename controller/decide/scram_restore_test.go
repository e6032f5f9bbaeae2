package decide

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestRestoredScramKeys(t *testing.T) {
	type upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	restored := func(mechanism int8, keyBytes int, salted ...byte) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		u := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "carol", Mechanism: mechanism, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: salted}
		wire.ScramKeys.Set(&u.UnknownTags, append(bytes.Repeat([]byte{1}, keyBytes), bytes.Repeat([]byte{2}, keyBytes)...))
		return u
	}
	delta := imagetest.Delta(t, metadata.Empty(), &record.FeatureLevel{Name: "metadata.version", Level: 21})
	img := delta.Apply(0, 0, 0)
	for name, test := range map[string]struct {
		upsertions upsertions
		records    int
		code       protocol.Error
	}{
		"both mechanisms":     {upsertions{restored(1, 32), restored(2, 64)}, 2, protocol.None},
		"one of them twice":   {upsertions{restored(1, 32), restored(1, 32)}, 0, protocol.ErrDuplicateResource},
		"a short second key":  {upsertions{restored(1, 32), restored(2, 32)}, 0, protocol.ErrUnacceptableCredential},
		"no keys":             {upsertions{restored(1, 0)}, 0, protocol.ErrUnacceptableCredential},
		"keys and a password": {upsertions{restored(1, 32, 7)}, 0, protocol.ErrUnacceptableCredential},
	} {
		records, resp := AlterUserScramCredentials(img, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: test.upsertions})
		if len(records) != test.records || len(resp.Results) != 1 || protocol.Error(resp.Results[0].ErrorCode) != test.code {
			t.Errorf("%s: got %d records and %+v", name, len(records), resp.Results)
		}
		for _, rec := range records {
			if c := rec.(*record.UserScramCredential); slices.Max(c.StoredKey) != 1 || slices.Min(c.ServerKey) != 2 {
				t.Errorf("%s: got the keys %x and %x", name, c.StoredKey, c.ServerKey)
			}
		}
	}
}
