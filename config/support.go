package config

import (
	"slices"
	"strings"
)

// Status classifies what klamm does with a key.
type Status int8

// The statuses of keys.
const (
	Unknown       Status = iota // neither Kafka nor klamm has the key
	Honoured                    // the key takes effect
	NotApplicable               // the key tunes a mechanism that klamm does not need
	Unsupported                 // the key belongs to a missing feature, and causes a warning
	Guard                       // unsupported, and ignoring it would remove a protection
)

// String returns the name that docs/reference/configs.md uses.
func (s Status) String() string {
	switch s {
	case Honoured:
		return "honoured"
	case NotApplicable:
		return "not applicable"
	case Unsupported:
		return "unsupported"
	case Guard:
		return "unsupported guard"
	}
	return "unknown"
}

// Support is the status of a key and, unless it is honoured, the reason.
type Support struct {
	Status Status
	Reason string
}

var (
	honoured = Support{Status: Honoured}

	noThreadPools   = Support{NotApplicable, "klamm has no thread pools, and uses all processors"}
	noQueues        = Support{NotApplicable, "klamm has no shared request queue or purgatory; queued.max.request.bytes limits the requests"}
	noLinger        = Support{NotApplicable, "klamm batches pending writes without a timer"}
	noSampling      = Support{NotApplicable, "klamm exports counters and gauges, which Prometheus samples"}
	noPreallocation = Support{NotApplicable, "klamm leaves the allocation of segment files to the Linux file system"}
	fixedStartOrder = Support{NotApplicable, "controller listeners serve super users at once, and broker listeners open after the ACLs are loaded"}
	exactTimeouts   = Support{NotApplicable, "klamm aborts each transaction at its timeout"}
	alwaysOffloaded = Support{NotApplicable, "klamm always computes assignments in the background"}
	noWarmups       = Support{NotApplicable, "like Kafka 4.4, klamm assigns no warm-up tasks"}
	pooledBuffers   = Support{NotApplicable, "klamm sizes its buffers by itself"}
	electionRetry   = Support{NotApplicable, "klamm retries after one to two election timeouts"}
	kafkaInternal   = Support{NotApplicable, "it is specific to Kafka's implementation"}

	remoteBuiltIn     = Support{NotApplicable, "klamm has a built-in client for the bucket in klamm.remote.url"}
	remoteManifests   = Support{NotApplicable, "klamm keeps the list of remote segments in the bucket"}
	remoteMemoryCache = Support{NotApplicable, "klamm caches remote data only in memory"}
	remoteReadsAhead  = Support{NotApplicable, "klamm loads remote data in the background, and a fetch waits only for its own fetch.max.wait.ms"}
	remoteReaders     = Support{NotApplicable, "klamm runs 64 remote reads at a time, or more on a large machine, and further reads wait"}
	remoteRetries     = Support{NotApplicable, "klamm retries at each remote.log.manager.task.interval.ms"}
	remotePacing      = Support{NotApplicable, "klamm delays each transfer by the size of the previous one"}
	remoteTasks       = Support{NotApplicable, "klamm runs these tasks for 16 partitions at a time, or more on a large machine"}

	noClientTelemetry = Support{Unsupported, "klamm does not collect client metrics"}
	noGroupPlugins    = Support{Unsupported, "klamm cannot load Java classes, and uses its built-in code"}
	noReporters       = Support{Unsupported, "klamm exports metrics only through klamm.metrics.listener"}
	noRemotePlugins   = Support{Unsupported, "klamm's built-in tiered storage does not have this setting of the plugin"}
	noTwoPhaseCommit  = Support{Unsupported, "two-phase commit needs InitProducerId v6, which Kafka has not released"}
	noUnstable        = Support{Unsupported, "klamm implements only released versions"}
	notPerListener    = Support{Unsupported, "the key cannot be set per listener"}
	staticOnly        = Support{Unsupported, "klamm reads the key only from the static configuration"}

	guardPlugin    = Support{Guard, "klamm cannot load Java classes, so the plugin's rules are not enforced"}
	guardPolicy    = Support{Guard, "klamm cannot load Java classes, so the plugin's rules are not enforced; set them in the controllers' files with klamm.policy.min.replication.factor, klamm.policy.max.partitions, klamm.policy.topic.names and klamm.policy.config.limits"}
	guardListeners = Support{Guard, "advertised listeners and controller listeners cannot be closed, moved or given another protocol at run time"}
)

