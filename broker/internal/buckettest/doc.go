// Package buckettest gives the tests of tiered storage, backup and restore a cluster with a bucket.
//
// Each broker has a real log store on vfs.Mem, real replicas and transaction coordinators, and the
// services for tiered storage, backup and restore. The bucket is a memstore. The test takes the
// controller's place and writes the metadata records, so leaders and ISRs change only when the test
// changes them. A loop in each broker replaces the fetchers.
//
//	cluster.go      the metadata, and the passing of time
//	broker.go       a broker's services, and its calls to the others
//	topic.go        topics, with their configs and leaders
//	records.go      writing and reading records in a short notation
//	transaction.go  transactions that a coordinator decides
//	bucket.go       the objects, the recovery points, and restores
//
// Everything runs in a synctest bubble. The package imports the services, so their tests use it from
// an external test package. Start reading at Run.
package buckettest
