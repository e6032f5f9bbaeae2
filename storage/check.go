package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/fsck"
	"github.com/klamm/klamm/storage/vfs"
)

// Finding is one thing that Check found wrong with a file or directory.
type Finding = fsck.Finding

// Severity classifies a Finding.
type Severity = fsck.Severity

// The severities.
const (
	SeverityNote       = fsck.Note       // harmless, such as what a crash normally leaves
	SeverityRepairable = fsck.Repairable // a derived file is wrong
	SeverityRepaired   = fsck.Repaired   // a derived file was rebuilt
	SeverityDamaged    = fsck.Damaged    // the directory's own files cannot correct it
)

// CheckOptions configure Check. All fields are optional.
type CheckOptions struct {
	// Replica limits the check to the directory of this name.
	Replica string
	// Repair rebuilds derived files, under the log directory's lock.
	Repair bool
	// Topic returns a replica's topic ID, or zero, and its settings.
	Topic func(protocol.TopicPartition) (protocol.UUID, LogConfig)
	// MetadataSnapshot is the end offset of the metadata log's latest snapshot.
	MetadataSnapshot int64
	// LoadMetadata gets the metadata log as a start would open it. An error fails that start.
	LoadMetadata func(*Log) error
	// Progress gets the bytes of segments checked so far, and in all.
	Progress func(done, total int64)
}

// CheckReport is the result of Check.
type CheckReport struct {
	CleanShutdown bool         `json:"cleanShutdown"`
	Findings      []Finding    `json:"findings"`
	Logs          []CheckedLog `json:"logs"`
}

// CheckedLog is a log as a start would open it, after any repair.
type CheckedLog struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// StartError is why the log would not open. The offsets are −1 then.
	StartError     string `json:"startError,omitempty"`
	LogStartOffset int64  `json:"logStartOffset"`
	LogEndOffset   int64  `json:"logEndOffset"`
}

// dirCheck is the state of one Check.
type dirCheck struct {
	CheckOptions
	fs          vfs.FS
	path        string
	formatted   bool
	checkpoints map[string]map[protocol.TopicPartition]int64 // by file name
	report      CheckReport
	done, total int64
}

// Check reads every batch in a log directory that no process is using, compares the other
// files with them, and predicts what a start would do. It changes nothing unless opts.Repair is
// set, and never a segment's records.
func Check(ctx context.Context, fsys vfs.FS, path string, opts CheckOptions) (CheckReport, error) {
	c := &dirCheck{CheckOptions: opts, fs: fsys, path: path, report: CheckReport{Findings: []Finding{}, Logs: []CheckedLog{}}}
	if opts.Repair {
		file := filepath.Join(path, lockFile)
		_, absent := fsys.Stat(file)
		lock, err := fsys.Lock(file)
		if err != nil {
			return c.report, fmt.Errorf("lock %s: %w", path, err)
		}
		defer lock.Close()
		if absent != nil {
			defer fsys.Remove(file)
		}
	}
	findings := c.checkDirFiles()
	if opts.Replica == "" {
		if err := c.maybeRepair(findings); err != nil {
			return c.report, err
		}
		c.report.Findings = append(c.report.Findings, findings...)
	}
	err := c.findLogs()
	for i := 0; i < len(c.report.Logs) && err == nil; i++ {
		err = c.checkLog(ctx, &c.report.Logs[i])
	}
	return c.report, err
}

func (c *dirCheck) maybeRepair(findings []Finding) error {
	if !c.Repair {
		return nil
	}
	if err := fsck.Repair(c.fs, findings); err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	return nil
}

// checkDirFiles reads the log directory's own files.
func (c *dirCheck) checkDirFiles() (findings []Finding) {
	_, err := c.fs.Stat(filepath.Join(c.path, cleanShutdownFile))
	c.report.CleanShutdown = err == nil
	_, err = ReadMetaProperties(c.fs, c.path)
	c.formatted = !errors.Is(err, ErrNotFormatted)
	if err != nil {
		findings = append(findings, damagedFile(filepath.Join(c.path, metaPropertiesFile), err, startFails))
	}
	c.checkpoints = map[string]map[protocol.TopicPartition]int64{}
	for _, name := range []string{
		checkpoint.RecoveryPointFile, checkpoint.LogStartOffsetFile, checkpoint.HighWatermarkFile, checkpoint.CleanerFile,
		sidefile.LogStarts.Name, sidefile.CleanerOffsets.Name,
	} {
		path := filepath.Join(c.path, name)
		c.checkpoints[name], err = readOffsetCheckpoint(c.fs, path)
		switch bad, corrupt := errors.AsType[*FormatError](err); {
		case err == nil:
		case !corrupt:
			findings = append(findings, damagedFile(path, err, startGoesOffline))
		case isChecked(name):
			findings = append(findings, Finding{Severity: SeverityNote, Path: path, Problem: bad.Err.Error(), AtStart: "writes it again"})
		case name == checkpoint.LogStartOffsetFile:
			findings = append(findings, damagedFile(path, err, "starts each log at its first segment; repeat any DeleteRecords"))
		default:
			findings = append(findings, fsck.Replaceable(path, bad.Err.Error(), "continues without it", checkpoint.AppendOffsets(nil, nil)))
		}
	}
	if crashedUnderOthers(c.fs, c.path, c.report.CleanShutdown) {
		delete(c.checkpoints, sidefile.LogStarts.Name)
	}
	return findings
}

