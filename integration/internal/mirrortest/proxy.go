//go:build integration

package mirrortest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/protocol"
)

// Fragile is a record value that a Proxy can damage, unless it is compressed.
const Fragile = "a fragile value"

// Proxy makes a broker look like Kafka 2.1: it advertises that release's API versions, and fails the
// test if a client sends a newer one.
type Proxy struct {
	// Damages makes the proxy change the value Fragile in every response.
	Damages atomic.Bool

	t               *testing.T
	address, broker string
	versions        *kversion.Versions
	topicConfigs    atomic.Pointer[[]string] // see RewriteTopicConfigs
}

func startProxy(t *testing.T, broker string) *Proxy {
	t.Helper()
	p := &Proxy{t: t, address: "localhost:" + harness.FreePort(t), broker: broker, versions: kversion.V2_1_0()}
	listener, err := net.Listen("tcp", p.address)
	check.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.serve(t.Context(), client) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return p
}

// serve relays one request at a time, as a broker handles them.
func (p *Proxy) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	broker, err := net.Dial("tcp", p.broker)
	if err != nil {
		return
	}
	defer broker.Close()
	defer context.AfterFunc(ctx, func() { client.Close(); broker.Close() })()
	for {
		var size [4]byte
		if _, err := io.ReadFull(client, size[:]); err != nil {
			return
		}
		request := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(client, request); err != nil {
			return
		}
		response := p.respond(broker, request)
		if response == nil {
			return
		}
		if _, err := client.Write(rawconn.Frame(response)); err != nil {
			return
		}
	}
}

// respond returns nil if the connection must be closed.
func (p *Proxy) respond(broker net.Conn, request []byte) []byte {
	key, version := int16(binary.BigEndian.Uint16(request)), int16(binary.BigEndian.Uint16(request[2:]))
	correlationID, isAPIVersions := bytes.Clone(request[4:8]), key == kmsg.ApiVersions.Int16()
	if highest, known := p.versions.LookupMaxKeyVersion(key); !known || version > highest {
		if isAPIVersions {
			// Before 2.4, this response does not say which versions the broker has.
			return (&kmsg.ApiVersionsResponse{ErrorCode: int16(protocol.ErrUnsupportedVersion)}).AppendTo(correlationID)
		}
		p.t.Errorf("Kafka 2.1 does not have %s v%d", kmsg.NameForKey(key), version)
		return nil
	}
	response, err := rawconn.RoundTrip(broker, rawconn.Frame(request), requestTimeout)
	if err != nil {
		return nil
	}
	if isAPIVersions {
		return p.lower(response[4:], version).AppendTo(correlationID)
	}
	if changes := p.topicConfigs.Load(); changes != nil && key == kmsg.DescribeConfigs.Int16() {
		return p.rewriteConfigs(request, response[4:], version, *changes).AppendTo(correlationID)
	}
	if p.Damages.Load() {
		return bytes.ReplaceAll(response, []byte(Fragile), bytes.ToUpper([]byte(Fragile)))
	}
	return response
}

// RewriteTopicConfigs changes how the proxy describes every topic. KEY=VALUE reports a default, and KEY hides a config.
func (p *Proxy) RewriteTopicConfigs(changes ...string) { p.topicConfigs.Store(&changes) }

// rewriteConfigs applies changes to a response. Like a broker, it returns only the keys that the request asks for.
func (p *Proxy) rewriteConfigs(request, body []byte, version int16, changes []string) *kmsg.DescribeConfigsResponse {
	req, resp := &kmsg.DescribeConfigsRequest{Version: version}, &kmsg.DescribeConfigsResponse{Version: version}
	clientIDBytes := max(int16(binary.BigEndian.Uint16(request[8:])), 0)
	if err := errors.Join(req.ReadFrom(request[10+clientIDBytes:]), resp.ReadFrom(body)); err != nil {
		p.t.Errorf("decode DescribeConfigs: %v", err)
	}
	requested := make(map[string][]string)
	for _, r := range req.Resources {
		requested[r.ResourceName] = r.ConfigNames
	}
	for i := range resp.Resources {
		r := &resp.Resources[i]
		if r.ResourceType != kmsg.ConfigResourceTypeTopic || r.ErrorCode != 0 {
			continue
		}
		for _, change := range changes {
			key, value, shown := strings.Cut(change, "=")
			r.Configs = slices.DeleteFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == key })
			if keys := requested[r.ResourceName]; shown && (len(keys) == 0 || slices.Contains(keys, key)) {
				config := kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: kmsg.ConfigSourceDefaultConfig}
				r.Configs = append(r.Configs, config)
			}
		}
	}
	return resp
}

func (p *Proxy) lower(body []byte, version int16) *kmsg.ApiVersionsResponse {
	own, lowered := &kmsg.ApiVersionsResponse{Version: version}, &kmsg.ApiVersionsResponse{Version: version}
	if err := own.ReadFrom(body); err != nil {
		p.t.Errorf("decode the broker's API versions: %v", err)
	}
	for _, api := range own.ApiKeys {
		if highest, known := p.versions.LookupMaxKeyVersion(api.ApiKey); known && api.MinVersion <= highest {
			api.MaxVersion = min(api.MaxVersion, highest)
			lowered.ApiKeys = append(lowered.ApiKeys, api)
		}
	}
	return lowered
}
