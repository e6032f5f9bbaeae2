package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// material is one version of a key store and a trust store. It is immutable.
type material struct {
	keyBytes, trustBytes []byte
	err                  error // why the bytes could not be decoded

	keyStore     store
	roots        *anchors // nil for the system's CAs
	trustSkipped []error  // the unusable entries of the trust store
}

// stores holds the current material of a Server or a Client.
type stores struct {
	// BetweenNodes is set, before the first Reload, if the peers are nodes of this cluster. These
	// usually share a trust store, so they would refuse a certificate that this one does not trust.
	BetweenNodes bool

	isServer bool
	// wasAsked is set once a server has asked a Client for its certificate.
	wasAsked atomic.Bool

	settings settings
	current  atomic.Pointer[material]

	mu     sync.Mutex // serializes Reload
	latest *material  // what the files held when they were last read
}

func (s *stores) open(v values) (err error) {
	if s.settings, err = readSettings(v); err != nil {
		return err
	}
	m, err := s.readLocked()
	s.current.Store(m)
	return err
}

// readLocked reads the files, and decodes them if their content has changed.
// Comparing content also notices swapped symbolic links and preserved times.
func (s *stores) readLocked() (*material, error) {
	keyBytes, keyErr := s.settings.keyStore.read()
	trustBytes, trustErr := s.settings.trustStore.read()
	if err := errors.Join(keyErr, trustErr); err != nil {
		return nil, err
	}
	for _, m := range []*material{s.current.Load(), s.latest} {
		if m != nil && bytes.Equal(m.keyBytes, keyBytes) && bytes.Equal(m.trustBytes, trustBytes) {
			return m, m.err
		}
	}
	keyStore, keyErr := s.settings.keyStore.decode(keyBytes, true)
	trustStore, trustErr := s.settings.trustStore.decode(trustBytes, false)
	m := &material{keyBytes: keyBytes, trustBytes: trustBytes, err: errors.Join(keyErr, trustErr), keyStore: keyStore}
	if s.settings.trustStore.isSet() {
		m.roots, m.trustSkipped = newAnchors(trustStore.trusted), trustStore.skipped
	}
	s.latest = m
	return m, m.err
}

// Reload switches to the content of the files if it has changed and is a valid
// replacement. Otherwise the old stores stay in use, and every call returns the
// error until the files are corrected. A call costs little more than reading them.
func (s *stores) Reload() (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := s.nextLocked()
	if err != nil {
		return false, err
	}
	return s.current.Swap(next) != next, nil
}

// CheckReload returns the error that Reload would return, and leaves the current stores in use.
func (s *stores) CheckReload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.nextLocked()
	return err
}

// nextLocked returns the content of the files, or why it cannot replace the current stores.
func (s *stores) nextLocked() (*material, error) {
	old := s.current.Load()
	next, err := s.readLocked()
	if err != nil || next == old {
		return next, err
	}
	if err := s.settings.checkKeys(old, next); err != nil {
		return nil, err
	}
	if err := s.checkPeers(old, next); err != nil {
		return nil, err
	}
	return next, nil
}

// checkPeers reports a check of the peers that the old certificate passes, and the next certificate fails.
// The open connections would hide that until the next restart.
func (s *stores) checkPeers(old, next *material) error {
	var purposes []purpose
	if s.isServer {
		purposes = append(purposes, asServer)
	}
	if s.wasAsked.Load() || (s.BetweenNodes && s.settings.asksForCertificates) {
		purposes = append(purposes, asClient)
	}
	for _, p := range purposes {
		if err := next.checkPurpose(p); err != nil && old.checkPurpose(p) == nil {
			return fmt.Errorf("%s: the peers would refuse the new certificate: %w", s.settings.keyStore, err)
		}
	}
	if !s.BetweenNodes || old.verifyOwn() != nil {
		return nil
	}
	if err := next.verifyOwn(); err != nil {
		return fmt.Errorf("%s no longer trusts the certificate of %s; add the new CA to the trust stores first, and remove the old one last: %w",
			s.settings.trustStore, s.settings.keyStore, err)
	}
	return nil
}

// checkPurpose checks the usages of the key store's certificates. Peers skip that for a certificate in their trust store.
func (m *material) checkPurpose(p purpose) error {
	for _, key := range m.keyStore.keys {
		if err := p.check(key.Leaf); err != nil && !m.roots.contains(key.Leaf) {
			return err
		}
	}
	return nil
}

// Expiry returns when the first certificate of the key store's chains expires, and the length of that certificate's
// validity. Both are zero without a key store.
func (s *stores) Expiry() (first time.Time, lifetime time.Duration) {
	for _, cert := range s.current.Load().keyStore.chains {
		if first.IsZero() || cert.NotAfter.Before(first) {
			first, lifetime = cert.NotAfter, cert.NotAfter.Sub(cert.NotBefore)
		}
	}
	return first, lifetime
}

// verifyOwn checks the key store's certificates against the trust store, if both exist.
func (m *material) verifyOwn() error {
	if m.roots == nil {
		return nil
	}
	for _, key := range m.keyStore.keys {
		if err := m.roots.verify(slices.Concat([]*x509.Certificate{key.Leaf}, m.keyStore.chains), purpose{}); err != nil {
			return err
		}
	}
	return nil
}

// checkKeys reports why the keys of next, which s configures, cannot replace the old ones.
func (s settings) checkKeys(old, next *material) error {
	if bytes.Equal(old.keyBytes, next.keyBytes) {
		return nil
	}
	now := time.Now()
	for _, key := range next.keyStore.keys {
		if leaf := key.Leaf; now.After(leaf.NotAfter) {
			return fmt.Errorf("%s: the certificate of %q expired at %s", s.keyStore, Subject(leaf), leaf.NotAfter.Format(time.RFC3339))
		} else if now.Before(leaf.NotBefore) {
			return fmt.Errorf("%s: the certificate of %q is not valid before %s", s.keyStore, Subject(leaf), leaf.NotBefore.Format(time.RFC3339))
		}
	}
	if err := s.checkCount(len(old.keyStore.keys), len(next.keyStore.keys), "keys"); err != nil {
		return err
	}
	for i := range min(len(old.keyStore.keys), len(next.keyStore.keys)) {
		was, is := old.keyStore.keys[i].Leaf, next.keyStore.keys[i].Leaf
		if !s.allowDNChanges && !strings.EqualFold(Subject(was), Subject(is)) {
			return fmt.Errorf("%s: the subject changes from %q to %q; keep it, or set %s=true", s.keyStore, Subject(was), Subject(is), allowDNChanges)
		}
		kept := alternativeNames(is)
		lost := slices.DeleteFunc(alternativeNames(was), func(name string) bool { return slices.Contains(kept, name) })
		if !s.allowSANChanges && len(lost) > 0 {
			return fmt.Errorf("%s: the new certificate lacks the subject alternative names %q; keep them, or set %s=true", s.keyStore, lost, allowSANChanges)
		}
	}
	return nil
}

func (s settings) checkCount(was, is int, what string) error {
	if was == is || (s.allowDNChanges && s.allowSANChanges) {
		return nil
	}
	return fmt.Errorf("%s: the number of %s changes from %d to %d; keep it, or set %s and %s to true", s.keyStore, what, was, is, allowDNChanges, allowSANChanges)
}
