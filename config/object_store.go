package config

import (
	"cmp"
)

// The keys of the cluster's object store. The store with the backups of other clusters has
// RemoteSourceURLKey, and SourceS3Prefix in place of S3Prefix.
const (
	RemoteURLKey       = "klamm.remote.url"
	RemoteSourceURLKey = "klamm.remote.source.url"
	S3Prefix           = "klamm.remote.s3."
	SourceS3Prefix     = "klamm.remote.source.s3."

	S3EndpointKey    = "klamm.remote.s3.endpoint"
	S3RegionKey      = "klamm.remote.s3.region"
	S3AccessKeyIDKey = "klamm.remote.s3.access.key.id"
	S3SecretKey      = "klamm.remote.s3.secret.access.key"
	S3CAFileKey      = "klamm.remote.s3.ca.file"
	S3AddressingKey  = "klamm.remote.s3.addressing"
	S3EncryptionKey  = "klamm.remote.s3.encryption"
	S3KMSKey         = "klamm.remote.s3.encryption.kms.key"
)

const (
	sourceEndpointKey   = "klamm.remote.source.s3.endpoint"
	sourceRegionKey     = "klamm.remote.source.s3.region"
	sourceAccessKey     = "klamm.remote.source.s3.access.key.id"
	sourceSecretKey     = "klamm.remote.source.s3.secret.access.key"
	sourceCAFileKey     = "klamm.remote.source.s3.ca.file"
	sourceAddressingKey = "klamm.remote.source.s3.addressing"
)

// ObjectStore is how a node reaches one store. Remote describes most of the fields.
type ObjectStore struct {
	URL, Endpoint, Region, CAFile string
	AccessKeyID, SecretAccessKey  string `json:"-"`
	// Addressing, Encryption and KMSKey are the values of S3AddressingKey, S3EncryptionKey and S3KMSKey.
	Addressing, Encryption, KMSKey string
}

// String returns the URL, so that printing an ObjectStore does not show its keys.
func (s ObjectStore) String() string { return s.URL }

// ObjectStores returns the cluster's own store, and the source, which has the backups of other clusters
// unless its URL is empty. The source shares each setting that it does not replace, except that another
// endpoint shares only the credentials.
//
// The stores are not fields, because programs that build a Config for package admin put some of these
// settings into Static.
func (c *Config) ObjectStores() (own, source ObjectStore) {
	own = ObjectStore{
		URL:             c.Remote.URL,
		Endpoint:        c.Remote.Endpoint,
		Region:          c.Remote.Region,
		CAFile:          c.Remote.CAFile,
		AccessKeyID:     c.Remote.AccessKeyID,
		SecretAccessKey: c.Remote.SecretAccessKey,
		Addressing:      c.Value(S3AddressingKey).Text,
		Encryption:      c.Value(S3EncryptionKey).Text,
		KMSKey:          c.Value(S3KMSKey).Text,
	}
	source = ObjectStore{
		URL:             c.Remote.SourceURL,
		Endpoint:        cmp.Or(c.Value(sourceEndpointKey).Text, own.Endpoint),
		Region:          c.Value(sourceRegionKey).Text,
		CAFile:          c.Value(sourceCAFileKey).Text,
		AccessKeyID:     c.Value(sourceAccessKey).Text,
		SecretAccessKey: c.Value(sourceSecretKey).Text,
		Addressing:      c.Value(sourceAddressingKey).Text,
	}
	if source.Endpoint == own.Endpoint {
		source.Region = cmp.Or(source.Region, own.Region)
		source.CAFile = cmp.Or(source.CAFile, own.CAFile)
		source.Addressing = cmp.Or(source.Addressing, own.Addressing)
	}
	if source.AccessKeyID == "" && source.SecretAccessKey == "" {
		source.AccessKeyID, source.SecretAccessKey = own.AccessKeyID, own.SecretAccessKey
	}
	return own, source
}
