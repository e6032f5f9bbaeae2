package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Peer identifies a node.
type Peer struct {
	ClusterID string
	NodeID    protocol.NodeID
}

// ErrWrongPeer means that an address leads to a node other than Config.Peer.
var ErrWrongPeer = errors.New("the address leads to a different node or cluster")

// Versions of ApiVersions: the one that every KRaft node serves, and the first that
// names the expected peer.
const (
	baseVersion     = 3
	identityVersion = 5
)

// negotiate verifies the peer's identity and learns which versions it serves.
func (c *Conn) negotiate(ctx context.Context) error {
	peer := c.cfg.Peer
	resp, err := c.apiVersions(ctx, peer)
	if peer != nil {
		switch {
		case errors.Is(err, protocol.ErrRebootstrapRequired):
			return fmt.Errorf("expected node %d of cluster %s: %w", peer.NodeID, peer.ClusterID, ErrWrongPeer)
		case errors.Is(err, protocol.ErrUnsupportedVersion):
			resp, err = c.apiVersions(ctx, nil)
		}
	}
	if errors.Is(err, protocol.ErrUnsupportedVersion) {
		resp, err = c.exchangeVersions(ctx, kmsg.NewPtrApiVersionsRequest()) // Kafka before 2.4, as the source of a mirror
	}
	if err != nil {
		return err
	}
	c.versions = make(map[int16]versionRange, len(resp.ApiKeys))
	for _, k := range resp.ApiKeys {
		c.versions[k.ApiKey] = versionRange{k.MinVersion, k.MaxVersion}
	}
	return nil
}

func (c *Conn) apiVersions(ctx context.Context, peer *Peer) (*versionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = baseVersion
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "1"
	if peer != nil {
		req.Version, req.ClusterID, req.NodeID = identityVersion, &peer.ClusterID, int32(peer.NodeID)
	}
	return c.exchangeVersions(ctx, req)
}

func (c *Conn) exchangeVersions(ctx context.Context, req *kmsg.ApiVersionsRequest) (*versionsResponse, error) {
	resp := new(versionsResponse)
	resp.Version = req.Version
	if err := c.exchange(ctx, req, resp); err != nil {
		return nil, err
	}
	if resp.ErrorCode != 0 {
		return nil, protocol.Error(resp.ErrorCode)
	}
	return resp, nil
}

// versionsResponse also decodes UNSUPPORTED_VERSION, which a peer sends in the layout
// of version 0 (KIP-511).
type versionsResponse struct{ kmsg.ApiVersionsResponse }

func (r *versionsResponse) ReadFrom(body []byte) error {
	if len(body) >= 2 && protocol.Error(binary.BigEndian.Uint16(body)) == protocol.ErrUnsupportedVersion {
		r.ErrorCode = int16(protocol.ErrUnsupportedVersion)
		return nil
	}
	return r.ApiVersionsResponse.ReadFrom(body)
}
