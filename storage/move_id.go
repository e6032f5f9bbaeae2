package storage

import (
	"fmt"
	"strings"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// The tombstones of a compacted log wait for its future replica only while the store has that replica open. If a
// tombstone is removed in its absence, the rest of the copy does not delete the records that it already has.
// A log and its future replica therefore store the same ID in sidefile.Move, and the log forgets the ID as soon as it is
// without the future replica. A future replica without an ID is trusted, because Kafka and earlier releases write none.

// staleMoveID marks a stray that was a future replica and may have missed tombstones. protocol.NewUUID never returns it.
var staleMoveID = protocol.UUID{15: 1}

func parseMoveID(data []byte) protocol.UUID {
	id, err := protocol.ParseUUID(strings.TrimSpace(string(data)))
	if err != nil {
		return protocol.NewUUID() // A damaged file matches no other file.
	}
	return id
}

// loadMoveID reads sidefile.Move while the log is being opened.
func (l *Log) loadMoveID(entries []vfs.Entry) error {
	if !sidefile.Move.IsAmong(entries) {
		return nil
	}
	data, err := sidefile.Move.Read(l.fs, l.path)
	if err != nil {
		return err
	}
	l.moveID = parseMoveID(data)
	return nil
}

// saveMoveID durably replaces sidefile.Move, or removes it for the zero ID.
func (l *Log) saveMoveID(id protocol.UUID) error {
	if l.moveID == id {
		return nil
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	err := l.Err()
	if err != nil {
		return err
	}
	if id == protocol.ZeroUUID {
		err = sidefile.Move.Remove(l.fs, l.Path())
	} else {
		err = sidefile.Move.Replace(l.fs, l.Path(), fmt.Appendln(nil, id))
	}
	if err != nil {
		return l.writeFailed(fmt.Errorf("save the move ID of %s: %w", l.Path(), err))
	}
	l.moveID = id
	return nil
}

// shareMoveID gives a log and its future replica the same ID. The log is first, because a crash must not leave the ID
// only in the future replica. On a full volume, the move has no ID, because a move is a way to free space.
func (l *Log) shareMoveID(future *Log) error {
	id := future.moveID
	if id == protocol.ZeroUUID {
		id = protocol.NewUUID()
	}
	err := l.saveMoveID(id)
	if err == nil {
		err = future.saveMoveID(id)
	}
	if isFull(err) {
		return nil
	}
	return err
}

// forgetMoveID records that the log has no future replica.
func (l *Log) forgetMoveID() {
	// After an error, the directory is offline or full, so the cleaner cannot remove a tombstone either.
	_ = l.saveMoveID(protocol.ZeroUUID)
}

// mayLackTombstonesOf reports whether a future replica can have records that its log has since deleted.
func (l *Log) mayLackTombstonesOf(source *Log) bool {
	wasAbsent := l.moveID != protocol.ZeroUUID && l.moveID != source.moveID
	isCompacted := source.Config().Compaction.Enabled || source.CompactionState().FirstDirtyOffset > source.LocalLogStartOffset()
	return l.moveID == staleMoveID || (wasAbsent && isCompacted && l.Size() > 0)
}
