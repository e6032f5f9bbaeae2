package migrate

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

// A connection has the controller listener's TLS and SASL. It then carries the preface, a request
// as JSON, and either a status as JSON or the archive of the log.
const (
	preface         = "klamm migrate 1\n"
	maxMessageBytes = 1 << 20
	// stallTimeout bounds the setup of a connection, and then each read and write.
	stallTimeout = 30 * time.Second
)

type request struct {
	Status  status `json:"status"`
	WantLog bool   `json:"wantLog"`
}

var (
	errRunsKafka = errors.New("it still runs Apache Kafka; stop it, and run klamm storage migrate node there")
	errRunsKlamm = errors.New("it runs klamm")
)

// Security is the TLS and SASL of a node's controller listener, and of its connections to the
// other controllers.
type Security interface {
	ControllerListener(config.Listener) server.Security
	PeerTLS(listener string) func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error)
	PeerLogin(listener string) sasl.Mechanism
	// Run keeps the credentials current until ctx ends.
	Run(ctx context.Context) error
}

// network connects a voter with the others.
type network struct {
	cfg       *config.Config
	dir       string
	clusterID string
	peers     map[protocol.NodeID]string
	security  Security
	image     func() *metadata.Image
}

func newNetwork(w *workspace, security Security, img *metadata.Image) *network {
	return &network{cfg: w.cfg, dir: w.dir, clusterID: w.meta.ClusterID, peers: w.state.Addresses, security: security, image: func() *metadata.Image { return img }}
}

