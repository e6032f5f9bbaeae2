// Package kafkafiles gives the tests of its sibling packages the files that Kafka wrote.
package kafkafiles

import (
	"os"
	"path/filepath"
	"testing"
)

// Read returns a file of the log directory in storage/testdata/kafka/clean.
func Read(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../testdata/kafka/clean", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}
