package config

import (
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

func (r *reader) config() *Config {
	c := &Config{Node: r.node()}
	c.Listeners = r.listeners(c.Node)
	c.Quorum = r.quorum(c.Node)
	c.Dirs = r.dirs()
	c.Authorization, c.Tokens = r.authorization(), r.tokens()
	c.Metadata = Metadata{
		SegmentBytes:     r.int32("metadata.log.segment.bytes"),
		SegmentAge:       r.ms("metadata.log.segment.ms"),
		SnapshotBytes:    r.long("metadata.log.max.record.bytes.between.snapshots"),
		SnapshotInterval: r.ms("metadata.log.max.snapshot.interval.ms"),
		IdleInterval:     r.ms("metadata.max.idle.interval.ms"),
		RetentionBytes:   r.long("metadata.max.retention.bytes"),
		RetentionAge:     r.ms("metadata.max.retention.ms"),
	}
	if size := r.int32("internal.metadata.log.segment.bytes"); size > 0 {
		c.Metadata.SegmentBytes = size
	}
	c.Topics = r.topics()
	c.Controller = r.controller()
	c.Broker = Broker{
		HeartbeatInterval:       r.positiveMs("broker.heartbeat.interval.ms"),
		RegistrationTimeout:     r.positiveMs("initial.broker.registration.timeout.ms"),
		ControlledShutdown:      r.flag("controlled.shutdown.enable"),
		FetchSessions:           int(r.long("max.incremental.fetch.session.cache.slots")),
		FetchMaxBytes:           r.int32("fetch.max.bytes"),
		ControllerSocketTimeout: r.timeout("controller.socket.timeout.ms"),
		RackAware:               r.rackAware(),
		RequestTimeout:          r.positiveMs("request.timeout.ms"),
	}
	c.Replicas = Replicas{
		LagTime:        r.positiveMs("replica.lag.time.max.ms"),
		Fetchers:       int(r.long("num.replica.fetchers")),
		FetchWait:      r.ms("replica.fetch.wait.max.ms"),
		FetchMinBytes:  r.int32("replica.fetch.min.bytes"),
		FetchBytes:     r.int32("replica.fetch.max.bytes"),
		FetchBytesGrow: !r.set("replica.fetch.max.bytes"),
		ResponseBytes:  r.int32("replica.fetch.response.max.bytes"),
		SocketTimeout:  r.replicaSocketTimeout(),
		ReceiveBuffer:  r.bufferSize("replica.socket.receive.buffer.bytes"),
		FetchBackoff:   r.ms("replica.fetch.backoff.ms"),
		QuotaWindows:   int(r.long("replication.quota.window.num")),
		QuotaWindow:    r.duration("replication.quota.window.size.seconds", time.Second),
		MoveThreads:    int(r.long("num.replica.alter.log.dirs.threads")),
		MoveWindows:    int(r.long("alter.log.dirs.replication.quota.window.num")),
		MoveWindow:     r.duration("alter.log.dirs.replication.quota.window.size.seconds", time.Second),
	}
	c.Groups = r.groups()
	c.Transactions = r.transactions()
	c.Share = r.share()
	c.Network = r.network()
	c.Remote = r.remote(c.Node)
	c.Mirrors = r.mirrors()
	c.Quotas = r.quotas()
	c.Startup = r.startup()
	c.Telemetry = r.telemetry()
	c.Storage = Storage{
		CheckpointInterval:      r.ms("log.flush.offset.checkpoint.interval.ms"),
		StartOffsetInterval:     r.ms("log.flush.start.offset.checkpoint.interval.ms"),
		HighWatermarkInterval:   r.positiveMs("replica.high.watermark.checkpoint.interval.ms"),
		ProducerExpirationCheck: r.ms("producer.id.expiration.check.interval.ms"),
		RetentionInterval:       r.positiveMs("log.retention.check.interval.ms"),
		DirFailureTimeout:       r.ms("log.dir.failure.timeout.ms"),
		InitialTaskDelay:        r.ms("log.initial.task.delay.ms"),
		EvictCopies:             r.flag("klamm.follower.cache.eviction"),
		ScrubInterval:           r.ms("klamm.scrub.interval.ms"),
		ScrubBytesPerSecond:     r.long("klamm.scrub.bytes.per.second"),
		FetchVerification:       r.text("klamm.fetch.verification"),
	}
	c.Dynamic = r.dynamic(c.Listeners.Names())
	return c
}

// dynamic reads what can change at run time.
func (r *reader) dynamic(listeners []string) Dynamic {
	for _, listener := range listeners {
		for _, base := range listenerNames {
			name := listenerPrefix(listener) + base
			if !r.set(name) {
				continue
			}
			key := *brokerIndex[base]
			key.Name = name
			if _, err := key.Parse(r.values[name].Value); err != nil {
				r.fail(name, "%v; expected "+key.describe(), err)
			}
		}
	}
	static := Layers{Static: r.lookup}
	if err := validateCordoned(static); err != nil {
		r.warn("cordoned.log.dirs", "entries that are not in log.dirs are ignored")
	}
	if err := validatePerIP(static); err != nil {
		name := perIPOverridesKey
		if !r.set(name) {
			name = "max.connections.per.ip"
		}
		r.fail(name, "%v; expected a list of HOST:COUNT", err)
	}
	return ResolveDynamic(static, listeners)
}

func (r *reader) node() Node {
	id, old := r.value("node.id").Int, r.value("broker.id").Int
	hasID, hasOld := r.set("node.id"), r.set("broker.id") && old != -1
	switch {
	case r.wrong["node.id"] || r.wrong["broker.id"]:
	case !hasID && !hasOld:
		r.fail("node.id", "expected a number, at least 0, that no other node has")
	case !hasID:
		if id = old; id < 0 {
			r.fail("broker.id", "expected at least 0")
		}
	case hasOld && old != id:
		r.fail("broker.id", "node.id is %d; expected the same number, or no broker.id at all", id)
	}
	roles := r.list("process.roles")
	return Node{
		ID:             protocol.NodeID(id),
		IsBroker:       slices.Contains(roles, "broker"),
		IsController:   slices.Contains(roles, "controller"),
		MaxStartupTime: r.timeout("server.max.startup.time.ms"),
		Rack:           r.text("broker.rack"),
	}
}

// What replica.selector.class may name, with its package.
const (
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	leaderSelector    = "org.apache.kafka.common.replica.LeaderSelector"
)

// rackAware reads replica.selector.class. Kafka does not start without the class.
func (r *reader) rackAware() bool {
	switch r.text("replica.selector.class") {
	case rackAwareSelector:
		return true
	case "", leaderSelector:
	default:
		r.fail("replica.selector.class", "klamm cannot load Java classes; expected %s, %s, or nothing", rackAwareSelector, leaderSelector)
	}
	return false
}

func (r *reader) dirs() Dirs {
	var d Dirs
	d.Log = r.list("log.dir")
	if dirs := r.list("log.dirs"); len(dirs) > 0 {
		d.Log = dirs
	}
	if d.Metadata = r.text("metadata.log.dir"); d.Metadata == "" && len(d.Log) > 0 {
		d.Metadata = d.Log[0]
	}
	return Dirs{Log: absoluteDirs(d.Log), Metadata: absoluteDir(d.Metadata)}
}

func (r *reader) topics() Topics {
	factor := r.long("default.replication.factor")
	if factor < 1 || factor > math.MaxInt16 {
		r.fail("default.replication.factor", "expected 1 to %d", math.MaxInt16)
	}
	r.checkTopicDefaults()
	return Topics{
		NumPartitions:     r.int32("num.partitions"),
		ReplicationFactor: int16(factor),
		AutoCreate:        r.flag("auto.create.topics.enable"),
		Delete:            r.flag("delete.topic.enable"),
	}
}

func (r *reader) controller() Controller {
	c := Controller{
		SessionTimeout:       r.positiveMs("broker.session.timeout.ms"),
		SlowEventThreshold:   r.ms("controller.performance.always.log.threshold.ms"),
		UncleanInterval:      r.ms("unclean.leader.election.interval.ms"),
		FastFailureDetection: r.flag("klamm.fast.failure.detection"),
	}
	if r.flag("auto.leader.rebalance.enable") {
		c.RebalanceInterval = r.duration("leader.imbalance.check.interval.seconds", time.Second)
	}
	return c
}

// checkTopicDefaults applies the limits of each topic key to the broker key that
// provides its default. Synonyms that another one overrides are not checked.
func (r *reader) checkTopicDefaults() {
	for i := range topicKeys {
		key := &topicKeys[i]
		set := key.Resolve(Layers{Static: r.lookup})
		if set.Source != FromFile {
			continue
		}
		if value, err := key.Parse(set.Value); err != nil {
			r.fail(set.Name, "%v", err)
		} else if key.Name == "retention.ms" && value.Int == 0 {
			r.fail(set.Name, "expected -1 for no limit, or at least 1")
		}
	}
}

func (r *reader) groups() Groups {
	r.checkGroupProtocols()
	return Groups{
		DisableConsumer:       !slices.Contains(r.list(groupProtocolsKey), "consumer"),
		DisableStreams:        !slices.Contains(r.list(groupProtocolsKey), "streams"),
		InitialRebalanceDelay: max(r.ms("group.initial.rebalance.delay.ms"), 0),
		MinSessionTimeout:     r.ms("group.min.session.timeout.ms"),
		MaxSessionTimeout:     r.ms("group.max.session.timeout.ms"),
		MaxSize:               int(r.long("group.max.size")),
		OffsetMetadataBytes:   int(r.long("offset.metadata.max.bytes")),
		OffsetsRetention:      r.duration("offsets.retention.minutes", time.Minute),
		OffsetsCheckInterval:  r.ms("offsets.retention.check.interval.ms"),
		CommitTimeout:         r.ms("offsets.commit.timeout.ms"),
		LoadBytes:             int(r.long("offsets.load.buffer.size")),
		OffsetsPartitions:     r.int32("offsets.topic.num.partitions"),
		OffsetsCodec:          r.codec("offsets.topic.compression.codec"),
		OffsetsReplicas:       int16(r.long("offsets.topic.replication.factor")),
		OffsetsSegmentBytes:   r.segmentBytes("offsets.topic.segment.bytes"),
	}
}

func (r *reader) codec(key string) int8 {
	id := r.long(key)
	if id < 0 || id > 4 {
		r.warn(key, "expected 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd); using 0")
		return 0
	}
	return int8(id)
}

// replicaSocketTimeout reads the timeout, and warns of a fetch wait that Kafka refuses.
func (r *reader) replicaSocketTimeout() time.Duration {
	const waitKey = "replica.fetch.wait.max.ms"
	wait, timeout := r.ms(waitKey), r.timeout("replica.socket.timeout.ms")
	if wait > r.ms("replica.lag.time.max.ms") {
		r.warn(waitKey, "exceeds replica.lag.time.max.ms, which Kafka refuses; idle followers may drop out of the ISR")
	}
	if wait > timeout {
		r.warn(waitKey, "exceeds replica.socket.timeout.ms, which Kafka refuses; using their sum as the socket timeout")
	}
	return timeout
}

func (r *reader) network() Network {
	n := Network{
		MaxRequestBytes:   r.int32("socket.request.max.bytes"),
		MaxQueuedBytes:    r.long("queued.max.request.bytes"),
		IdleTimeout:       r.ms("connections.max.idle.ms"),
		SendBuffer:        r.bufferSize("socket.send.buffer.bytes"),
		ReceiveBuffer:     r.bufferSize("socket.receive.buffer.bytes"),
		ConnectTimeout:    r.timeout("socket.connection.setup.timeout.ms"),
		ConnectTimeoutMax: r.timeout("socket.connection.setup.timeout.max.ms"),
		FailedLoginDelay:  r.ms("connection.failed.authentication.delay.ms"),
	}
	if n.IdleTimeout == 0 { // a negative value disables the timeout
		n.IdleTimeout = r.timeout("connections.max.idle.ms")
	}
	if r.set("socket.listen.backlog.size") {
		n.Backlog = int(r.long("socket.listen.backlog.size"))
	}
	if n.MaxQueuedBytes > 0 && n.MaxQueuedBytes < int64(n.MaxRequestBytes) {
		r.fail("queued.max.request.bytes", "expected -1 for no limit, or at least socket.request.max.bytes (%d)", n.MaxRequestBytes)
	}
	return n
}
