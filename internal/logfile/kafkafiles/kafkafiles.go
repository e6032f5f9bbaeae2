// Package kafkafiles gives the tests of the file formats the files that Kafka wrote.
package kafkafiles

import (
	"os"
	"path/filepath"
	"testing"
)

// Read returns a file of the log directory in storage/testdata/kafka/clean. The calling
// package must be three directories below the module's root.
func Read(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../../storage/testdata/kafka/clean", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}
