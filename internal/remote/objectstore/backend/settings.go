package backend

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Settings are the stores in a node's configuration.
type Settings struct {
	// Own is the cluster's store. Source has the backups of other clusters, unless its URL is empty.
	Own, Source Config
}

// SettingsOf returns the stores of a node.
func SettingsOf(cfg *config.Config) Settings {
	own, source := cfg.ObjectStores()
	s := Settings{Own: configOf(own), Source: configOf(source)}
	s.Source.IsSource = true
	return s
}

func configOf(s config.ObjectStore) Config {
	return Config{
		URL:             s.URL,
		Endpoint:        s.Endpoint,
		Region:          s.Region,
		AccessKeyID:     s.AccessKeyID,
		SecretAccessKey: s.SecretAccessKey,
		CAFile:          s.CAFile,
		Addressing:      s.Addressing,
		Encryption:      s.Encryption,
		KMSKey:          s.KMSKey,
	}
}

// Open returns the stores, and a nil source if there is none. It makes no request.
func (s Settings) Open() (own, source objectstore.Store, err error) {
	if own, err = Open(s.Own); err != nil || s.Source.URL == "" {
		return own, nil, err
	}
	source, err = Open(s.Source)
	return own, source, err
}

// SourceIsOwn reports whether the cluster's own store also has the backups of other clusters.
func (s Settings) SourceIsOwn() bool {
	return s.Source.URL == "" || (s.Source.URL == s.Own.URL && s.Source.Endpoint == s.Own.Endpoint)
}
