//go:build integration

package mirrortest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/harness"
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

	t            *testing.T
	address      string
	versions     *kversion.Versions
	topicConfigs atomic.Pointer[[]string] // see RewriteTopicConfigs
}

func startProxy(t *testing.T, broker string) *Proxy {
	t.Helper()
	p := &Proxy{t: t, address: "localhost:" + harness.FreePort(t), versions: kversion.V2_1_0()}
	rawconn.Relay{OnRequest: p.refuseNewerVersion, OnResponse: p.rewriteResponse}.Start(t, p.address, broker)
	return p
}

// refuseNewerVersion forwards only the requests that Kafka 2.1 has.
func (p *Proxy) refuseNewerVersion(client net.Conn, request []byte) []byte {
	key, version := rawconn.KeyOf(request), int16(binary.BigEndian.Uint16(request[2:]))
	if highest, known := p.versions.LookupMaxKeyVersion(key.Int16()); known && version <= highest {
		return request
	}
	if key != kmsg.ApiVersions {
		p.t.Errorf("Kafka 2.1 does not have %s v%d", key.Name(), version)
		client.Close()
		return nil
	}
	// Before 2.4, this response does not say which versions the broker has. It overtakes no other
	// response, because a client negotiates versions first.
	refusal := &kmsg.ApiVersionsResponse{ErrorCode: int16(protocol.ErrUnsupportedVersion)}
	correlationID := bytes.Clone(request[4:8])
	_, _ = client.Write(rawconn.Frame(refusal.AppendTo(correlationID))) // The relay notices a closed connection.
	return nil
}

func (p *Proxy) rewriteResponse(_ net.Conn, request, response []byte) []byte {
	key, version := rawconn.KeyOf(request), int16(binary.BigEndian.Uint16(request[2:]))
	correlationID := bytes.Clone(request[4:8])
	if key == kmsg.ApiVersions {
		return p.lower(response[4:], version).AppendTo(correlationID)
	}
	if changes := p.topicConfigs.Load(); changes != nil && key == kmsg.DescribeConfigs {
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
