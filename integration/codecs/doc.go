// Package codecs compares the validation of compressed batches with the decompressors of Kafka's
// Java client. A batch that klamm accepts and a consumer cannot read blocks its partition.
//
// The cases are damaged copies of the payloads in testdata/verdicts.txt, and LZ4 blocks with
// every kind of ending. That file also has the Java client's verdicts, so the usual run needs
// neither a node nor a JVM. With KLAMM_SOAK=1 the Java client gives its verdicts again, and
// also on new random damage. Add -rewrite to record them.
package codecs
