package api

import (
	"errors"
	"fmt"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
)

// parseBatch returns the single batch that a partition's records must be. Empty and null records
// get INVALID_RECORD; Kafka never responds to null ones.
func parseBatch(records []byte, version int16) (batch.Batch, error) {
	b, err := batch.Single(records)
	if err != nil {
		return nil, err
	}
	if b.Codec() == batch.CodecZstd && version < 7 {
		return nil, protocol.ErrUnsupportedCompressionType // KIP-110
	}
	return b, nil
}

// validate checks an entry's batch against its topic's configuration, and prepares it for the
// append. It works in place, unless the topic requires another codec.
func (run *produceRun) validate(e *produceEntry, req *server.Request) error {
	config := e.partition.Config()
	opts := batch.ValidateOptions{
		Partition:            e.partition.TopicPartition(),
		MaxMessageBytes:      config.MaxMessageBytes,
		MaxDecompressedBytes: config.MaxDecompressedBytes,
		AppendTime:           config.AppendTime,
		TimestampBeforeMs:    config.TimestampBeforeMs,
		TimestampAfterMs:     config.TimestampAfterMs,
		NowMs:                req.Received.UnixMilli(),
		Compacted:            config.Compacted,
		Packed:               config.Recompress && config.Codec != batch.CodecNone,
		Waiter:               req,
	}
	result, err := batch.Validate(e.batch, &opts)
	if err != nil {
		var refused *batch.RecordErrors
		if errors.As(err, &refused) {
			e.refused = refused.Records
		}
		return err
	}
	e.batch, e.logAppendTime = result.Batch, result.AppendTimeMs
	if config.Recompress && e.batch.Codec() != config.Codec {
		return e.recompress(config, result.RecordBytes)
	}
	if config.Compacted {
		return batch.CheckRewritable(e.batch, result.RecordBytes)
	}
	return nil
}

// maxRecompressBytes limits the uncompressed size of a batch that must be recompressed.
// A few KiB can expand to gigabytes, and compressing costs far more CPU than validating.
const maxRecompressBytes = 256 << 20

func (e *produceEntry) recompress(config *replica.TopicConfig, recordBytes int64) error {
	most := int64(maxRecompressBytes)
	if config.Codec == batch.CodecNone {
		most = int64(config.MaxMessageBytes) // it would not fit
	}
	if recordBytes > most {
		return fmt.Errorf("records have %d bytes uncompressed, more than %d: %w", recordBytes, most, protocol.ErrMessageTooLarge)
	}
	b, err := batch.RecompressWithin(e.batch, config.Codec, config.Level, recordBytes, config.MaxMessageBytes)
	if err != nil {
		return err
	}
	e.batch = b
	return nil
}
