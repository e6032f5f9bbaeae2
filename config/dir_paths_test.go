package config

import (
	"errors"
	"os"
	"slices"
	"testing"
)

func TestRelativeDirectoriesBecomeAbsolute(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	cfg := parseText(t, minimal+"log.dirs=d1,./d2,/d3/\nmetadata.log.dir=d1/")
	if want := []string{base + "/d1", base + "/d2", "/d3/"}; !slices.Equal(cfg.Dirs.All(), want) {
		t.Errorf("the directories are %v, want %v", cfg.Dirs.All(), want)
	}
	for path, index := range map[string]int{"d1": 0, "./d2": 1, "d2": 1, base + "/d2": 1, "/d3": 2} {
		dynamic := map[string]string{"cordoned.log.dirs": path}
		layers := Layers{Static: FromMap(cfg.Static)}
		if err := ValidateDynamic(dynamic, true, layers); err != nil {
			t.Error(err)
		}
		layers.Broker = FromMap(dynamic)
		if got := ResolveDynamic(layers, nil).CordonedDirs; !slices.Equal(got, cfg.Dirs.Log[index:index+1]) {
			t.Errorf("%s cordons %v, want %s", path, got, cfg.Dirs.Log[index])
		}
	}
}

func TestDirectoryAboveALinkedWorkingDirectoryIsFound(t *testing.T) {
	base := t.TempDir()
	err := errors.Join(
		os.MkdirAll(base+"/releases/1", 0o700),
		os.Mkdir(base+"/releases/data", 0o700),
		os.Symlink("releases/1", base+"/current"),
	)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(base + "/current")
	if _, err := os.Stat(parseText(t, minimal+"log.dirs=../data").Dirs.Metadata); err != nil {
		t.Error(err)
	}
}
