//go:build integration

package miniotest

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
)

// Proxy returns an endpoint on loopback whose handler can pass requests on to the server.
func (s *Server) Proxy(handle func(w http.ResponseWriter, r *http.Request, server http.Handler)) Endpoint {
	server, transport := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address}), &http.Transport{MaxIdleConnsPerHost: 64}
	server.Transport, server.ErrorLog = transport, log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, server) }))
	s.t.Cleanup(func() {
		proxy.Close()
		transport.CloseIdleConnections()
	})
	return Endpoint{proxy.Listener.Addr().String()}
}
