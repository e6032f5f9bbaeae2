import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;

import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.utils.internals.BufferSupplier;

/** Reads batches, each after its length, and prints 1 for each that a consumer can read and 0 for the others. */
public class Verdicts {
    private static boolean readable(byte[] bytes) {
        var batch = MemoryRecords.readableRecords(ByteBuffer.wrap(bytes)).batches().iterator().next();
        try (var records = batch.streamingIterator(BufferSupplier.NO_CACHING)) {
            while (records.hasNext()) records.next().ensureValid();
            return true;
        } catch (RuntimeException | OutOfMemoryError | org.xerial.snappy.SnappyError e) {
            return false;
        }
    }

    public static void main(String[] args) throws IOException {
        DataInputStream in = new DataInputStream(new BufferedInputStream(System.in));
        StringBuilder verdicts = new StringBuilder();
        for (int size; (size = in.readInt()) > 0; ) verdicts.append(readable(in.readNBytes(size)) ? '1' : '0');
        System.out.print(verdicts);
    }
}
