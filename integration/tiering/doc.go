// Package tiering tests tiered storage. Tests of S3 start a real MinIO on loopback, with static keys:
//
//	PATH=$PATH:$(scripts/programs minio)
//	go test -tags integration ./integration/tiering
//
// offsets_test.go compares offsets and errors with Kafka's, if it is run with KLAMM_NODE=kafka.
// readers_test.go reads remote records in every way, replicas_test.go adds, moves and loses replicas,
// and rates_test.go covers the rate limits. Their buckets are directories, or on the server that
// KLAMM_STORE names (topic_test.go and package remotetest).
//
// Start reading at store_test.go.
package tiering
