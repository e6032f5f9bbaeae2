package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/dirname"
)

// This file puts a container's data on the volume that its user has mounted for another image.

// otherDataDirs are the default log directories of Bitnami's image, of Apache's, and of Kafka itself.
var otherDataDirs = []string{"/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

// wurstmeisterDataDir is on the volume of that image, which exists only for ZooKeeper.
const wurstmeisterDataDir = "/kafka/kafka-logs"

// isUsed reports whether a directory holds anything, or cannot be read.
func (s *imageSettings) isUsed(dir string) bool {
	entries, err := os.ReadDir(filepath.Join(s.root, dir))
	if err != nil {
		return !os.IsNotExist(err)
	}
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !dirname.OfFileSystem(e.Name()) })
}

// isWithin reports whether a path is a directory other than the root, or lies below it.
func isWithin(path, dir string) bool {
	return strings.HasPrefix(filepath.Clean(path)+"/", filepath.Clean(dir)+"/")
}

// writableMounts returns the mount points below a root directory that may keep data.
func writableMounts(root string) (points []string) {
	mounts, _ := os.ReadFile(filepath.Join(root, "/proc/self/mountinfo")) // a system without it runs no containers
	for line := range strings.Lines(string(mounts)) {
		const pointField, optionsField = 4, 5
		fields := strings.Fields(line)
		// /tmp is scratch space beside a read-only root.
		if len(fields) > optionsField && strings.HasPrefix(fields[optionsField], "rw") && fields[pointField] != "/tmp" {
			points = append(points, fields[pointField])
		}
	}
	return points
}

// volumeOf returns the writable mount that holds a directory, or nothing.
func (s *imageSettings) volumeOf(dir string) (volume string) {
	for _, point := range s.mounts {
		if isWithin(dir, point) && len(point) > len(volume) {
			volume = point
		}
	}
	return volume
}

// chooseDataDir prefers a mounted directory of another image to the image's own. Earlier releases
// ignored those, so data that is in the image's own directory stays there.
func (s *imageSettings) chooseDataDir() error {
	candidates := slices.Concat(splitList(s.text("log.dir")), otherDataDirs)
	if s.fromZooKeeper {
		candidates = append(candidates, wurstmeisterDataDir)
	}
	var mounted, used []string
	for _, dir := range candidates {
		// Data in one of two nested directories would look like data in both.
		nested := isWithin(dir, s.dataDir) || isWithin(s.dataDir, dir)
		if s.volumeOf(dir) != "" && !nested && !slices.Contains(mounted, dir) {
			mounted = append(mounted, dir)
		}
	}
	if !s.has("log.dirs") {
		for _, dir := range append([]string{s.dataDir}, mounted...) {
			if s.isUsed(dir) {
				used = append(used, dir)
			}
		}
		if len(used) > 1 {
			return fmt.Errorf("both %s and %s hold data; set KAFKA_LOG_DIRS to the one that this node is to use", used[0], used[1])
		}
		s.defaults["log.dirs"] = slices.Concat(used, mounted, []string{s.dataDir})[0]
	}
	s.warnOfUnusedVolumes(mounted)
	if s.has("log.dir") && s.text("log.dir") != s.text("log.dirs") {
		s.ignore("log.dir", "the data is in "+s.text("log.dirs")+"; KAFKA_LOG_DIRS changes that")
	}
	return nil
}

func (s *imageSettings) warnOfUnusedVolumes(mounted []string) {
	dirs := append(splitList(s.text("log.dirs")), s.text("metadata.log.dir"))
	for _, unused := range mounted {
		volume := s.volumeOf(unused)
		if !slices.ContainsFunc(dirs, func(dir string) bool { return s.volumeOf(dir) == volume }) {
			text := fmt.Sprintf("the volume at %s is not used, because this node has its data in %s; to keep the data when the container is removed, mount a volume there", volume, s.text("log.dirs"))
			s.warnings = append(s.warnings, Warning{"log.dirs", text})
		}
	}
}
