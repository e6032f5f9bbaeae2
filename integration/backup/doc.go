// Package backup tests the backup and klamm backup restore as an operator uses them.
// The buckets are directories, or on the server that KLAMM_STORE names (package remotetest).
//
// Start reading at topic_test.go. site_test.go has the helpers.
package backup
