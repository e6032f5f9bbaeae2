package chart

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

// Pods listen on these ports with any security settings.
const brokerPort, controllerPort = 9092, 9093

const dialTimeout = 3 * time.Second

// withBrokers calls do with a client of the ready brokers' inter-broker listener.
func (h *Hook) withBrokers(pods []pod, do func(*admin.Client) error) error {
	if !h.anyBrokerReady(pods) {
		return errors.New("no broker is ready")
	}
	listeners := h.Node.Listeners
	i := slices.IndexFunc(listeners.Broker, func(l config.Listener) bool { return l.Name == listeners.InterBroker })
	if i < 0 {
		return fmt.Errorf("the brokers have no listener %s", listeners.InterBroker)
	}
	servers := h.addresses(pods, h.isBroker, listeners.Broker[i].Port)
	properties := h.Node.ClientProperties(listeners.Broker[i], "sasl.mechanism.inter.broker.protocol")
	return h.with(admin.Config{Servers: servers, Properties: properties}, do)
}

// withControllers calls do with a client of the ready controllers.
func (h *Hook) withControllers(pods []pod, do func(*admin.Client) error) error {
	controllers := h.addresses(pods, func(m member) bool { return m.controller }, controllerPort)
	if len(controllers) == 0 {
		return errors.New("no controller is ready")
	}
	return h.with(admin.Config{Controllers: controllers, Properties: h.Node.ControllerClientProperties()}, do)
}

// connect logs in to the ready controllers and brokers with the settings of the new revision.
func (h *Hook) connect(ctx context.Context, pods []pod) (err error) {
	ask := func(c *admin.Client) error {
		_, err := c.Features(ctx)
		return err
	}
	if slices.ContainsFunc(pods, func(p pod) bool { return p.ready && p.controller }) {
		err = h.withControllers(pods, ask)
	}
	if err == nil && h.anyBrokerReady(pods) {
		err = h.withBrokers(pods, ask)
	}
	return err
}

// reachable returns the ready pods that accept a TCP connection. It fails if some are ready, and
// none does.
func (h *Hook) reachable(ctx context.Context, pods []pod) (reached []pod, failure error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	for _, p := range pods {
		if !p.ready {
			continue
		}
		port := brokerPort
		if p.controller {
			port = controllerPort
		}
		conn, err := dialer.DialContext(ctx, "tcp", protocol.JoinAddress(h.host(p.member), port))
		if err != nil {
			failure = err
			continue
		}
		_ = conn.Close() // nothing was written
		reached = append(reached, p)
	}
	if failure != nil && len(reached) == 0 {
		return nil, fmt.Errorf("cannot reach the running nodes: %w. Check clusterDomain, and that no NetworkPolicy blocks this Job", failure)
	}
	return reached, nil
}

func (h *Hook) addresses(pods []pod, serves func(member) bool, port int) (all []string) {
	for _, p := range pods {
		if p.ready && serves(p.member) {
			all = append(all, protocol.JoinAddress(h.host(p.member), port))
		}
	}
	return all
}

func (h *Hook) with(cfg admin.Config, do func(*admin.Client) error) error {
	cfg.KafkaOpts = h.KafkaOpts
	c, err := admin.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return do(c)
}

// passwords reads the users' passwords. A final line break is not part of one.
func (r Release) passwords() (map[string]string, error) {
	passwords := make(map[string]string)
	for user, file := range r.Users {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read the password of user %q: %w", user, err)
		}
		if passwords[user] = strings.TrimRight(string(data), "\r\n"); passwords[user] == "" {
			return nil, fmt.Errorf("the password in the Secret of user %q is empty", user)
		}
	}
	return passwords, nil
}

func (h *Hook) setPasswords(ctx context.Context, c *admin.Client) error {
	passwords, err := h.passwords()
	for user, password := range passwords {
		err = errors.Join(err, c.SetPassword(ctx, admin.Credential{User: user, Mechanism: "SCRAM-SHA-512", Iterations: 4096}, password))
	}
	return err
}
