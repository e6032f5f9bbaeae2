// Package clients tests klamm with client libraries and applications that others wrote.
//
// Every library runs the same tests: creating a topic, producing with each codec, and consuming in
// a group while members change and the node restarts (life_test.go), and reading what all others
// wrote (exchange_test.go). One file adapts each library, with its default settings except for
// those that make a test slow. The Python and JavaScript clients are scripts in testdata. Their
// pinned libraries are installed in the user's cache directory on first use. With KLAMM_NODE=kafka,
// a confluent-kafka-python member may fail to rejoin after the clean restart; see errNoBroker in
// broker/api.
//
// The other files test:
//
//   - round_trip: 100,000 records in each codec.
//   - transactions: the Python and JavaScript libraries' transactions.
//   - group_protocols: the consumer protocol (KIP-848), including a live upgrade and downgrade, and
//     share consumers (KIP-932).
//   - changes: what producers and group members deliver while a topic grows, moves, is emptied or
//     is recreated, or while a subscription, a config or the coordinators change. Subtests are
//     named CHANGE/LIBRARY-KIND. The expectations also hold for Kafka, and clientFaults lists the
//     combinations that fail there too. Two soak tests measure the faults that
//     docs/develop/client-faults.md describes.
//   - overtaking: a batch that follows a batch which the broker has refused. This test fails with
//     KLAMM_NODE=kafka.
//   - applications: Kafka Streams, Connect, MirrorMaker 2 and Flink with exactly-once processing,
//     and Apicurio Registry, while brokers and applications are killed. The output must hold each
//     input exactly once, and at least one kill must have left aborted records. -seed repeats the
//     faults' order, targets and delays, but not the processes' timing. -artifacts keeps all logs.
//     Streams, Flink and the registry also move from Kafka to klamm by a mirror.
//   - codecs: damaged compressed batches, compared with the verdicts of the Java client. A batch
//     that klamm accepts and a consumer cannot read would block its partition. The verdicts are
//     recorded in testdata/codecs. With KLAMM_SOAK=1 the Java client judges the batches again, and
//     -rewrite records its verdicts.
//   - connect_page: the programs of docs/develop/connect.md, plain and with SCRAM over TLS and ACLs,
//     and the page's table of versions. Where Confluent's addon for Node.js cannot be downloaded, the
//     first run compiles it, which takes minutes.
//   - embedding_page: the test of docs/develop/embedding.md, in a module of its own.
//
// Before you blame the broker for a failure, consider these faults of the libraries:
//
//   - librdkafka hangs in send_offsets_to_transaction if it drops a broker that Metadata no longer
//     lists, but keeps that broker in its cache of coordinators.
//   - librdkafka can store a record twice, because it sends failed batches again in a new producer
//     epoch after a delivery timeout or OUT_OF_ORDER_SEQUENCE_NUMBER. Copies with the same epoch are a
//     broker's fault, and so is OUT_OF_ORDER_SEQUENCE_NUMBER for a batch that only followed a refused
//     batch.
//   - A librdkafka consumer can deadlock if one thread drops a broker while another handles a failed
//     OffsetForLeaderEpoch request.
//   - librdkafka stops with "sequence desynchronization" if it forgets a leader epoch together with
//     the broker, and then believes a former leader.
//   - The Java client mistakes a recreated topic for a truncated one, and skips records.
//   - franz-go repeats admin requests behind a proxy, because it chooses another broker only after
//     a failed dial or new metadata.
//   - sarama's TestFuncClientMetadata expects an auto-created topic to be still unknown after 10 ms.
//
// Start reading at client_test.go, then life_test.go.
package clients
