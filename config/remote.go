package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
)

// Remote is a broker's object store for tiered storage.
type Remote struct {
	// Enabled is set on a broker that has remote.log.storage.system.enable and a usable store.
	Enabled bool
	// URL (klamm.remote.url) is s3://BUCKET/PREFIX or file:///DIR. It holds no credentials.
	URL string
	// SourceURL (klamm.remote.source.url) has the backups of other clusters. Empty: URL.
	SourceURL string
	// Endpoint (klamm.remote.s3.endpoint) is http://HOST:PORT or https://HOST:PORT. Empty: AWS.
	Endpoint string
	// Region is klamm.remote.s3.region.
	Region string
	// AccessKeyID and SecretAccessKey (klamm.remote.s3.access.key.id, .secret.access.key) are
	// secrets. Either both are set, or neither.
	AccessKeyID, SecretAccessKey string `json:"-"`
	// CAFile (klamm.remote.s3.ca.file) holds the PEM certificates that the endpoint is verified with.
	CAFile string
	// DeleteDelay (klamm.remote.delete.delay.ms) is how long objects outlive their records.
	// Default 1 day, at least 1 s.
	DeleteDelay time.Duration
	// TaskInterval (remote.log.manager.task.interval.ms) is how often uploads and remote retention
	// run. Default 30 s.
	TaskInterval time.Duration
	// AuditBytesPerSecond and AuditInterval (klamm.remote.audit.bytes.per.second, .interval.ms) are the
	// rate at which objects are read back, and the pause between two passes. Default 1 MiB and 7 days.
	AuditBytesPerSecond int64
	AuditInterval       time.Duration
	// HourlyPointsAfter and DailyPointsAfter (klamm.backup.hourly.after.ms, .daily.after.ms) are the ages
	// from which a backup keeps one recovery point for each hour or day. Default 0: it keeps all.
	HourlyPointsAfter, DailyPointsAfter time.Duration
}

// String returns the URL, so that printing a Remote does not show its keys.
func (r Remote) String() string { return r.URL }

// RemoteLimits are the settings of tiered storage that can change at run time.
type RemoteLimits struct {
	// CopyBytesPerSecond and FetchBytesPerSecond (remote.log.manager.copy.max.bytes.per.second and
	// .fetch.) limit a broker's uploads and downloads. The default is the maximum of int64.
	CopyBytesPerSecond, FetchBytesPerSecond int64
	// ListOffsetsTimeout is remote.list.offsets.request.timeout.ms. Default 30 s.
	ListOffsetsTimeout time.Duration
	// FollowerSkipsUploaded is follower.fetch.last.tiered.offset.enable (KIP-1023). Default false.
	FollowerSkipsUploaded bool
	// Uploads (remote.log.manager.copier.thread.pool.size) limits the concurrent uploads of tiered storage,
	// and separately those of the backup. It is 0 if the key is not set, and the machine's size then decides.
	Uploads int
}

func (l Layers) remoteLimits() RemoteLimits {
	const uploadsKey = "remote.log.manager.copier.thread.pool.size"
	uploads := 0
	if _, isSet := l.brokerSetting(uploadsKey, true); isSet {
		uploads = int(l.brokerInt(uploadsKey))
	}
	return RemoteLimits{
		CopyBytesPerSecond:    l.brokerInt("remote.log.manager.copy.max.bytes.per.second"),
		FetchBytesPerSecond:   l.brokerInt("remote.log.manager.fetch.max.bytes.per.second"),
		ListOffsetsTimeout:    saturate.Millis(l.brokerInt("remote.list.offsets.request.timeout.ms")),
		FollowerSkipsUploaded: l.brokerParsed("follower.fetch.last.tiered.offset.enable").Bool,
		Uploads:               uploads,
	}
}

const (
	remoteSystemKey = "remote.log.storage.system.enable"
	remotePluginKey = "remote.log.storage.manager.class.name"
	remotePrefixKey = "remote.log.storage.manager.impl.prefix"

	aivenPlugin        = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
	aivenS3Backend     = "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"
	aivenBackendKey    = "rsm.config.storage.backend.class"
	aivenEncryptionKey = "rsm.config.encryption.enabled"
	aivenBucketKey     = "rsm.config.storage.s3.bucket.name"
	aivenPrefixKey     = "rsm.config.key.prefix"
)

// aivenSynonyms maps klamm's keys to those of Aiven's plugin, which count if klamm's are not set.
var aivenSynonyms = map[string]string{
	RemoteURLKey:     aivenBucketKey,
	S3EndpointKey:    "rsm.config.storage.s3.endpoint.url",
	S3RegionKey:      "rsm.config.storage.s3.region",
	S3AccessKeyIDKey: "rsm.config.storage.aws.access.key.id",
	S3SecretKey:      "rsm.config.storage.aws.secret.access.key",
}

