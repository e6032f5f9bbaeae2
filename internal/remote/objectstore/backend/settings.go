package backend

import (
	"cmp"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Settings are the stores in a node's configuration.
type Settings struct {
	// Own is the cluster's store. Source has the backups of other clusters, unless its URL is empty.
	Own, Source Config
}

// SettingsOf reads the stores. The source shares each setting that it does not replace, except that
// another endpoint gets none of those that describe the cluster's own.
func SettingsOf(cfg *config.Config) Settings {
	remote, text := cfg.Remote, func(key string) string { return cfg.Value(key).Text }
	own := Config{
		URL: remote.URL, Endpoint: remote.Endpoint, Region: remote.Region, AccessKeyID: remote.AccessKeyID, SecretAccessKey: remote.SecretAccessKey,
		CAFile: remote.CAFile, Addressing: text(keyAddressing), Encryption: text(keyEncryption), KMSKey: text(keyKMSKey),
	}
	ofSource := func(key string) string { return text(sourceKeys.Replace(key)) }
	source := Config{URL: remote.SourceURL, IsSource: true, Endpoint: cmp.Or(ofSource(keyEndpoint), own.Endpoint)}
	var shared Config
	if source.Endpoint == own.Endpoint {
		shared = own
	}
	source.Region, source.CAFile = cmp.Or(ofSource(keyRegion), shared.Region), cmp.Or(ofSource(keyCAFile), shared.CAFile)
	source.Addressing = cmp.Or(ofSource(keyAddressing), shared.Addressing)
	source.AccessKeyID, source.SecretAccessKey = ofSource(keyAccessID), ofSource(keySecret)
	if source.AccessKeyID == "" && source.SecretAccessKey == "" {
		source.AccessKeyID, source.SecretAccessKey = own.AccessKeyID, own.SecretAccessKey
	}
	return Settings{own, source}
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
	return s.Source.URL == "" || s.Source.URL == s.Own.URL && s.Source.Endpoint == s.Own.Endpoint
}
