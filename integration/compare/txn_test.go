package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTransactionalBatchIsValid(t *testing.T) {
	b := appendBatch(nil, []byte("one"), []byte("two"))
	markTransactional(b, 1<<40, 7)
	var got kmsg.RecordBatch
	if err := got.ReadFrom(b); err != nil {
		t.Fatal(err)
	}
	if got.Attributes != transactionalBit || got.ProducerID != 1<<40 || got.ProducerEpoch != 7 || got.FirstSequence != 0 || isMarker(b) {
		t.Errorf("batch header: %+v", got)
	}
	if want := crc32.Checksum(b[batchAttrsAt:], castagnoli); uint32(got.CRC) != want {
		t.Errorf("checksum %x, want %x", got.CRC, want)
	}
}

func TestTransactionIsVisibleWithItsLastBatch(t *testing.T) {
	commits := newCommitTracker(2)
	commits.begin(1)
	commits.see(1)
	if err := commits.awaitVisible(t.Context(), 0); err == nil || commits.visible.n != 0 {
		t.Errorf("after one of two batches: %d visible, error %v", commits.visible.n, err)
	}
	commits.see(1)
	if err := commits.awaitVisible(t.Context(), 0); err != nil || commits.err != nil || commits.visible.n != 1 {
		t.Errorf("after both batches: %d visible, errors %v and %v", commits.visible.n, err, commits.err)
	}
	if commits.see(2); commits.err == nil {
		t.Error("a batch that is visible before its commit is not an error")
	}
}

func TestOnlyRetriableErrorsAreRetried(t *testing.T) {
	for failure, want := range map[error]int64{
		kerr.ConcurrentTransactions: 1, kerr.NotCoordinator: 1, io.EOF: 1,
		kerr.ProducerFenced: 0, fmt.Errorf("EndTxn: %w", errUnsupported): 0,
	} {
		c := &clusterClient{patience: time.Minute}
		err := c.retry("step", func() error {
			if c.retries == 0 {
				return failure
			}
			return nil
		})
		if c.retries != want || (err == nil) != (want == 1) {
			t.Errorf("%v: %d retries and error %v, want %d retries", failure, c.retries, err, want)
		}
	}
}

func TestTxnRefusesClusterWithoutVersion2(t *testing.T) {
	_, err := txnLoad{timeout: 5 * time.Second}.run(startFloor(t), time.Second)
	if err == nil || !strings.Contains(err.Error(), "transaction.version is 0") {
		t.Errorf("error %v, want one about transaction.version", err)
	}
}
