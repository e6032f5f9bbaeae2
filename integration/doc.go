// Package integration holds no code. Its subdirectories test the real binary with real clients, one
// package for each feature. Their tests have the build tag integration, and make integration runs
// them. To run one test:
//
//	make build
//	KLAMM_SOAK=1 go test -tags integration ./integration/install -run TestReadmeRunsInOrder
//
// These variables change a run:
//
//	KLAMM_SOAK=1              enables the long tests
//	KLAMM=PATH                tests another binary
//	KLAMM_NODE=kafka          starts Kafka nodes, to check a test's expectations
//	KLAMM_PROFILE=production  uses split roles, two log directories, TLS, SCRAM, ACLs and port mappings
//	KLAMM_PROFILE=tiered      makes the tests read from remote storage (internal/tiertest)
//	KLAMM_RELEASES=first-and-last
//	                          skips the other releases, as the gate does
//	KLAMM_STORE=minio         puts buckets on MinIO, or with seaweedfs on SeaweedFS, instead of directories
//
// scripts/programs installs Helm, Kubernetes, MinIO, SeaweedFS, rclone and docker-compose. Tests in
// network namespaces need root, iproute2 and nftables. Package soak runs the long tests.
//
// A test starts its own nodes with package harness, in its own directories and on its own ports. If
// it fails, the end of each node's log is printed. A missing program, such as kcat or Java, fails
// the test with a hint on how to install it. A warning in the log of a healthy node also fails the
// test (internal/nodelog).
//
// Shared helpers are in internal: check has assertions and polling, requests builds Kafka requests,
// clustertest has administration and a producer load, rawconn is a connection without a client
// library, grouptest and txntest act as group members and transactional producers, and watchdog
// fails a test that hangs.
//
// The exported names of harness are part of the released API, so new helpers go in internal. A test
// calls t.Parallel unless it uses fixed ports, changes the process's environment or limits, or needs
// a quiet machine.
//
// Prefer a package test where one is enough. admin/node_test.go provides one healthy embedded node,
// and broker/internal/buckettest provides brokers with a bucket in memory.
package integration
