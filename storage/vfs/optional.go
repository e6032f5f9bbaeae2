package vfs

// These interfaces extend FS, which programs implement and which therefore cannot grow. A wrapper of an
// FS hides those that it does not implement.
type (
	// WriteOnlyCreator is an FS that can create a file without read access.
	WriteOnlyCreator interface {
		CreateWriteOnly(path string) (File, error)
	}
	// Linker is an FS with hard links; see Link.
	Linker interface {
		Link(from, to string) error
	}
	// SpaceReporter is an FS that knows its free space; see Space. Without it, no reserve is kept.
	SpaceReporter interface {
		Space(path string) (total, usable int64, err error)
	}
	// VolumeOpener is an FS that can sync a whole volume; see OpenVolume.
	VolumeOpener interface {
		OpenVolume(dir string) (Volume, error)
	}
	// WholeReader is an FS that reads a whole file more cheaply than through Open; see ReadFile.
	WholeReader interface {
		ReadWhole(path string) ([]byte, error)
	}
)