// isAivenKey reports whether klamm reads this key of Aiven's plugin.
func isAivenKey(name string) bool {
	for _, synonym := range aivenSynonyms {
		if name == synonym {
			return true
		}
	}
	return name == aivenPrefixKey || name == aivenBackendKey || name == aivenEncryptionKey
}

// remoteProblem is why the store cannot be used. The text never quotes the value, because a
// malformed address may contain credentials.
type remoteProblem struct{ key, text string }

// remote reads the store. A problem stops the start only if klamm.remote.url is set. Otherwise the
// file was written for Kafka, and the broker starts without tiered storage. That loses no data: it
// keeps Kafka's tiered topics offline, and cannot register with a cluster that klamm has tiered.
func (r *reader) remote(node Node) Remote {
	off := Remote{
		DeleteDelay:         r.ms("klamm.remote.delete.delay.ms"),
		TaskInterval:        r.ms("remote.log.manager.task.interval.ms"),
		AuditBytesPerSecond: r.long("klamm.remote.audit.bytes.per.second"),
		AuditInterval:       r.ms("klamm.remote.audit.interval.ms"),
		HourlyPointsAfter:   r.ms(backupHourlyKey),
		DailyPointsAfter:    r.ms(backupDailyKey),
	}
	wanted, explicit := node.IsBroker && r.flag(remoteSystemKey), r.text(RemoteURLKey) != ""
	store := off
	problems := r.remoteStore(&store)
	if wanted {
		problems = append(problems, r.remotePluginProblems()...)
	}
	for _, p := range problems {
		switch {
		case r.wrong[p.key]:
		case explicit && wanted, strings.HasPrefix(p.key, "klamm.") && r.set(p.key):
			r.wrong[p.key] = true
			r.errs = append(r.errs, fmt.Errorf("%s: %s", r.source(p.key), p.text))
		case wanted:
			r.note(p.key, "tiered storage is off: "+p.text)
		}
	}
	if node.IsBroker && r.ms(BackupIntervalKey) > 0 && (!wanted || (len(problems) > 0 && !explicit)) {
		r.errs = append(r.errs, fmt.Errorf("%s: %s", r.source(BackupIntervalKey), backupNeedsStore))
	}
	if node.IsBroker && off.DailyPointsAfter > 0 && off.DailyPointsAfter < off.HourlyPointsAfter {
		r.errs = append(r.errs, fmt.Errorf("%s: it is below %s, so no hourly point would be kept; exchange the two values, or remove %[2]s", r.source(backupDailyKey), backupHourlyKey))
	}
	if len(problems) > 0 {
		return off
	}
	if explicit && node.IsBroker && !wanted {
		r.note(RemoteURLKey, "tiered storage is off, because "+remoteSystemKey+" is not true")
	}
	store.Enabled = wanted
	return store
}

// raw returns the value of a key that no table needs to have, or "".
func (r *reader) raw(name string) string { return trim(r.values[name].Value) }

// remoteSource returns name, or its synonym if only that is set.
func (r *reader) remoteSource(name string) string {
	if synonym := aivenSynonyms[name]; r.raw(name) == "" && r.raw(synonym) != "" {
		return synonym
	}
	return name
}

