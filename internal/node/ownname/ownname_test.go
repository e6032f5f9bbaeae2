package ownname

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"github.com/rs/zerolog"
)

// zone maps names to addresses, and addresses to names. A value of "timeout" makes its lookup time out.
type zone map[string]string

func (z zone) LookupAddr(_ context.Context, key string) ([]string, error) {
	if z[key] == "" || z[key] == "timeout" {
		return nil, &net.DNSError{Name: key, IsNotFound: z[key] == "", IsTimeout: z[key] != ""}
	}
	return []string{z[key]}, nil
}

func (z zone) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	found, err := z.LookupAddr(ctx, host)
	if err != nil {
		return nil, err
	}
	return []netip.Addr{netip.MustParseAddr("fd00::1"), netip.MustParseAddr("::ffff:" + found[0])}, nil
}

func TestAdvertisedName(t *testing.T) {
	const short, full, address = "node1", "node1.example.test", "10.9.0.1"
	whole := zone{short: address, address: full + ".", full: address}
	for name, tt := range map[string]struct {
		zone    zone
		earlier []string
		want    string
	}{
		"a new node":                          {whole, nil, full},
		"a node with another host before":     {whole, []string{"localhost"}, full},
		"a node that has used the short name": {whole, []string{"localhost", short}, short},
		"an address without a name":           {zone{short: address}, nil, address},
		"a name of another address":           {zone{short: address, address: full, full: "10.9.0.2"}, nil, address},
		"a host name without an address":      {zone{}, nil, short},
		"a timeout on a new node":             {zone{short: address, address: "timeout"}, nil, short},
		"a timeout at a restart":              {zone{short: "timeout"}, []string{full}, full},
	} {
		if got := choose(tt.zone, short, tt.earlier, zerolog.Nop()); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
