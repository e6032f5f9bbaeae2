package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxListings is how many listings of one API a listener builds at a time. It is fixed, because no budget
// counts a listing while it is built, and its size already grows with the state that a larger node holds.
const maxListings = 4

// isListing reports whether a small request can get a response that grows with the broker's
// state. Memory counts a response only once it is complete, so hundreds of these in progress
// could exhaust it. The coordinators build their other responses one at a time anyway.
func isListing(body kmsg.Request) bool {
	switch body := body.(type) {
	case *kmsg.MetadataRequest:
		return body.Topics == nil || (body.Version == 0 && len(body.Topics) == 0)
	case *kmsg.DescribeConfigsRequest:
		return len(body.Resources) > 1
	case *kmsg.DescribeLogDirsRequest:
		return body.Topics == nil
	case *kmsg.ListGroupsRequest, *kmsg.ListTransactionsRequest, *kmsg.ListConfigResourcesRequest, *kmsg.DescribeACLsRequest,
		*kmsg.DescribeClientQuotasRequest, *kmsg.DescribeUserSCRAMCredentialsRequest, *kmsg.DescribeDelegationTokenRequest:
		return true
	}
	return false
}

// awaitListing waits until a listing may be built. It holds its slot until its response is encoded, so
// that further listings wait, and are not built, while the memory for responses is used up.
func (s *Server) awaitListing(ctx context.Context, p *pending, body kmsg.Request) error {
	if large := s.api(p.key).IsListing; !isListing(body) && (large == nil || !large(body)) {
		return nil
	}
	select {
	case s.listings[p.key] <- struct{}{}:
		p.listing = s.listings[p.key]
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *pending) endListing() {
	if p.listing != nil {
		<-p.listing
		p.listing = nil
	}
}
