package session

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// The failed logins that are allowed within failureWindow. One address cannot lock a user out of the others.
const (
	failureWindow = 5 * time.Minute

	maxFailuresOfUserAtAddress = 5
	maxFailuresOfAddress       = 30
	maxFailuresOfUser          = 50
	maxFailures                = 10_000
)

// BlockedError refuses a login without checking its password.
type BlockedError struct{ RetryAfter time.Duration }

func (e BlockedError) Error() string {
	return fmt.Sprintf("too many logins have failed; try again in %v", e.RetryAfter)
}

// attempt is a login that has failed, or is in progress.
type attempt struct {
	time    time.Time
	network netip.Prefix
	user    digest
	// logged has the limits whose lockout ends with this attempt, and has been logged.
	logged []string
}

// failures holds the attempts of the last failureWindow.
type failures struct {
	log zerolog.Logger

	mu     sync.Mutex
	recent []*attempt // oldest first
}

// networkOf counts the addresses of an IPv6 network as one, because a single machine can use them all.
func networkOf(address netip.Addr) netip.Prefix {
	address = address.Unmap()
	network, _ := address.Prefix(min(address.BitLen(), 64)) // the length fits
	return network
}

// begin counts a login as failed unless forgive is called, so that concurrent logins cannot exceed a limit.
func (f *failures) begin(from netip.Addr, user string) (forgive func(), _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := &attempt{time: time.Now(), network: networkOf(from), user: digestOf(user)}
	f.recent = slices.DeleteFunc(f.recent, func(a *attempt) bool { return next.time.Sub(a.time) >= failureWindow })
	if blocking, limit := f.blockingLocked(next); blocking != nil {
		left := failureWindow - next.time.Sub(blocking.time)
		// A blocked login costs its sender nothing, so only the first is logged. The name may be a password.
		if !slices.Contains(blocking.logged, limit) {
			blocking.logged = append(blocking.logged, limit)
			f.log.Warn().Stringer("address", from).Str("reason", "too many logins have failed "+limit).
				Int64("remaining_ms", left.Milliseconds()).Msg("logins to the console are locked out")
		}
		return nil, BlockedError{(left + time.Second - 1).Truncate(time.Second)}
	}
	f.recent = append(f.recent, next)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.recent = slices.DeleteFunc(f.recent, func(a *attempt) bool { return a == next })
	}, nil
}

// blockingLocked returns the attempt that has to leave the window before the next one is allowed, or nil.
// It also describes the limit that has been reached.
func (f *failures) blockingLocked(next *attempt) (_ *attempt, limit string) {
	var all, ofAddress, ofUser, ofBoth int
	for _, a := range slices.Backward(f.recent) {
		all++
		if a.network == next.network {
			ofAddress++
		}
		if a.user == next.user {
			ofUser++
		}
		if a.network == next.network && a.user == next.user {
			ofBoth++
		}
		switch {
		case all == maxFailures:
			return a, "in all"
		case ofUser == maxFailuresOfUser:
			return a, "for one user name"
		case ofAddress == maxFailuresOfAddress:
			return a, "from this address"
		case ofBoth == maxFailuresOfUserAtAddress:
			return a, "for one user name from this address"
		}
	}
	return nil, ""
}