// remoteStore fills in the address and the credentials.
func (r *reader) remoteStore(store *Remote) (problems []remoteProblem) {
	value := func(name string) string { return r.raw(r.remoteSource(name)) }
	report := func(name string, err error) {
		if err != nil {
			problems = append(problems, remoteProblem{r.remoteSource(name), err.Error()})
		}
	}
	store.URL, store.Endpoint, store.Region = value(RemoteURLKey), value(S3EndpointKey), value(S3RegionKey)
	store.AccessKeyID, store.SecretAccessKey = value(S3AccessKeyIDKey), value(S3SecretKey)
	store.CAFile = r.text(S3CAFileKey)
	// Errors quote the path, and clients see the prefix in the URL.
	for _, name := range []string{S3CAFileKey, sourceCAFileKey, S3KMSKey, aivenPrefixKey} {
		if secretSetting().MatchString(r.raw(name)) {
			report(name, errors.New("the value contains the setting of a secret; check for a backslash at the end of the line"))
		}
	}
	if r.remoteSource(RemoteURLKey) == aivenBucketKey {
		prefix := url.URL{Path: "/" + strings.Trim(r.raw(aivenPrefixKey), "/")}
		store.URL = "s3://" + store.URL + strings.TrimSuffix(prefix.EscapedPath(), "/")
	}
	if store.URL == "" {
		report(remoteSystemKey, errors.New("it needs "+RemoteURLKey))
	} else {
		report(RemoteURLKey, checkStoreURL(store.URL))
	}
	if store.SourceURL = value(RemoteSourceURLKey); store.SourceURL != "" {
		report(RemoteSourceURLKey, checkStoreURL(store.SourceURL))
	}
	for _, keys := range []struct{ endpoint, region, id, secret string }{
		{S3EndpointKey, S3RegionKey, S3AccessKeyIDKey, S3SecretKey},
		{sourceEndpointKey, sourceRegionKey, sourceAccessKey, sourceSecretKey},
	} {
		if endpoint := value(keys.endpoint); endpoint != "" {
			report(keys.endpoint, checkStoreEndpoint(endpoint, keys.id, keys.secret))
		}
		if region := value(keys.region); region != "" && !storeName().MatchString(region) {
			report(keys.region, errors.New("expected the name of a region, such as eu-central-1"))
		}
		switch id, secret := value(keys.id), value(keys.secret); {
		case id != "" && secret == "":
			report(keys.id, errors.New("it needs "+keys.secret))
		case id == "" && secret != "":
			report(keys.secret, errors.New("it needs "+keys.id))
		}
	}
	if value(sourceEndpointKey) != "" && store.SourceURL == "" {
		report(sourceEndpointKey, errors.New("it needs "+RemoteSourceURLKey))
	}
	if value(S3KMSKey) != "" && value(S3EncryptionKey) != "aws:kms" {
		report(S3KMSKey, errors.New("it needs "+S3EncryptionKey+"=aws:kms"))
	}
	return problems
}

// remotePluginProblems finds the settings of Kafka's plugins that the built-in store cannot replace.
func (r *reader) remotePluginProblems() (problems []remoteProblem) {
	const noClasses = "klamm cannot load Java classes; remove the setting, and name the store in " + RemoteURLKey
	for _, only := range []struct{ key, value, text string }{
		{remotePluginKey, aivenPlugin, noClasses},
		{aivenBackendKey, aivenS3Backend, noClasses},
		{remotePrefixKey, "rsm.config.", "klamm reads the plugin's settings only under rsm.config.; rename them, and remove this setting"},
		{aivenEncryptionKey, "false", "klamm does not encrypt objects; enable encryption on the bucket, and remove the setting"},
	} {
		if value := r.raw(only.key); value != "" && !strings.EqualFold(value, only.value) {
			problems = append(problems, remoteProblem{only.key, only.text})
		}
	}
	return problems
}

// storeName matches the name of a bucket or a region. The store applies its own, stricter rules.
var storeName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`) })

// credentialsInURL names the config keys that take them instead.
func credentialsInURL(idKey, secretKey string) error {
	return errors.New("the URL must not contain credentials, a query or a fragment; set " + idKey + " and " + secretKey)
}

// mayHoldCredentials does not parse the URL, because a secret key may contain a slash.
func mayHoldCredentials(address string) bool {
	return strings.ContainsAny(address, "?#") || (strings.Contains(address, "@") && !strings.HasPrefix(address, "file:///")) ||
		secretSetting().MatchString(address)
}

func checkStoreURL(text string) error {
	if mayHoldCredentials(text) {
		return credentialsInURL(S3AccessKeyIDKey, S3SecretKey)
	}
	u, err := url.Parse(text)
	isDir := err == nil && strings.HasPrefix(text, "file:///") && u.Path != "/"
	isBucket := err == nil && strings.HasPrefix(text, "s3://") && storeName().MatchString(u.Host)
	if !isDir && !isBucket {
		return errors.New("expected s3://BUCKET, s3://BUCKET/PREFIX or file:///DIRECTORY")
	}
	if parts := strings.Split(u.Path, "/"); strings.Contains(u.Path, "//") || slices.Contains(parts, ".") || slices.Contains(parts, "..") {
		return errors.New(`the path must not have an empty element, "." or ".."`)
	}
	return nil
}

func checkStoreEndpoint(text, idKey, secretKey string) error {
	if mayHoldCredentials(text) {
		return credentialsInURL(idKey, secretKey)
	}
	u, err := url.Parse(text)
	if err == nil && u.Port() != "" {
		_, err = strconv.ParseUint(u.Port(), 10, 16)
	}
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || (u.Path != "" && u.Path != "/") {
		return errors.New("expected https://HOST[:PORT] or http://HOST[:PORT], without a path")
	}
	return nil
}
