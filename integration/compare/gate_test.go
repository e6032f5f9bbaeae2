package main

import (
	"bufio"
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestNarrowLinkCarriesOnlyItsBroker(t *testing.T) {
	for clientID, want := range map[string]bool{"broker-3-fetcher-0": true, "broker-3-fetcher": true, "broker-31-fetcher": false, "broker-2-fetcher": false} {
		request := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
		if got := newNarrowLink(3, 1).carries(bufio.NewReader(bytes.NewReader(request))); got != want {
			t.Errorf("%s: got %t, want %t", clientID, got, want)
		}
	}
}

func TestConnectionsShareTheRateOfANarrowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link, began, copied := newNarrowLink(1, 1<<20), time.Now(), make(chan int64)
		for range 2 {
			go func() {
				n, _ := io.Copy(io.Discard, narrowReader{link, bytes.NewReader(make([]byte, 2<<20))})
				copied <- n
			}()
		}
		if n, took := <-copied+<-copied, time.Since(began).Round(time.Second); n != 4<<20 || took != 4*time.Second {
			t.Errorf("%d bytes took %v, want 4 MiB in 4s", n, took)
		}
	})
}
