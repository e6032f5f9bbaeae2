package clientfile

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/sasl/jaas"
)

// ReadSource reads the file of a mirror's source as config.ReadClient does, and resolves its relative paths
// beside the file. A path that exists in the working directory is kept, because earlier releases looked only there.
func ReadSource(path string, env []string) (settings map[string]string, ignored []string, _ error) {
	dir := sourceDir(filepath.Dir(path))
	settings, ignored, err := config.ClientFile{Path: path, Env: env, Locate: dir.locate}.Read()
	if err != nil {
		return nil, nil, err
	}
	for key, value := range settings {
		switch text := strings.TrimSpace(value); {
		case key == JAASKey:
			settings[key] = dir.locateInJAAS(value)
		case key == "sasl.kerberos.keytab":
			settings[key] = dir.locateKerberos(text)
		case IsPath(key, text), strings.HasSuffix(key, ".file"):
			settings[key] = dir.locate(text)
		}
	}
	return settings, ignored, nil
}

// sourceDir is the directory of a source's file.
type sourceDir string

func (d sourceDir) locate(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return filepath.Join(string(d), path)
}

// locateKerberos takes the name of a keytab or a ticket cache, which may begin with a type such as FILE: or KCM:.
func (d sourceDir) locateKerberos(name string) string {
	switch kind, path, hasKind := strings.Cut(name, ":"); {
	case !hasKind:
		return d.locate(name)
	case strings.EqualFold(kind, "FILE"):
		return kind + ":" + d.locate(path)
	}
	return name
}

func (d sourceDir) locateInJAAS(text string) string {
	modules, err := jaas.Parse(text)
	if err != nil || len(modules) != 1 {
		return text // the login reports it
	}
	module := modules[0]
	for _, option := range []string{"keyTab", "ticketCache"} {
		if located := d.locateKerberos(module.Options[option]); located != module.Options[option] {
			module.Options[option] = located
			text = jaas.Format(module.Class, module.Options)
		}
	}
	return text
}
