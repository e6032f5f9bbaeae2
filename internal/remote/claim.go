package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

// A copy of a cluster's disks has the same leader epochs, so a fence does not stop it. A writer
// therefore puts a claim with its own ID before it writes anything else, and lists the claims of its
// epoch. Of two writers, at least the later one sees the other's claim.

const claimFolder = "writers/"

// ErrSecondWriter means that another process has written in a Writer's leader epoch. It is final for the Writer.
var ErrSecondWriter = errors.New("a second writer has used the partition's remote log")

func claimPrefix(epoch protocol.LeaderEpoch) string { return fmt.Sprintf(claimFolder+"%d.", epoch) }

// parseClaimName returns the leader epoch of a claim.
func parseClaimName(name string) (epoch protocol.LeaderEpoch, ok bool) {
	_, err := fmt.Sscanf(name, claimFolder+"%d.", &epoch)
	return epoch, err == nil
}

// claim reserves the writer's epoch.
func (w *Writer) claim(ctx context.Context) error {
	if w.claimed {
		return nil
	}
	if err := w.put(ctx, claimPrefix(w.Epoch)+w.WriterID.String(), objectstore.Bytes(nil)); err != nil {
		return err
	}
	err := w.checkClaims(ctx)
	w.claimed = err == nil
	return err
}

// checkClaims fails if another writer has claimed this one's epoch.
func (w *Writer) checkClaims(ctx context.Context) error {
	prefix := w.Prefix + claimPrefix(w.Epoch)
	claims, err := w.Store.List(ctx, objectstore.Query{Prefix: prefix})
	if err != nil {
		return err
	}
	for _, o := range claims {
		if strings.TrimPrefix(o.Key, prefix) != w.WriterID.String() {
			w.fenced = fmt.Errorf("%w in this leader's epoch, as %s shows", ErrSecondWriter, o.Key)
		}
	}
	return w.fenced
}
