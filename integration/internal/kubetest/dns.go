//go:build integration

package kubetest

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

const clusterDomain = "svc.cluster.local"

// Dialer connects as a client in the cluster's network does.
var Dialer = &net.Dialer{Timeout: 10 * time.Second, Resolver: &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "udp", HostIP+":53")
}}}

type endpointSlice struct {
	Metadata  kubeapi.Metadata
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}

// records returns the addresses by name, as CoreDNS and external-dns would publish them.
func (c *Cluster) records(ctx context.Context) (map[string][]string, error) {
	services, err := kubeapi.List[service](ctx, c.API, "/api/v1/services")
	if err != nil {
		return nil, err
	}
	records := make(map[string][]string)
	for _, s := range services {
		if s.Spec.ClusterIP != "None" {
			records[s.Metadata.Name+"."+s.Metadata.Namespace+"."+clusterDomain] = []string{s.Spec.ClusterIP}
		}
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			records[s.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"]] = []string{ingress.IP}
		}
	}
	slices, err := kubeapi.List[endpointSlice](ctx, c.API, "/apis/discovery.k8s.io/v1/endpointslices?labelSelector=service.kubernetes.io/headless")
	for _, s := range slices {
		name := s.Metadata.Labels["kubernetes.io/service-name"] + "." + s.Metadata.Namespace + "." + clusterDomain
		for _, e := range s.Endpoints {
			if e.Conditions.Ready {
				records[name], records[e.Hostname+"."+name] = append(records[name], e.Addresses...), e.Addresses
			}
		}
	}
	return records, err
}

func (c *Cluster) serveDNS(ctx context.Context) {
	conn, err := net.ListenPacket("udp", HostIP+":53")
	check.NoError(c.t, err)
	context.AfterFunc(ctx, func() { conn.Close() })
	var current atomic.Pointer[map[string][]string]
	current.Store(&map[string][]string{})
	c.repeat(ctx, func(ctx context.Context) error {
		records, err := c.records(ctx)
		if err == nil {
			current.Store(&records)
		}
		return err
	})
	c.running.Go(func() {
		for packet := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(respond(packet[:n], *current.Load()), from) // the client asks again
		}
	})
}

func respond(query []byte, records map[string][]string) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	addresses := records[strings.TrimSuffix(strings.ToLower(q.Name.String()), ".")]
	m.Response, m.Authoritative, m.Additionals = true, true, nil
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	for _, address := range addresses {
		if q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
			})
		}
	}
	response, _ := m.Pack() // it has only what Unpack has accepted
	return response
}
