package admin

import "testing"

func TestRelativeNameSelectsOneLogDirectory(t *testing.T) {
	dirs := []LogDir{{Path: "/a/data"}, {Path: "/b/data"}, {Path: "/srv/d2/"}}
	for name, want := range map[string]string{
		"/a/data/": "/a/data", "b/data": "/b/data", "./d2": "/srv/d2/",
		"data": "", "2": "", "/d2": "", "": "",
	} {
		if dir, err := openDir(1, dirs, name); dir.Path != want || (err != nil) != (want == "") {
			t.Errorf("%q selects %q with the error %v, want %q", name, dir.Path, err, want)
		}
	}
}
