package single

import (
	"net/url"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
)

// RemoteURL returns the klamm.remote.url of an absolute path.
func RemoteURL(dir string) string { return (&url.URL{Scheme: "file", Path: dir}).String() }

// RemoteSettings make a node tier to a directory, soon enough to watch it.
func RemoteSettings(dir string) []properties.Property {
	return []properties.Property{
		{Key: "remote.log.storage.system.enable", Value: "true"},
		{Key: config.RemoteURLKey, Value: RemoteURL(dir)},
		{Key: "remote.log.manager.task.interval.ms", Value: "500"},
	}
}
