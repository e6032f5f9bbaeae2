// Package ownname finds the name that a listener without a host advertises.
//
// That is this machine's canonical name, as in Kafka. Earlier releases advertised the host name as it is. Certificates
// and other voters may depend on that name, so a node that has used it keeps it.
package ownname

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// lookupTimeout lets the resolver give up on one name server, and ask the next.
const lookupTimeout = 8 * time.Second

// resolver is the part of net.Resolver that this package uses.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupAddr(ctx context.Context, addr string) ([]string, error)
}

// Find returns the name. Earlier holds the hosts that the node has advertised before. A failed lookup is no error.
func Find(earlier []string, log zerolog.Logger) (string, error) {
	short, err := os.Hostname()
	if err != nil {
		return "", err
	}
	return choose(net.DefaultResolver, short, earlier, log), nil
}

func choose(r resolver, short string, earlier []string, log zerolog.Logger) string {
	if slices.Contains(earlier, short) {
		return short
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	name, err := canonical(ctx, r, short)
	if err == nil {
		return name
	}
	// A name server that is down must not rename a node.
	name = short
	if i := slices.IndexFunc(earlier, func(host string) bool { return strings.HasPrefix(host, short+".") }); i >= 0 {
		name = earlier[i]
	}
	log.Warn().Err(err).Str("host", name).Msg("cannot look up this machine's name; if other machines cannot resolve it either, set advertised.listeners")
	return name
}

// canonical follows Java's InetAddress.getCanonicalHostName. It returns the name of the host's first address if
// that name resolves to the address again, and otherwise the address.
func canonical(ctx context.Context, r resolver, host string) (string, error) {
	addresses, err := lookUp(ctx, r, host)
	if err != nil {
		return "", err
	}
	address := addresses[max(0, slices.IndexFunc(addresses, netip.Addr.Is4))]
	names, err := r.LookupAddr(ctx, address.String())
	if err == nil && len(names) > 0 {
		name := strings.TrimSuffix(names[0], ".")
		if addresses, err = lookUp(ctx, r, name); slices.Contains(addresses, address) {
			return name, nil
		}
	}
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !dns.IsNotFound) {
		return "", err
	}
	return address.String(), nil
}

func lookUp(ctx context.Context, r resolver, host string) ([]netip.Addr, error) {
	addresses, err := r.LookupNetIP(ctx, "ip", host)
	for i := range addresses {
		addresses[i] = addresses[i].Unmap()
	}
	return addresses, err
}

// OfBroker returns the hosts of a broker's last registration. If the image lacks it, the metadata log in dir is read,
// because a broker starts with its last snapshot.
func OfBroker(id protocol.NodeID, img *metadata.Image, dir string) []string {
	b, ok := img.Broker(id)
	if !ok {
		whole, err := inspect.Load(dir, inspect.At{})
		if err != nil {
			return nil // The node is new, or its start fails for the same reason.
		}
		if b, ok = whole.Broker(id); !ok {
			return nil
		}
	}
	return hosts(b.Endpoints)
}

// OfController returns the hosts of a controller's last registration, and of its entries in sets of voters.
func OfController(id protocol.NodeID, img *metadata.Image, voters ...*record.Voters) (all []string) {
	if c, ok := img.Controller(id); ok {
		all = hosts(c.Endpoints)
	}
	for _, set := range voters {
		if set == nil {
			continue
		}
		if i := slices.IndexFunc(set.Voters, func(v record.Voter) bool { return v.ID == id }); i >= 0 {
			for _, e := range set.Voters[i].Endpoints {
				all = append(all, e.Host)
			}
		}
	}
	return all
}

func hosts(endpoints []record.Endpoint) (all []string) {
	for _, e := range endpoints {
		all = append(all, e.Host)
	}
	return all
}
