package upstream;

import static java.util.concurrent.CompletableFuture.completedFuture;

import java.io.File;
import java.io.IOException;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.ControllerServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import kafka.server.ReplicaManager;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.IncrementalAlterConfigsResponseData;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.IncrementalAlterConfigsRequest;
import org.apache.kafka.common.requests.IncrementalAlterConfigsResponse;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.QuorumController;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.authorizer.ClusterMetadataAuthorizer;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.quota.ControllerMutationQuotaManager;
import org.apache.kafka.server.quota.QuotaFactory;
import org.apache.kafka.storage.internals.checkpoint.OffsetCheckpointFile;
import org.apache.kafka.storage.internals.log.LogCleaner;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.ProducerStateManagerConfig;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Stand-ins for the objects inside a Kafka server that tests inspect. They read a klamm node's metadata log, metrics
 * and directories. StandIn calls their methods by reflection, so each has the name of Kafka's method.
 */
final class Internals {
    record Shared(Node node) {
        Object loader() {
            return node.running() ? StandIn.of(MetadataLoader.class, this) : null;
        }

        long lastAppliedOffset() {
            return node.metadata.image().offset();
        }

        Object raftManager() {
            return StandIn.of(KafkaRaftManager.class, new Raft(node));
        }
        /** ControllerServer's constructor calls this. */
        Object metrics() {
            return null;
        }

        void stopForBroker() {}

        void stopForController() {}
    }

    record Raft(Node node) {
        Object client() {
            return StandIn.of(KafkaRaftClient.class, this);
        }

        Object raftLog() {
            return StandIn.of(RaftLog.class, this);
        }

        Object endOffset() {
            return new LogOffsetMetadata(node.metadata.logEndOffset());
        }

        Object leaderAndEpoch() {
            int leader = (int) node.metric("kafka_server_raftmetrics_current_leader");
            return new LeaderAndEpoch(leader < 0 ? OptionalInt.empty() : OptionalInt.of(leader), (int)
                    node.metric("kafka_server_raftmetrics_current_epoch"));
        }
    }

    record Controller(Node node, ControllerServer server) {
        void startup() throws Exception {
            node.start();
            server.socketServerFirstBoundPortFuture()
                    .complete(
                            node.ports.get(node.config.controllerListenerNames().get(0)));
        }

        void shutdown() {
            node.shutdown();
        }

        void awaitShutdown() {}

        Object config() {
            return new Broker(node).config();
        }

        Object socketServer() {
            return new Broker(node).socketServer();
        }

        Object authorizerPlugin() {
            return new Broker(node).authorizerPlugin();
        }

        Object raftManager() {
            return node.shared.raftManager();
        }

        Object quotaManagers() {
            return new Broker(node).quotaManagers();
        }

        Object controller() {
            return StandIn.of(QuorumController.class, this);
        }

        int nodeId() {
            return node.config.nodeId();
        }

        int curClaimEpoch() {
            return node.metric("kafka_controller_kafkacontroller_activecontrollercount") == 1 ? 1 : -1;
        }

        Object findAllTopicIds(Object context) {
            return completedFuture(new HashMap<>(node.metadata.cache.topicNamesToIds()));
        }

        Object findTopicIds(Object context, Collection<String> names) {
            return completedFuture(names.stream()
                    .collect(Collectors.toMap(n -> n, n -> ResultOrError.of(node.metadata.cache.getTopicId(n)))));
        }

        Object incrementalAlterConfigs(
                Object context,
                Map<ConfigResource, Map<String, Map.Entry<OpType, String>>> changes,
                boolean validate,
                boolean forwarded)
                throws IOException {
            Map<ConfigResource, Collection<AlterConfigOp>> ops = new HashMap<>();
            changes.forEach((resource, keys) -> {
                List<AlterConfigOp> list = new ArrayList<>();
                keys.forEach(
                        (key, op) -> list.add(new AlterConfigOp(new ConfigEntry(key, op.getValue()), op.getKey())));
                ops.put(resource, list);
            });
            try (Socket socket = new Socket(
                    "localhost", server.socketServerFirstBoundPortFuture().join())) {
                var response = Login.ask(
                        socket,
                        new IncrementalAlterConfigsRequest.Builder(ops.keySet(), ops, validate)
                                .build()
                                .data());
                return completedFuture(IncrementalAlterConfigsResponse.fromResponseData(
                        (IncrementalAlterConfigsResponseData) response));
            }
        }

        private long unfencedBrokers() {
            return node.metadata.image().cluster().brokers().values().stream()
                    .filter(b -> !b.fenced())
                    .count();
        }

        Object waitForReadyBrokers(int count) throws InterruptedException {
            while (unfencedBrokers() < count) {
                Thread.sleep(25);
            }
            return completedFuture(null);
        }
    }