// start exchanges statuses with the peers, in both directions, until stop is called.
func (n *network) start(ctx context.Context, a *agreement) (stop func(), err error) {
	if len(n.peers) == 0 {
		return func() {}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	srv, ln, err := n.listen(ctx, a)
	if err != nil {
		cancel()
		return nil, err
	}
	var tasks sync.WaitGroup
	for _, task := range []func() error{func() error { return srv.Serve(ctx, ln) }, func() error { return n.security.Run(ctx) }} {
		tasks.Go(func() {
			if err := task(); err != nil && ctx.Err() == nil {
				a.update(func() { a.conflict = err })
			}
		})
	}
	for id := range n.peers {
		tasks.Go(func() { n.poll(ctx, id, a) })
	}
	return func() { cancel(); tasks.Wait() }, nil
}

func (n *network) poll(ctx context.Context, id protocol.NodeID, a *agreement) {
	for pause := time.Duration(0); wait.Sleep(ctx, pause); {
		sent := a.status()
		if got, err := n.exchange(ctx, id, sent); err == nil {
			a.exchanged(sent, got)
			pause = pollInterval
		} else if ctx.Err() == nil {
			a.failed(id, sent, err)
			pause = min(2*pause+pollInterval, maxPollInterval)
		}
	}
}

func (n *network) listen(ctx context.Context, a *agreement) (*server.Server, net.Listener, error) {
	listener := n.cfg.Listeners.Controller[0]
	cfg := server.Config{
		Listener: listener.Name, Kind: protocol.ControllerListener, Security: n.security.ControllerListener(listener), MaxFrame: maxMessageBytes,
		Preface: []byte(preface), Handover: func(conn net.Conn) { n.respond(ctx, conn, a) },
	}
	// The log holds credentials, so a peer needs the permission that fetching it would need.
	if rules := n.cfg.Authorization; rules.Enabled {
		loaded := make(chan struct{})
		close(loaded)
		cfg.AdmitHandover = access.New(access.Config{
			Authorizer: auth.Authorizer{SuperUsers: rules.SuperUsers, AllowIfNoACL: rules.AllowIfNoACL},
			Image:      n.image, Loaded: loaded, Denied: func() {}, Log: zerolog.Nop(),
		}).AdmitRaft
	}
	versions := api.ApiVersions(api.Env{Kind: protocol.ControllerListener, ClusterID: n.clusterID, NodeID: n.cfg.Node.ID, Image: metadata.Empty})
	srv, err := server.New(cfg, append(server.SASLAPIs(), versions), zerolog.Nop())
	if err != nil {
		return nil, nil, err
	}
	ln, err := net.Listen("tcp", listener.Address())
	if err != nil {
		return nil, nil, fmt.Errorf("listener %s: %w; free the port, and run klamm storage migrate node again", listener, err)
	}
	return srv, ln, nil
}

// respond serves one request. The peer notices a failure, and repeats the request.
func (n *network) respond(ctx context.Context, conn net.Conn, a *agreement) {
	s := newStream(ctx, conn)
	defer s.close()
	var req request
	if s.decode(&req) != nil || req.Status.ClusterID != n.clusterID {
		return
	}
	if req.WantLog {
		_ = sendLog(s, n.dir)
	} else if own := a.status(); json.NewEncoder(s).Encode(own) == nil {
		a.exchanged(own, req.Status)
	}
}

func (n *network) clientConfig() client.Config {
	name := n.cfg.Listeners.ControllerNames[0]
	return client.Config{ClientID: "klamm-migrate", Dialer: &dial.Dialer{TLS: n.security.PeerTLS(name)}, SASL: n.security.PeerLogin(name)}
}

// identify returns nil if a peer's controller listener is served by a migration.
func (n *network) identify(ctx context.Context, id protocol.NodeID) error {
	cfg := n.clientConfig()
	cfg.Peer = &client.Peer{ClusterID: n.clusterID, NodeID: id}
	conn, err := client.Dial(ctx, n.peers[id], cfg)
	if errors.Is(err, system.ErrConnectionRefused) {
		return fmt.Errorf("nothing listens on %s; run klamm storage migrate node there, or klamm server if that has finished", n.peers[id])
	} else if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.Version(kmsg.NewPtrVoteRequest()); err == nil {
		return errRunsKafka
	}
	if _, err := conn.Version(kmsg.NewPtrDescribeQuorumRequest()); err == nil {
		return errRunsKlamm
	}
	return nil
}

// send opens a stream to a peer, and writes a request.
func (n *network) send(ctx context.Context, id protocol.NodeID, req request) (*stream, error) {
	setup, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	if err := n.identify(setup, id); err != nil {
		return nil, err
	}
	conn, err := client.DialStream(setup, n.peers[id], n.clientConfig())
	if err != nil {
		return nil, err
	}
	s := newStream(ctx, conn)
	raw, err := json.Marshal(req)
	if err == nil {
		_, err = s.Write(append([]byte(preface), raw...))
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (n *network) exchange(ctx context.Context, id protocol.NodeID, own status) (got status, err error) {
	s, err := n.send(ctx, id, request{Status: own})
	if err != nil {
		return got, err
	}
	defer s.close()
	if s.decode(&got) != nil {
		return got, fmt.Errorf("%s sent no status; if this persists, check that its super.users lists this node's principal", n.peers[id])
	}
	return got, nil
}

func (n *network) fetchLog(ctx context.Context, id protocol.NodeID, own status, dir string) error {
	s, err := n.send(ctx, id, request{Status: own, WantLog: true})
	if err != nil {
		return err
	}
	defer s.close()
	return receiveLog(s, dir)
}

// stream is a connection that fails when it stalls or its context ends.
type stream struct {
	conn net.Conn
	stop func() bool
}

func newStream(ctx context.Context, conn net.Conn) *stream {
	return &stream{conn, context.AfterFunc(ctx, func() { _ = conn.Close() })}
}

func (s *stream) close() {
	s.stop()
	_ = s.conn.Close() // the peer repeats what did not arrive
}

func (s *stream) Read(p []byte) (int, error) {
	_ = s.conn.SetReadDeadline(time.Now().Add(stallTimeout)) // if it fails, so does the read
	return s.conn.Read(p)
}

func (s *stream) Write(p []byte) (int, error) {
	_ = s.conn.SetWriteDeadline(time.Now().Add(stallTimeout))
	return s.conn.Write(p)
}

func (s *stream) decode(message any) error {
	return json.NewDecoder(io.LimitReader(s, maxMessageBytes)).Decode(message)
}
