package upstream;

import java.io.File;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.Arrays;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.image.ConfigurationsDelta;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.server.common.KRaftVersion;

/** Replays a node's metadata log with Kafka's code, as far as the node has applied it. */
final class MetadataReplay {
    private static final String APPLIED_OFFSET = "kafka_server_broker_metadata_metrics_last_applied_record_offset";

    /** The cache catches up before each call of its methods. */
    final KRaftMetadataCache cache;

    private final Node node;
    private MetadataImage image = MetadataImage.EMPTY;
    private long logEndOffset;

    /** The size of the log when the image last contained all of it. */
    private long replayedBytes;

    MetadataReplay(Node node) {
        this.node = node;
        cache = new KRaftMetadataCache(node.config.nodeId(), () -> KRaftVersion.KRAFT_VERSION_0);
        Runnable catchUp = () -> {
            // The replay calls the cache too.
            if (!Thread.holdsLock(this)) {
                image();
            }
        };
        StandIn.attach(cache, catchUp);
    }

    synchronized long logEndOffset() {
        image();
        return logEndOffset;
    }

    synchronized MetadataImage image() {
        File dir = new File(node.config.metadataLogDir(), "__cluster_metadata-0");
        File[] segments = dir.listFiles((parent, name) -> name.endsWith(".log"));
        if (segments == null || !node.running()) {
            return image;
        }
        long bytes = Arrays.stream(segments).mapToLong(File::length).sum();
        if (bytes == replayedBytes) {
            return image;
        }
        Arrays.sort(segments);
        MetadataDelta delta = new MetadataDelta.Builder().setImage(image).build();
        image = delta.apply(replay(segments, delta));
        if (image.offset() == logEndOffset - 1) {
            replayedBytes = bytes;
        }
        cache.setImage(image);
        updateBrokerConfig(delta.configsDelta());
        return image;
    }

    /** Adds the new records to the delta, and returns the position of the last one. */
    private MetadataProvenance replay(File[] segments, MetadataDelta delta) {
        long applied = node.broker ? node.metric(APPLIED_OFFSET) : Long.MAX_VALUE;
        MetadataProvenance last = image.provenance();
        for (File segment : segments) {
            for (var batch : records(segment).batches()) {
                logEndOffset = batch.nextOffset();
                if (batch.lastOffset() <= last.lastContainedOffset() || batch.lastOffset() > applied) {
                    continue;
                }
                last = new MetadataProvenance(
                        batch.lastOffset(), batch.partitionLeaderEpoch(), batch.maxTimestamp(), true);
                if (!batch.isControlBatch()) {
                    batch.forEach(record -> replay(record.value(), delta));
                }
            }
        }
        return last;
    }

    private static void replay(ByteBuffer value, MetadataDelta delta) {
        var message = MetadataRecordSerde.INSTANCE
                .read(new ByteBufferAccessor(value), value.remaining())
                .message();
        // A delta does not know the markers of metadata transactions.
        if (!message.getClass().getName().endsWith("TransactionRecord")) {
            delta.replay(message);
        }
    }

    private void updateBrokerConfig(ConfigurationsDelta delta) {
        if (delta == null || delta.changes().keySet().stream().noneMatch(r -> r.type() == ConfigResource.Type.BROKER)) {
            return;
        }
        var dynamic = node.config.dynamicConfig();
        dynamic.updateDefaultConfig(cache.config(new ConfigResource(ConfigResource.Type.BROKER, "")), false);
        dynamic.updateBrokerConfig(node.config.nodeId(), cache.brokerConfig(node.config.nodeId()), false);
    }

    private static MemoryRecords records(File segment) {
        try {
            return MemoryRecords.readableRecords(ByteBuffer.wrap(Files.readAllBytes(segment.toPath())));
        } catch (IOException e) {
            // The node has deleted the segment since it was listed.
            return MemoryRecords.EMPTY;
        }
    }
}