    /** Also stands in for the broker's SocketServer, KafkaApis, ReplicaManager and GroupCoordinator. */
    record Broker(Node node) {
        void startup() throws Exception {
            node.start();
        }

        void shutdown() {
            node.shutdown();
        }

        void shutdown(Duration timeout) {
            node.shutdown();
        }

        void awaitShutdown() {}

        boolean isShutdown() {
            return !node.running();
        }

        Object brokerState() {
            if (node.running()) {
                return BrokerState.RUNNING;
            }
            return node.ports.isEmpty() ? BrokerState.NOT_RUNNING : BrokerState.SHUTTING_DOWN;
        }

        boolean isConsumerGroupProtocolEnabled() {
            return node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
        }

        int brokerId() {
            return node.config.nodeId();
        }

        int boundPort(ListenerName listener) {
            return node.ports.get(listener.value());
        }

        Object metadataCache() {
            return node.metadata.cache;
        }

        Object raftManager() {
            return node.shared.raftManager();
        }

        Object socketServer() {
            return StandIn.of(SocketServer.class, this);
        }

        Object dataPlaneRequestProcessor() {
            return StandIn.of(KafkaApis.class, this);
        }

        Object replicaManager() {
            return StandIn.of(ReplicaManager.class, this);
        }

        Object groupCoordinator() {
            return StandIn.of(GroupCoordinator.class, this);
        }

        Object lifecycleManager() {
            return StandIn.of(BrokerLifecycleManager.class, this);
        }

        long brokerEpoch() {
            return node.metadata.image().cluster().broker(brokerId()).epoch();
        }

        Object quotaManagers() {
            return StandIn.of(QuotaFactory.QuotaManagers.class, new MutationQuotas(node));
        }

        Object logManager() {
            return StandIn.of(LogManager.class, new Logs(node));
        }

        Object onlinePartition(TopicPartition tp) {
            return Option.apply(new Replica(node, tp, false).as(Partition.class));
        }

        Object getLog(TopicPartition tp) {
            return localLog(tp);
        }

        Object localLogOrException(TopicPartition tp) {
            return localLog(tp).get();
        }

        Option<UnifiedLog> localLog(TopicPartition tp) {
            return Option.apply(new Replica(node, tp, false).as(UnifiedLog.class));
        }

        KafkaConfig config() {
            if (Lane.current().configsAltered) {
                node.metadata.image();
            }
            return node.config;
        }

        Object groupMetadataTopicConfigs() {
            return Map.of(
                    "cleanup.policy",
                    "compact",
                    "compression.type",
                    "producer",
                    "segment.bytes",
                    "" + node.config.getInt("offsets.topic.segment.bytes"));
        }

        Object authorizerPlugin() {
            if (node.config.getString("authorizer.class.name").isEmpty()) {
                return Option.empty();
            }
            return Option.apply(Plugin.wrapInstance(
                    StandIn.of(ClusterMetadataAuthorizer.class, new Acls(node)), null, "authorizer"));
        }

        DelegationTokenCache tokenCache() {
            var cache = new DelegationTokenCache(List.of());
            node.metadata
                    .image()
                    .delegationTokens()
                    .tokens()
                    .forEach((id, token) -> cache.addToken(id, token.tokenInformation()));
            return cache;
        }

        Object credentialProvider() {
            var provider = new CredentialProvider(
                    List.of(ScramMechanism.SCRAM_SHA_256.mechanismName(), ScramMechanism.SCRAM_SHA_512.mechanismName()),
                    tokenCache());
            node.metadata
                    .image()
                    .scram()
                    .mechanisms()
                    .forEach((m, users) ->
                            users.forEach((name, data) -> provider.updateCredential(m, name, data.toCredential())));
            return provider;
        }
    }

    record MutationQuotas(Node node) {
        Object controllerMutation() {
            return StandIn.of(ControllerMutationQuotaManager.class, this);
        }

        Object quota(String user, String client) {
            var quotas =
                    node.metadata.image().clientQuotas().entities().get(new ClientQuotaEntity(Map.of("user", user)));
            return Quota.upperBound(
                    quotas == null ? Long.MAX_VALUE : quotas.quotas().get("controller_mutation_rate"));
        }
    }

    record Logs(Node node) {
        Object getLog(TopicPartition tp) {
            return getLog(tp, false);
        }

        Object getLog(TopicPartition tp, boolean future) {
            return Optional.ofNullable(new Replica(node, tp, future).as(UnifiedLog.class));
        }

        Object liveLogDirs() {
            return node.config.logDirs().stream()
                    .map(dir -> new File(dir).getAbsoluteFile())
                    .toList();
        }

        Object currentDefaultConfig() {
            return new LogConfig(new Broker(node).config().extractLogConfigMap());
        }