// klammKeys are the keys that Kafka does not have.
var klammKeys = []Key{
	{Name: allowKey, Type: List, Support: honoured, Doc: "Unsupported guards that may be ignored. It never disables a supported key."},
	{Name: "klamm.audit.log", Type: String, Support: honoured, Doc: "File to which logins, denials and changes are written as JSON lines."},
	{Name: "klamm.audit.log.files", Type: Int, Default: "10", Valid: between{1, 1000}, Support: honoured, Doc: "Number of rotated audit logs that are kept."},
	{Name: "klamm.audit.log.max.bytes", Type: Long, Default: "104857600", Valid: atLeast(1024), Support: honoured, Doc: "Size at which the audit log is rotated."},
	{Name: "klamm.create.topics", Type: String, Valid: topicList{}, Support: honoured, Doc: "Topics that a broker creates at its start unless they exist, such as orders:3:1,prices:1:1:compact."},
	{Name: "klamm.fast.failure.detection", Type: Boolean, Default: "true", Support: honoured, Doc: "Whether a node that has crashed, is silent or has a hanging disk is replaced without waiting for Kafka's timeouts (docs/reference/quorum.md#failure-detection)."},
	{Name: "klamm.follower.cache.eviction", Type: Boolean, Default: "true", Support: honoured, Doc: "Whether data that a follower copies in bulk is dropped from the page cache."},
	{Name: "klamm.fetch.verification", Type: String, Default: "preexisting", Valid: oneOf{"none", "preexisting", "all"}, Support: honoured, Doc: "Which batches are checked for damage before they are served: none, preexisting (written before the broker started) or all."},
	{Name: "klamm.scrub.bytes.per.second", Type: Long, Default: "8388608", Valid: atLeast(0), Support: honoured, Doc: "The rate at which the scrub reads each log directory. 0 turns it off."},
	{Name: "klamm.scrub.interval.ms", Type: Long, Default: "604800000", Valid: atLeast(100), Support: honoured, Doc: "The pause between two passes of the scrub, which checks all segments for damage."},
	{Name: "klamm.format.empty.dirs", Type: Boolean, Default: "false", Support: honoured, Doc: "Whether CLUSTER_ID also formats an empty directory beside one in use. Set it only where a volume cannot fail to be mounted."},
	{Name: imageDefaultsKey, Type: Boolean, Default: "false", Support: honoured, Doc: "Marks the container image's own files, whose settings adapt to the container's variables and mounts (docs/reference/containers.md)."},
	{Name: "klamm.quorum.controllers", Type: List, Support: honoured, Doc: "All controllers, as ID@HOST:PORT. They found a dynamic quorum, and a new or wiped one becomes a voter by itself."},
	{Name: "klamm.quorum.founded.file", Type: String, Support: honoured, Doc: "A file outside the data volumes that klamm.quorum.controllers create once they have a quorum. While it exists, an empty controller only joins."},
	{Name: "klamm.quorum.founded.file.create", Type: Boolean, Default: "true", Support: honoured, Doc: "Whether the controllers create klamm.quorum.founded.file. Turn it off only if the platform provides the file."},
	{Name: RemoteURLKey, Type: String, Support: honoured, Doc: "The bucket of tiered topics and of the backup: s3://BUCKET/PREFIX, or file:///DIRECTORY if all brokers share one host. Default: from rsm.config.storage.s3.bucket.name and rsm.config.key.prefix."},
	{Name: S3EndpointKey, Type: String, Support: honoured, Doc: "https://HOST:PORT or http://HOST:PORT of an S3 service other than AWS. Synonym: rsm.config.storage.s3.endpoint.url."},
	{Name: S3RegionKey, Type: String, Support: honoured, Doc: "The region of the bucket. Synonym: rsm.config.storage.s3.region."},
	{Name: S3AccessKeyIDKey, Type: Password, Null: true, Support: honoured, Doc: "The ID of the bucket's access key. Without a key, the broker uses environment, web identity, container or instance credentials. Synonym: rsm.config.storage.aws.access.key.id."},
	{Name: S3SecretKey, Type: Password, Null: true, Support: honoured, Doc: "The secret of the bucket's access key. Synonym: rsm.config.storage.aws.secret.access.key."},
	{Name: S3CAFileKey, Type: String, Support: honoured, Doc: "A PEM file with the certificate authorities of the S3 endpoint."},
	{Name: "klamm.mirror.sources.dir", Type: String, Support: honoured, Doc: "The directory with a file NAME.properties of client properties for the source of each mirror. Every broker needs it before the first mirror."},
	{Name: "klamm.mirror.max.bytes.per.second", Type: Long, Default: "9223372036854775807", Valid: atLeast(1), Support: honoured, Doc: "The rate at which a broker fetches from the sources of all mirrors together."},
	{Name: "klamm.mirror.sync.interval.ms", Type: Long, Default: "5000", Valid: atLeast(10), Support: honoured, Doc: "How often a mirror looks for new topics, and copies configs and group offsets."},
	{Name: "klamm.remote.audit.bytes.per.second", Type: Long, Default: "1048576", Valid: atLeast(0), Support: honoured, Doc: "The rate at which a broker reads its tiered segments and its backup back, to find damage. Each request counts as at least 1 MiB. 0 turns that off."},
	{Name: "klamm.remote.audit.interval.ms", Type: Long, Default: "604800000", Valid: atLeast(100), Support: honoured, Doc: "The pause between two passes that read tiered segments or the backup back."},
	{Name: S3AddressingKey, Type: String, Default: "auto", Valid: oneOf{"auto", "path", "virtual"}, Support: honoured, Doc: "Whether requests have the bucket in the path or in the host name. auto uses the host name only with Amazon's public endpoints."},
	{Name: S3EncryptionKey, Type: String, Default: "default", Valid: oneOf{"default", "AES256", "aws:kms"}, Support: honoured, Doc: "The server-side encryption that each upload asks for, if the bucket's policy requires that. default leaves it to the bucket."},
	{Name: S3KMSKey, Type: String, Support: honoured, Doc: "The ID or ARN of the key for aws:kms. Default: the key that AWS manages."},
	{Name: "klamm.remote.delete.delay.ms", Type: Long, Default: "86400000", Valid: atLeast(1000), Support: honoured, Doc: "How long remote objects outlive retention, DeleteRecords or the deletion of their topic, and how far back a restore can go."},
	{Name: RemoteSourceURLKey, Type: String, Support: honoured, Doc: "Where a restore reads the backups of other clusters. klamm never writes there. Default: klamm.remote.url."},
	{Name: sourceEndpointKey, Type: String, Support: honoured, Doc: "The endpoint of klamm.remote.source.url; https://s3.amazonaws.com for AWS. Default: klamm.remote.s3.endpoint."},
	{Name: sourceRegionKey, Type: String, Support: honoured, Doc: "The region of the source. Default: klamm.remote.s3.region, unless the source has another endpoint."},
	{Name: sourceAccessKey, Type: Password, Null: true, Support: honoured, Doc: "The ID of the source's access key. Default: the credentials of klamm.remote.url."},
	{Name: sourceSecretKey, Type: Password, Null: true, Support: honoured, Doc: "The secret of the source's access key."},
	{Name: sourceCAFileKey, Type: String, Support: honoured, Doc: "A PEM file with the certificate authorities of the source. Default: klamm.remote.s3.ca.file, unless the source has another endpoint."},
	{Name: sourceAddressingKey, Type: String, Valid: oneOf{"", "auto", "path", "virtual"}, Support: honoured, Doc: "The addressing of the source. Default: klamm.remote.s3.addressing, or auto if the source has another endpoint."},
	{Name: BackupIntervalKey, Type: Int, Default: "0", Valid: zeroOrAtLeast(100), Support: honoured, Doc: "The time between two recovery points of the backup, at least 100; 60000 is recommended. 0 turns the backup off."},
	{Name: backupHourlyKey, Type: Long, Default: "0", Valid: zeroOrAtLeast(3_600_000), Support: honoured, Doc: "The age from which only the first recovery point of each hour is kept, at least an hour. 0 keeps all."},
	{Name: backupDailyKey, Type: Long, Default: "0", Valid: zeroOrAtLeast(86_400_000), Support: honoured, Doc: "The age from which only the first recovery point of each day (UTC) is kept, at least a day and at least the hourly age. 0 keeps the hourly ones, or all."},
	{Name: BackupExcludeKey, Type: String, Valid: topicPattern{}, Support: honoured, Doc: "Topics whose whole names match are restored without their records."},
	{Name: "klamm.metrics.listener", Type: String, Support: honoured, Doc: "HOST:PORT on which Prometheus metrics are served."},
	{Name: "klamm.metrics.lag.interval.ms", Type: Int, Default: "15000", Valid: atLeast(0), Support: honoured, Doc: "The pause between two measurements of the groups' lag, if klamm.metrics.listener is set. 0 turns them off."},
	{Name: "klamm.metrics.lag.max.series", Type: Int, Default: "10000", Valid: atLeast(1), Support: honoured, Doc: "The most pairs of group and topic whose lag a broker measures."},
	{Name: "klamm.metrics.pprof.enable", Type: Boolean, Default: "false", Support: honoured, Doc: "Whether klamm.metrics.listener, if it is set, serves Go's profiles under /debug/pprof/."},
	{Name: MetricsProtocolKey, Type: String, Default: "PLAINTEXT", Valid: oneOf{"PLAINTEXT", "SSL"}, Support: honoured, Doc: "Whether metrics are served over HTTP or HTTPS. The prefix listener.name.metrics. overrides the ssl.* keys for it."},
}

// staticIndex holds every key that the static configuration can have.
var _, staticIndex = listKeys(slices.Concat(brokerKeys, authorizerKeys, klammKeys, policyKeys))

// SupportOf classifies a key of the static configuration, including keys with
// the prefix of a listener or a plugin.
func SupportOf(name string) Support {
	if key, ok := staticIndex[name]; ok {
		return key.Support
	}
	if isAivenKey(name) {
		return honoured
	}
	if base, ok := listenerKey(name); ok {
		key, known := DynamicKey(name)
		switch {
		case !known:
			return Support{}
		case key.Support == honoured && !slices.Contains(listenerNames, base) && !overridesSecurity(base):
			return notPerListener
		}
		return key.Support
	}
	for prefix, support := range map[string]Support{
		providersKey + ".": honoured, "rsm.config.": noRemotePlugins, "rlmm.config.": remoteManifests, "remote.log.metadata.": remoteManifests,
	} {
		if strings.HasPrefix(name, prefix) {
			return support
		}
	}
	return Support{}
}

// Documentation returns the key's description, followed by the reason if the key
// has no effect.
func (k *Key) Documentation() string {
	if k.Support.Reason == "" {
		return k.Doc
	}
	return k.Doc + " No effect: " + k.Support.Reason + "."
}
