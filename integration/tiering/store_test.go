//go:build integration

package tiering

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

func conform(t *testing.T, server *miniotest.Server) {
	storetest.Run(t, func(t *testing.T) objectstore.Store {
		switch _, name, _ := strings.Cut(t.Name(), "/"); name {
		case "SeaweedFS/listings":
			t.Skip("it sorts the folder a/ before a-/ and a.log; klamm's keys have no such siblings")
		case "SeaweedFS/deletes":
			t.Skip("it lists a folder for a while after its last object is gone")
		}
		return server.Store(t.Name())
	})
}

func TestEachServerKeepsTheContract(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	miniotest.OnEach(t, conform)
}

func TestS3Store(t *testing.T) {
	t.Parallel()
	server := miniotest.Start(t)
	conform(t, server)
	open := func(t *testing.T, change func(*backend.Config)) objectstore.Store {
		c := server.Config("settings")
		change(&c)
		store, err := backend.Open(c)
		check.NoError(t, err)
		return store
	}
	t.Run("wrong settings", func(t *testing.T) {
		for key, change := range map[string]func(*backend.Config){
			"url":                  func(c *backend.Config) { c.URL = "s3://missing" },
			"s3.endpoint":          func(c *backend.Config) { c.Endpoint = "https://" + server.Address },
			"s3.region":            func(c *backend.Config) { c.Region = "us-west-2" },
			"s3.access.key.id":     func(c *backend.Config) { c.AccessKeyID += "x" },
			"s3.secret.access.key": func(c *backend.Config) { c.SecretAccessKey += "x" },
		} {
			storetest.WantUnusable(t, open(t, change), "check klamm.remote."+key)
		}
	})
	t.Run("no region", func(t *testing.T) {
		storetest.Put(t, open(t, func(c *backend.Config) { c.Region = "" }), "k", "x")
	})

	store := server.Store("outage")
	storetest.Put(t, store, "kept", "x")
	server.Freeze()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for _, err := range storetest.TryAll(ctx, store, "frozen") {
		storetest.WantError(t, err, context.DeadlineExceeded)
	}
	server.Thaw()
	storetest.WantKeys(t, store, objectstore.Query{Prefix: "k"}, "kept")
	server.Stop()
	storetest.WantUnusable(t, store, "klamm.remote.s3.endpoint")
	server.Restart()
	storetest.WantKeys(t, store, objectstore.Query{Prefix: "k"}, "kept")
}

func TestS3StoreWithManyObjects(t *testing.T) {
	harness.Soak(t)
	miniotest.OnEach(t, listManyObjects)
}

func listManyObjects(t *testing.T, server *miniotest.Server) {
	store := server.Store("")
	var keys []string
	var wg sync.WaitGroup
	for i := range 1100 {
		keys = append(keys, fmt.Sprintf("%04d/", i))
	}
	for first := range 128 {
		wg.Go(func() {
			for i := first; i < len(keys); i += 128 {
				storetest.Put(t, store, keys[i]+"k", "x")
			}
		})
	}
	wg.Wait()
	storetest.WantKeys(t, store, objectstore.Query{Folders: true}, strings.Join(keys, ","))
	storetest.WantKeys(t, store, objectstore.Query{Limit: 1050}, strings.Join(keys[:1050], "k,")+"k")
}

// This test also logs the client's CPU time.
func TestS3StoreWithLargeObject(t *testing.T) {
	harness.Soak(t)
	miniotest.OnEach(t, transferLargeObject)
}

func transferLargeObject(t *testing.T, server *miniotest.Server) {
	const size, window = 256 << 20, 8 << 20
	store := server.Store("")
	file, err := os.Create(filepath.Join(t.TempDir(), "segment"))
	check.NoError(t, err)
	defer file.Close()
	body, buffer := objectstore.Body{ReaderAt: file, Size: size}, make([]byte, window)
	for i := range size / window {
		buffer[i] = 1
		_, err := file.Write(buffer)
		check.NoError(t, err)
		body.CRC32C = objectstore.CRC32C(body.CRC32C, buffer)
	}
	cpuPerGiB := func() time.Duration {
		var usage syscall.Rusage
		check.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano()+usage.Stime.Nano()) * (1 << 30 / size)
	}
	started := cpuPerGiB()
	check.NoError(t, store.Put(t.Context(), "k", body))
	uploaded := cpuPerGiB()
	var crc uint32
	for position := int64(0); position < size; position += window {
		part, err := store.Get(t.Context(), "k", position, window)
		check.NoError(t, err)
		_, err = io.ReadFull(part, buffer)
		check.NoError(t, err)
		check.NoError(t, part.Close())
		crc = objectstore.CRC32C(crc, buffer)
	}
	check.Equal(t, "CRC", crc, body.CRC32C)
	t.Logf("CPU per GiB: %v to upload, %v to download and check", uploaded-started, cpuPerGiB()-uploaded)
}