        Object producerStateManagerConfig() {
            return new ProducerStateManagerConfig(new Broker(node).config().getInt("producer.id.expiration.ms"), true);
        }

        Object cleaner() {
            return StandIn.of(LogCleaner.class, this);
        }

        boolean awaitCleaned(TopicPartition tp, long offset, long millis) throws Exception {
            File file = new File(new Replica(node, tp, false).parentDir(), "cleaner-offset-checkpoint");
            for (long waited = 0; waited < millis; waited += 100) {
                if (file.exists() && new OffsetCheckpointFile(file, null).read().getOrDefault(tp, -1L) >= offset) {
                    return true;
                }
                Thread.sleep(100);
            }
            return false;
        }
    }

    /** Stands in for a Partition and its UnifiedLog. */
    record Replica(Node node, TopicPartition tp, boolean future) {
        <T> T as(Class<T> type) {
            boolean exists = dir() != null && (type != Partition.class || node.metadata.cache.contains(tp));
            return exists ? StandIn.of(type, this) : null;
        }

        LeaderAndIsr state() {
            return node.metadata
                    .cache
                    .getLeaderAndIsr(tp.topic(), tp.partition())
                    .orElseThrow();
        }

        long metric(String name) {
            return node.metric(
                    "kafka_log_log_" + name + "{partition=\"" + tp.partition() + "\",topic=\"" + tp.topic() + "\"}");
        }

        boolean isLeader() {
            return node.running() && state().leader() == node.config.nodeId();
        }

        Object leaderLogIfLocal() {
            return Option.apply(isLeader() ? as(UnifiedLog.class) : null);
        }

        Object leaderIdIfLocal() {
            return Option.apply(isLeader() ? state().leader() : null);
        }

        Object leaderReplicaIdOpt() {
            return Option.apply(state().leader());
        }

        Object inSyncReplicaIds() {
            return CollectionConverters.asScala(state().isr()).toSet();
        }

        int getLeaderEpoch() {
            return state().leaderEpoch();
        }

        long logEndOffset() {
            return metric("logendoffset");
        }

        long logStartOffset() {
            return metric("logstartoffset");
        }

        long size() {
            return metric("size");
        }

        int numberOfSegments() {
            return dir().list((d, name) -> name.endsWith(".log")).length;
        }

        String parentDir() {
            return dir().getParent();
        }

        Object config() {
            return LogConfig.fromProps(node.config.extractLogConfigMap(), node.metadata.cache.topicConfig(tp.topic()));
        }

        File dir() {
            for (String parent : node.config.logDirs()) {
                File[] found = new File(parent)
                        .listFiles((d, n) ->
                                future ? n.startsWith(tp + ".") && n.endsWith("-future") : n.equals(tp.toString()));
                if (found != null && found.length > 0) {
                    return found[0].getAbsoluteFile();
                }
            }
            return null;
        }
    }

    record Acls(Node node) {
        Object acls(AclBindingFilter filter) {
            return node.metadata.image().acls().acls().values().stream()
                    .map(StandardAcl::toBinding)
                    .filter(filter::matches)
                    .toList();
        }

        Object createAcls(Object context, List<AclBinding> acls) throws Exception {
            var response = (CreateAclsResponseData) ask(new CreateAclsRequestData()
                    .setCreations(
                            acls.stream().map(CreateAclsRequest::aclCreation).toList()));
            return response.results().stream()
                    .map(r -> completedFuture(
                            new AclCreateResult(Errors.forCode(r.errorCode()).exception())))
                    .toList();
        }

        Object deleteAcls(Object context, List<AclBindingFilter> filters) throws Exception {
            var response = (DeleteAclsResponseData) ask(new DeleteAclsRequestData()
                    .setFilters(filters.stream()
                            .map(DeleteAclsRequest::deleteAclsFilter)
                            .toList()));
            return response.filterResults().stream()
                    .map(r -> completedFuture(deleteResult(r)))
                    .toList();
        }

        private static AclDeleteResult deleteResult(DeleteAclsResponseData.DeleteAclsFilterResult result) {
            if (result.errorCode() != 0) {
                return new AclDeleteResult(Errors.forCode(result.errorCode()).exception());
            }
            return new AclDeleteResult(result.matchingAcls().stream()
                    .map(DeleteAclsResponse::aclBinding)
                    .map(AclDeleteResult.AclBindingDeleteResult::new)
                    .toList());
        }

        ApiMessage ask(ApiMessage request) throws IOException {
            if (node.broker || !node.ports.containsKey(NodeConfig.SHIM_LISTENER)) {
                throw new StandIn.NotApplicable("internals: writes to the authorizer");
            }
            try (Socket socket = Login.connect(node.ports.get(NodeConfig.SHIM_LISTENER), NodeConfig.SHIM_USER)) {
                return Login.ask(socket, request);
            }
        }
    }
}
