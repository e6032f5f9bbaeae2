package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"time"
)

// clientTLS secures all connections if it is set. Only the flag -tls-ca sets it.
var clientTLS *tls.Config

func trustCAs(path string) (err error) {
	clientTLS, err = trusting(path)
	return err
}

// trusting returns the settings of a client that trusts the CAs in a file.
func trusting(path string) (*tls.Config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no PEM certificate", path)
	}
	// Records of full size from the start, as Java and OpenSSL send them.
	return &tls.Config{RootCAs: roots, DynamicRecordSizingDisabled: true}, nil
}

// secure runs the TLS handshake, and closes nc if it fails.
func secure(nc net.Conn, addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	config := clientTLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(addr) // it has been dialled, so it is valid
	secured := tls.Client(nc, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, fmt.Errorf("TLS handshake with %s: %w", addr, err)
	}
	return secured, nil
}
