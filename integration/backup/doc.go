// Package backup tests the backup and klamm restore as an operator uses them, with a directory as the bucket.
//
// Start reading at topic_test.go. site_test.go has the helpers.
package backup
