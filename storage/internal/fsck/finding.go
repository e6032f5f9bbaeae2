package fsck

import (
	"errors"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// Severity classifies a finding.
type Severity string

// The severities.
const (
	// Note is harmless, such as what a crash normally leaves.
	Note Severity = "note"
	// Repairable is a derived file that is wrong.
	Repairable Severity = "repairable"
	// Repaired is a derived file that was rebuilt.
	Repaired Severity = "repaired"
	// Damaged is a fault that the directory's own files cannot correct.
	Damaged Severity = "damaged"
)

// Finding is one thing that is wrong with a file or directory.
type Finding struct {
	Severity Severity `json:"severity"`
	Path     string   `json:"path"`
	// Position and Offset locate damage in a segment.
	Position *int64 `json:"position,omitempty"`
	Offset   *int64 `json:"offset,omitempty"`
	Problem  string `json:"problem"`
	// AtStart is what a node would do about it.
	AtStart string `json:"atStart"`

	// rebuild returns the file's correct content. It is nil if that is unknown.
	rebuild func() ([]byte, error)
}

// errObsolete is returned by Finding.rebuild for a file that should not exist.
var errObsolete = errors.New("the file is obsolete")

// Replaceable returns a finding that Repair corrects by writing content.
func Replaceable(path, problem, atStart string, content []byte) Finding {
	return Finding{
		Severity: Repairable,
		Path:     path,
		Problem:  problem,
		AtStart:  atStart,
		rebuild:  func() ([]byte, error) { return content, nil },
	}
}

// Repair replaces the files that can be rebuilt, each atomically and durably. It works in
// order, because a file can be derived from an earlier one.
func Repair(fsys vfs.FS, findings []Finding) error {
	for i := range findings {
		f := &findings[i]
		if f.rebuild == nil {
			continue
		}
		content, err := f.rebuild()
		switch {
		case segment.IsDamage(err):
			f.Problem += "; damaged records prevent a rebuild"
			continue
		case errors.Is(err, errObsolete):
			err = durable.Remove(fsys, f.Path)
		case err == nil:
			err = durable.WriteFile(fsys, f.Path, content)
		}
		if err == nil {
			err = fsys.SyncDir(filepath.Dir(f.Path))
		}
		if err != nil {
			return err
		}
		f.Severity, f.AtStart = Repaired, ""
	}
	return nil
}
