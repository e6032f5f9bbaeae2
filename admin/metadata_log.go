package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// ReadMetadataLog calls read with the committed metadata log. The source is valid only during
// the call. If a node fails meanwhile, read is called again. The client's timeout applies to each
// request, because a large cluster's log takes longer as a whole.
//
// A klamm broker serves its own copy, without secrets, to a principal with Describe and
// DescribeConfigs on the cluster, on all topics and on all groups. Kafka's brokers do not serve
// the log. The controllers of both serve it whole, and need Alter and ClusterAction on the cluster.
func (c *Client) ReadMetadataLog(ctx context.Context, read func(inspect.Source) error) error {
	return c.with(ctx, func(_ context.Context, conn *client.Conn) error {
		timed := ask.Within(c.cfg.Timeout, conn)
		log := &remoteLog{node: &brokerPages{conn: timed}, ctx: ctx}
		if len(c.cfg.Controllers) > 0 {
			log.node = &controllerPages{conn: timed}
		}
		err := read(log)
		if errors.As(err, new(ask.Timeout)) {
			err = withVoterAdvice(err)
		}
		if _, retry := errors.AsType[nodeError](err); err == nil || retry {
			return err
		}
		return finalError{err}
	})
}

// LogIsStale is MetadataIsStale for the source that ReadMetadataLog passes to its function. It asks
// on the connection that reads the log. It returns false for the active controller and for files.
func LogIsStale(src inspect.Source) (bool, error) {
	log, ok := src.(*remoteLog)
	if !ok {
		return false, nil
	}
	broker, ok := log.node.(*brokerPages)
	if !ok {
		return false, nil
	}
	return saysStale(log.ctx, broker.conn)
}

// nodeError is a failure of one node or connection, as opposed to one of the log's contents.
type nodeError struct{ error }

func (e nodeError) Unwrap() error { return e.error }

// logError converts the error code of a response.
func logError(code protocol.Error, message *string) error {
	err := refusal(code, message)
	switch code {
	case protocol.ErrOffsetOutOfRange, protocol.ErrSnapshotNotFound:
		return fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	case protocol.None, protocol.ErrClusterAuthorizationFailed, protocol.ErrInvalidRequest:
		return err
	default:
		return nodeError{err}
	}
}

// logPages reads the metadata log of a node, a response at a time.
type logPages interface {
	// extent also returns the offset after the last committed record.
	extent(ctx context.Context) (_ inspect.Extent, end int64, _ error)
	// batches returns batches from the one that holds the offset. The last may be cut off.
	batches(ctx context.Context, offset int64) ([]byte, error)
	// checkpoint returns a function that returns the next piece, or nothing at the end.
	checkpoint(ctx context.Context, id snapshot.ID) func() ([]byte, error)
}

// remoteLog is the metadata log of a running node.
type remoteLog struct {
	ctx  context.Context // of ReadMetadataLog, which the source does not outlive
	node logPages
	end  int64
}

var _ inspect.RawSource = (*remoteLog)(nil)

func (l *remoteLog) String() string { return "the node" }

func (l *remoteLog) Extent() (extent inspect.Extent, err error) {
	extent, l.end, err = l.node.extent(l.ctx)
	return extent, err
}

func (l *remoteLog) CheckpointBytes(id snapshot.ID) io.Reader {
	return &pieces{next: l.node.checkpoint(l.ctx, id)}
}

func (l *remoteLog) ReadCheckpoint(id snapshot.ID, each func(record.Record) error) (snapshot.Header, error) {
	header, err := snapshot.Decode(l.CheckpointBytes(id), each)
	if err != nil {
		err = fmt.Errorf("read the snapshot at offset %d: %w", id.Offset, err)
	}
	return header, err
}

func (l *remoteLog) ReadLog(from int64, each func(batch.Batch) error) error {
	for from < l.end {
		batches, err := l.node.batches(l.ctx, from)
		if err != nil {
			return fmt.Errorf("read the metadata log at offset %d: %w", from, err)
		}
		asked := from
		for s := record.NewScanner(bytes.NewReader(batches)); from < l.end; {
			b, err := s.Next()
			if from > asked && (err == io.EOF || errors.Is(err, batch.ErrIncomplete)) {
				break
			}
			if err == nil && b.NextOffset() <= from {
				err = errors.New("the batch ends before that offset")
			}
			if err != nil {
				return fmt.Errorf("the node returned no valid batch at offset %d of the metadata log: %w", from, err)
			}
			if err := each(b); err != nil {
				return err
			}
			from = b.NextOffset()
		}
	}
	return nil
}

// pieces joins the pieces of a checkpoint into a stream.
type pieces struct {
	next func() ([]byte, error)
	rest []byte
}

func (p *pieces) Read(buf []byte) (n int, err error) {
	if len(p.rest) == 0 {
		if p.rest, err = p.next(); err != nil {
			return 0, err
		}
		if len(p.rest) == 0 {
			return 0, io.EOF
		}
	}
	n = copy(buf, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// brokerPages reads the log from a klamm broker.
type brokerPages struct{ conn kmsg.Requestor }

var errNoMetadataLog = errors.New("the broker does not serve the metadata log, so it is a Kafka broker or an older klamm; " +
	"use --bootstrap-controller, or name a node's directory")

func (b *brokerPages) page(ctx context.Context, asked metadatapage.Request) (*metadatapage.Page, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	metadatapage.Call.Ask(req, asked)
	resp, err := req.RequestWith(ctx, b.conn)
	if err != nil {
		return nil, nodeError{err}
	}
	if err := logError(protocol.Error(resp.ErrorCode), resp.ErrorMessage); err != nil {
		return nil, err
	}
	page, err := metadatapage.Call.Read(resp)
	if errors.Is(err, wire.ErrNoResponse) {
		return nil, errNoMetadataLog
	}
	return &page, err
}

func (b *brokerPages) extent(ctx context.Context) (inspect.Extent, int64, error) {
	page, err := b.page(ctx, metadatapage.Request{})
	if err != nil {
		return inspect.Extent{}, 0, err
	}
	extent := inspect.Extent{Start: page.Start}
	for _, c := range page.Checkpoints {
		extent.Checkpoints = append(extent.Checkpoints, snapshot.ID{Offset: c.Offset, Epoch: protocol.ControllerEpoch(c.Epoch)})
	}
	return extent, page.End, nil
}

func (b *brokerPages) batches(ctx context.Context, offset int64) ([]byte, error) {
	page, err := b.page(ctx, metadatapage.Request{Offset: &offset})
	if err != nil {
		return nil, err
	}
	return page.Batches, nil
}

func (b *brokerPages) checkpoint(ctx context.Context, id snapshot.ID) func() ([]byte, error) {
	var offset int64
	return func() ([]byte, error) {
		page, err := b.page(ctx, metadatapage.Request{Checkpoint: &metadatapage.Checkpoint{Offset: id.Offset, Epoch: int32(id.Epoch)}, Offset: &offset})
		if err != nil || len(page.Batches) == 0 {
			return nil, err
		}
		return batch.Whole(page.Batches, func(b batch.Batch) error {
			offset = b.NextOffset()
			return nil
		})
	}
}
