package offline

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

func isCorruptFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && filepath.Ext(path) == segment.CorruptSuffix
}

// corruptFiles lists the .corrupt files in a log directory as kept copies.
func corruptFiles(logDir string) (out []Stray, _ error) {
	files, err := storage.CorruptFiles(vfs.OS(), logDir)
	for _, f := range files {
		out = append(out, Stray{
			Path: f.Path, Topic: f.Topic, Partition: f.Partition, TopicID: f.TopicID.String(),
			Bytes: f.Bytes, Written: f.Written.UTC(), Origin: "removed from the log at or after damage", Kept: true,
		})
	}
	return out, err
}

// namedCorruptFile describes one .corrupt file, under the path by which the user has named it.
func namedCorruptFile(path string) (Stray, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return Stray{}, err
	}
	files, err := corruptFiles(filepath.Dir(filepath.Dir(absolute)))
	if err != nil {
		return Stray{}, err
	}
	for _, f := range files {
		if f.Path == absolute {
			f.Path = filepath.Clean(path)
			return f, nil
		}
	}
	return Stray{}, fmt.Errorf("%s is not in the directory of a replica", path)
}
