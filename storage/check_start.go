package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/fsck"
)

const (
	startFails        = "fails"
	startGoesOffline  = "takes the log directory offline"
	startSkipsReplica = "leaves this replica offline"
	startMakesStray   = "renames the directory to a stray"
)

// simulatedStart is the outcome of opening a log on a view that discards all changes. Running
// the real code keeps the prediction true when recovery changes.
type simulatedStart struct {
	err             error
	logStart, leo   int64
	highWatermark   int64 // from the checkpoint
	recovery        Recovery
	damage          []DamagedRange
	clean, metadata bool
}

func (c *dirCheck) simulateStart(r fsck.Replica, opts LogOptions) simulatedStart {
	s := simulatedStart{
		logStart:      -1,
		leo:           -1,
		highWatermark: opts.highWatermark,
		clean:         c.report.CleanShutdown,
		metadata:      opts.TopicID == protocol.MetadataTopicID,
	}
	view, err := r.View()
	var l *Log
	if err == nil {
		opts.isPreview = true
		l, err = OpenLog(view, r.Dir, opts)
	}
	s.err = err
	if err != nil {
		return s
	}
	defer l.abandon()
	if s.metadata && c.LoadMetadata != nil {
		s.err = c.LoadMetadata(l)
	}
	if s.err == nil {
		s.logStart, s.leo, s.recovery, s.damage = l.LogStartOffset(), l.LEO(), l.Recovery(), l.Damage()
	}
	return s
}

// explain completes the findings of a log with what the start does about them, and adds any
// failure or loss that they do not account for.
func (s simulatedStart) explain(dir string, findings []Finding) []Finding {
	open := func(f Finding) bool { return f.AtStart == "" && f.Severity != SeverityRepaired }
	switch cut := s.recovery; {
	case slices.ContainsFunc(findings, func(f Finding) bool { return open(f) && f.Severity != SeverityNote }):
	case s.err != nil:
		findings = append(findings, damagedFile(dir, s.err, ""))
	case cut.Cut:
		findings = append(findings, Finding{
			Severity: SeverityDamaged,
			Path:     cut.Path,
			Position: &cut.Position,
			Offset:   &cut.Offset,
			Problem:  cut.Reason,
		})
	default:
		for _, r := range s.damage {
			if !r.Suspected {
				findings = append(findings, Finding{
					Severity: SeverityDamaged,
					Path:     dir,
					Offset:   &r.From,
					Problem:  fmt.Sprintf("offsets %d to %d are damaged", r.From, r.To-1),
				})
			}
		}
	}
	for i := range findings {
		if f := &findings[i]; open(*f) {
			f.AtStart = s.action(dir, *f)
			cut := s.recovery
			// A crash explains only a partial batch that was neither synced nor committed.
			isFromCrash := cut.Torn && !cut.Synced && cut.Offset >= s.highWatermark && !s.clean
			if isFromCrash && f.Offset != nil && *f.Offset >= cut.Offset {
				f.Severity, f.Problem = SeverityNote, "an incomplete write: "+f.Problem
			}
		}
	}
	return findings
}

func (s simulatedStart) action(dir string, f Finding) string {
	_, kind := parseDirName(filepath.Base(dir))
	local := s.err != nil && !s.metadata && affectsOneReplica(s.err)
	topicID := filepath.Base(f.Path) == checkpoint.PartitionMetadataFile
	switch {
	case local && kind == dirFuture:
		return startMakesStray
	case local:
		return startSkipsReplica
	case errors.Is(s.err, protocol.ErrKafkaStorageError) && !s.metadata:
		return startGoesOffline
	case s.err != nil:
		return startFails
	case topicID && s.metadata:
		return "writes it again"
	case topicID:
		return startMakesStray
	case f.Offset == nil:
		return "opens the log"
	case slices.ContainsFunc(s.damage, func(r DamagedRange) bool { return r.From <= *f.Offset && *f.Offset < r.To }):
		return "keeps the other records, and fetches these from another replica if there is one"
	case s.recovery.Cut && *f.Offset >= s.recovery.Offset && len(s.recovery.Kept) > 0:
		return fmt.Sprintf("truncates the log to offset %d and saves the rest in .corrupt files", s.recovery.Offset)
	case s.recovery.Cut && *f.Offset >= s.recovery.Offset:
		return fmt.Sprintf("truncates the log to offset %d", s.recovery.Offset)
	case *f.Offset >= s.leo:
		return fmt.Sprintf("continues the log at offset %d", s.leo)
	case s.metadata:
		return "does not notice it"
	}
	return "does not notice it; once a read or the scrub does, another replica can supply the records"
}