func damagedFile(path string, err error, atStart string) Finding {
	if bad, ok := errors.AsType[*FormatError](err); ok {
		path, err = bad.Path, bad.Err
	}
	return Finding{Severity: SeverityDamaged, Path: path, Problem: err.Error(), AtStart: atStart}
}

// findLogs lists the logs to check, with their sizes.
func (c *dirCheck) findLogs() error {
	entries, err := c.fs.ReadDir(c.path)
	for _, e := range entries {
		path := filepath.Join(c.path, e.Name)
		switch tp, kind := parseDirName(e.Name); {
		case !e.IsDir || (c.Replica != "" && e.Name != c.Replica):
		case c.Replica != "", kind == dirLog, kind == dirFuture, kind == dirIgnored && tp.Topic == protocol.MetadataTopic:
			log := CheckedLog{Path: path}
			for _, base := range c.segments(path) {
				info, _ := c.fs.Stat(filepath.Join(path, segment.FileName(base, segment.LogSuffix))) // checkLog reports errors
				log.Bytes += info.Size
			}
			c.report.Logs, c.total = append(c.report.Logs, log), c.total+log.Bytes
		case kind == dirUnknown:
			c.report.Findings = append(c.report.Findings, damagedFile(path, errors.New("the name is not topic-partition; move it out of the log directory"), startFails))
		case kind == dirStray:
			c.report.Findings = append(c.report.Findings, Finding{Severity: SeverityNote, Path: path, Problem: "a stray log, not checked; see klamm storage log strays", AtStart: "ignores it"})
		}
	}
	return err
}

// segments returns the base offsets in a replica's directory.
func (c *dirCheck) segments(path string) []int64 {
	entries, _ := c.fs.ReadDir(path) // checkLog reports errors
	return segment.Offsets(entries, segment.LogSuffix)
}

// describe returns how a start would open a log, and what else is known about it.
func (c *dirCheck) describe(path string) (fsck.Replica, LogOptions) {
	tp, _ := parseDirName(filepath.Base(path))
	opts := LogOptions{
		Config:         DefaultLogConfig(),
		Clean:          c.report.CleanShutdown,
		KeepDamage:     true,
		wasFound:       c.formatted,
		verifyReads:    VerifyPreexisting, // the broker's default, with which recovery begins at a resume point
		RecoveryPoint:  c.checkpoints[checkpoint.RecoveryPointFile][tp],
		LogStartOffset: c.checkpoints[checkpoint.LogStartOffsetFile][tp],
		highWatermark:  c.checkpoints[checkpoint.HighWatermarkFile][tp],
		recordedStart:  recordedOffset[recordedStart](c.checkpoints[sidefile.LogStarts.Name], tp),
	}
	r := fsck.Replica{FS: c.fs, Dir: path}
	last := slices.Max(append(c.segments(path), 0))
	switch {
	case tp.Topic == protocol.MetadataTopic:
		// The log may end before a snapshot that came from the leader.
		r.TopicID, r.RecoveryPoint = protocol.MetadataTopicID, min(c.MetadataSnapshot, last)
		opts = LogOptions{Config: opts.Config, TopicID: r.TopicID, RecoveryPoint: c.MetadataSnapshot, Resume: true}
	case !c.formatted:
		r.RecoveryPoint = last // a copy without checkpoints: judge the closed segments
	default:
		r.RecoveryPoint = opts.RecoveryPoint
		if c.Topic != nil {
			r.TopicID, opts.Config = c.Topic(tp)
		}
	}
	r.Clean, r.LogStartOffset, r.IndexInterval = opts.Clean, opts.LogStartOffset, opts.Config.IndexIntervalBytes
	r.Compacted = opts.Config.Compaction.Enabled || c.checkpoints[checkpoint.CleanerFile][tp] > 0
	return r, opts
}

func (c *dirCheck) checkLog(ctx context.Context, log *CheckedLog) error {
	r, opts := c.describe(log.Path)
	end := c.done + log.Bytes
	r.Progress = func(bytes int) error {
		c.done = min(c.done+int64(bytes), end)
		if c.Progress != nil {
			c.Progress(c.done, c.total)
		}
		return ctx.Err()
	}
	findings, err := fsck.Check(r)
	if err != nil {
		findings = append(findings, damagedFile(log.Path, fmt.Errorf("the check of this log ended early: %w", err), ""))
	}
	c.done = end
	if stop := r.Progress(0); stop != nil {
		return stop
	}
	if err == nil {
		if err := c.maybeRepair(findings); err != nil {
			return err
		}
	}
	start := c.simulateStart(r, opts)
	log.LogStartOffset, log.LogEndOffset = start.logStart, start.leo
	if start.err != nil {
		log.StartError = start.err.Error()
	}
	c.report.Findings = append(c.report.Findings, start.explain(log.Path, findings)...)
	return nil
}
