// Package tiering tests tiered storage. Tests of S3 start a real MinIO on loopback, with static keys:
//
//	micromamba install -c conda-forge minio-server
//	go test -tags integration ./integration/tiering
//
// Start reading at store_test.go.
package tiering
