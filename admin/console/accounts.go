package console

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console/internal/session"
	"github.com/klamm/klamm/internal/security/clientfile"
	"github.com/klamm/klamm/protocol"
)

// The defaults of Login.
const (
	DefaultMaxSessions = 100
	DefaultIdleTimeout = time.Hour
)

// Login makes each user log in with their own Kafka user name and password.
type Login struct {
	// Cluster names the brokers and their TLS settings. Credentials in it are not used. The protocol and the
	// mechanism, unless it has them, are chosen as by admin.ChooseLogin.
	Cluster admin.Config
	// Controllers, if set, serve the metadata log, with the same login.
	Controllers []string
	// TrustedProxies are believed when they report the browser's address and its use of TLS.
	TrustedProxies []netip.Prefix
	// MaxSessions limits the sessions of all users together.
	MaxSessions int
	// IdleTimeout ends a session without requests, other than those of auto-refresh.
	IdleTimeout time.Duration
	// Log gets the logins, their failures and the ends of sessions. The zero value discards them.
	Log zerolog.Logger
}

// Credentials and permissions are checked after a number of sample intervals, which at the default is the longest interval.
const (
	samplesPerCheck  = 6
	maxCheckInterval = time.Minute
)

func (c *Console) checkInterval() time.Duration {
	return min(samplesPerCheck*c.cfg.SampleInterval, maxCheckInterval)
}

func (c *Console) newSessions() *session.Store[account] {
	login := c.cfg.Login
	c.loginServers.Store(&login.Cluster.Servers)
	return session.NewStore(session.Config[account]{
		Open:          c.openAccount,
		MaxSessions:   cmp.Or(login.MaxSessions, DefaultMaxSessions),
		IdleTimeout:   cmp.Or(login.IdleTimeout, DefaultIdleTimeout),
		CheckInterval: c.checkInterval(),
		Log:           login.Log,
	})
}

// account is the viewer of a user who has logged in. It owns its clients, which hold the password.
type account struct{ *viewer }

var errNoSASL = errors.New("the brokers' listener takes no login, and so would accept every password; give the console a listener with SASL")

func (c *Console) openAccount(ctx context.Context, user, password string) (account, error) {
	cfg, err := c.configOf(ctx, user, password)
	if err != nil {
		return account{}, asRefusal(err)
	}
	cluster, err := admin.New(cfg)
	if err != nil {
		return account{}, err
	}
	var metadataLog *admin.Client
	if len(c.cfg.Login.Controllers) > 0 {
		cfg.Servers, cfg.Controllers = nil, c.cfg.Login.Controllers
		metadataLog, err = admin.New(cfg)
	}
	if err != nil {
		cluster.Close()
		return account{}, err
	}
	return account{c.newViewer(user, cluster, metadataLog)}, nil
}

// configOf logs in, and returns the settings with which that has succeeded.
func (c *Console) configOf(ctx context.Context, user, password string) (cfg admin.Config, err error) {
	l := c.cfg.Login
	cfg = admin.Config{Servers: *c.loginServers.Load(), Timeout: l.Cluster.Timeout, ReadLimit: l.Cluster.ReadLimit}
	cfg.Properties, err = clientfile.Properties(l.Cluster.Properties).WithPassword(user, password)
	if err != nil {
		return cfg, err
	}
	cfg.Properties, err = admin.ChooseLogin(ctx, cfg)
	if err == nil && !clientfile.Properties(cfg.Properties).UsesSASL() {
		err = errNoSASL
	}
	return cfg, err
}

func asRefusal(err error) error {
	return choose(errors.Is(err, protocol.ErrSASLAuthenticationFailed), session.ErrRefused, err)
}

// Run implements session.Account.
func (a account) Run(ctx context.Context) {
	var updating sync.WaitGroup
	updating.Go(func() { a.updateLoginServers(ctx) }) // a frozen broker must not delay the probes
	a.run(ctx)
	updating.Wait()
}

// updateLoginServers lets users log in while the bootstrap brokers are down.
func (a account) updateLoginServers(ctx context.Context) {
	brokers, err := a.cluster.Brokers(ctx)
	if err != nil {
		return
	}
	servers := slices.Clone(a.cfg.Login.Cluster.Servers)
	for _, b := range brokers {
		if !b.Fenced && !slices.Contains(servers, b.Address) {
			servers = append(servers, b.Address)
		}
	}
	a.loginServers.Store(&servers)
}

// CheckCredential implements session.Account.
func (a account) CheckCredential(ctx context.Context) error {
	return asRefusal(a.cluster.CheckLogin(ctx))
}

// Close implements session.Account.
func (a account) Close() {
	a.followers.release(a.viewer)
	a.cluster.Close()
	if a.metadataLog != a.cluster {
		a.metadataLog.Close()
	}
}
