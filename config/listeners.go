package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// Listener is one listeners or advertised.listeners entry: NAME://HOST:PORT.
type Listener struct {
	Name string // upper case
	Host string // empty: every address of the machine
	Port int    // 0: any free port
	// Protocol is PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.
	Protocol string
}

// Address is what net.Listen and net.Dial take.
func (l Listener) Address() string { return protocol.JoinAddress(l.Host, l.Port) }

// String is the entry as it stands in the file.
func (l Listener) String() string { return l.Name + "://" + l.Address() }

// Listeners are a node's listeners by side.
type Listeners struct {
	// Broker and Controller (listeners, told apart by
	// controller.listener.names) are bound here. Broker is in the order of
	// listeners, and Controller in that of ControllerNames.
	Broker, Controller []Listener
	// Advertised (advertised.listeners, else listeners) is where clients and
	// other brokers reach the broker listeners, one for each.
	Advertised []Listener
	// AdvertisedController is where other nodes reach the controller listeners,
	// in the order of ControllerNames: the entry of advertised.listeners, or else
	// the bound address. No host is a wildcard address; an empty host stands for
	// this machine's name. It is empty on a node that is not a controller.
	AdvertisedController []Listener
	// InterBroker (inter.broker.listener.name, else the first whose protocol
	// is security.inter.broker.protocol) names the listener that brokers use
	// among each other.
	InterBroker string
	// ControllerNames (controller.listener.names) are the names under which
	// controllers are reached, the first is used to dial. Nodes without the
	// controller role have it too.
	ControllerNames []string
	// ControllerProtocol is the security protocol of the first of ControllerNames.
	ControllerProtocol string
}

// Names are those of all listeners that are bound.
func (l Listeners) Names() []string {
	var names []string
	for _, listener := range slices.Concat(l.Broker, l.Controller) {
		names = append(names, listener.Name)
	}
	return names
}

// parseListener reads NAME://HOST:PORT, where HOST may be empty or an IPv6
// address, with or without brackets.
func parseListener(entry string) (Listener, error) {
	name, rest, ok := strings.Cut(entry, "://")
	colon := strings.LastIndex(rest, ":")
	if !ok || colon < 0 || name == "" || strings.ContainsAny(name, ":/, ") {
		return Listener{}, fmt.Errorf("%q is not NAME://HOST:PORT", entry)
	}
	port, err := strconv.Atoi(rest[colon+1:])
	if err != nil || port < 0 || port > 65535 {
		return Listener{}, fmt.Errorf("%q: %q is not a valid port; expected 0 to 65535", entry, rest[colon+1:])
	}
	host := rest[:colon]
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	} else if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ":") {
		return Listener{}, fmt.Errorf("%q: %q is not a valid host", entry, host)
	}
	return Listener{Name: strings.ToUpper(name), Host: host, Port: port}, nil
}

// validListeners returns the entries of a list of listeners that parse.
func validListeners(text string) []Listener {
	var listeners []Listener
	for _, entry := range splitList(text) {
		if l, err := parseListener(entry); err == nil {
			listeners = append(listeners, l)
		}
	}
	return listeners
}

// ParseAddress reads [LISTENER://]HOST:PORT and returns it in the form that
// net.Dial takes. Like Kafka, it ignores the listener name.
func ParseAddress(text string) (string, error) {
	l, err := parseAddress(text)
	if err != nil {
		return "", err
	}
	return l.Address(), nil
}

func parseAddress(text string) (Listener, error) {
	entry := strings.TrimSpace(text)
	if !strings.Contains(entry, "://") {
		entry = "PLAINTEXT://" + entry
	}
	l, err := parseListener(entry)
	if err != nil || l.Host == "" {
		return Listener{}, fmt.Errorf("%q is not HOST:PORT", text)
	}
	return l, nil
}

// parseProtocolMap reads listener.security.protocol.map: NAME:PROTOCOL,...
func parseProtocolMap(text string) (map[string]string, error) {
	protocols := make(map[string]string)
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		name, security, ok := strings.Cut(entry, ":")
		name, security = strings.ToUpper(strings.TrimSpace(name)), strings.ToUpper(strings.TrimSpace(security))
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not LISTENER:PROTOCOL", entry)
		}
		if !slices.Contains(securityProtocols, security) {
			return nil, fmt.Errorf("%q: valid protocols are %s", entry, strings.Join(securityProtocols, ", "))
		}
		if _, twice := protocols[name]; twice {
			return nil, fmt.Errorf("listener %s is listed twice", name)
		}
		protocols[name] = security
	}
	return protocols, nil
}

var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

func (r *reader) listeners(node Node) Listeners {
	var l Listeners
	for _, name := range r.list("controller.listener.names") {
		l.ControllerNames = append(l.ControllerNames, strings.ToUpper(name))
	}
	protocols, err := parseProtocolMap(r.text("listener.security.protocol.map"))
	if err != nil {
		r.fail("listener.security.protocol.map", "%v", err)
		return l
	}
	secured := slices.ContainsFunc(validListeners(strings.Join(r.list("listeners"), ",")), func(l Listener) bool {
		return l.Name != "PLAINTEXT" && protocols[l.Name] != ""
	})
	if !r.set(protocolMapKey) && !secured {
		// As in Kafka, a controller listener defaults to plain text only on a node without TLS or SASL.
		for _, name := range l.ControllerNames {
			if _, ok := protocols[name]; !ok {
				protocols[name] = "PLAINTEXT"
			}
		}
	}
	bound := r.parseListeners("listeners", protocols)
	r.checkPorts(bound)
	for _, listener := range bound {
		if slices.Contains(l.ControllerNames, listener.Name) {
			l.Controller = append(l.Controller, listener)
		} else {
			l.Broker = append(l.Broker, listener)
		}
	}
	slices.SortFunc(l.Controller, func(a, b Listener) int {
		return slices.Index(l.ControllerNames, a.Name) - slices.Index(l.ControllerNames, b.Name)
	})
	switch {
	case r.wrong["process.roles"] || r.wrong["listeners"] || r.wrong["controller.listener.names"]:
		return l
	case node.IsController && len(l.Controller) == 0:
		r.fail("listeners", "a controller needs a listener that is named in controller.listener.names")
	case !node.IsController && len(l.Controller) > 0:
		r.fail("listeners", "this node is not a controller. Remove %s from listeners, or add controller to process.roles", l.Controller[0].Name)
	case node.IsBroker && len(l.Broker) == 0:
		r.fail("listeners", "a broker needs a listener that is not named in controller.listener.names")
	case !node.IsBroker && len(l.Broker) > 0:
		r.fail("listeners", "this node is not a broker. Remove %s from listeners, or add broker to process.roles", l.Broker[0].Name)
	}
	l.ControllerProtocol = r.controllerProtocol(l.ControllerNames, protocols)
	if len(l.Controller) > 0 && l.Controller[0].Protocol != l.ControllerProtocol {
		r.fail("controller.listener.names", "controllers are dialed on the first name, %s, which is missing from listeners", l.ControllerNames[0])
	}
	l.AdvertisedController = r.advertisedController(l)
	if node.IsBroker {
		l.Advertised = r.advertised(l, protocols)
		l.InterBroker = r.interBroker(l)
	}
	return l
}

// controllerProtocol returns the protocol of outgoing connections to the
// controllers. A broker does not bind that listener, so parseListeners misses it.
func (r *reader) controllerProtocol(names []string, protocols map[string]string) string {
	security, ok := protocols[names[0]]
	if !ok {
		r.warn(protocolMapKey, "the controller listener has no entry, which Kafka refuses; using PLAINTEXT")
		return "PLAINTEXT"
	}
	return security
}

// checkHosts reports advertised hosts that cannot be host names, such as unfilled
// placeholders. They are an error if no usable listener remains.
func (r *reader) checkHosts(advertised []Listener) {
	valid := func(l Listener) bool { return hostPattern().MatchString(l.Host) }
	report := r.fail
	if slices.ContainsFunc(advertised, valid) {
		report = r.warn
	}
	for _, l := range advertised {
		if !valid(l) {
			report("advertised.listeners", "%q is not a valid host name or address, so clients cannot connect to listener %s", l.Host, l.Name)
		}
	}
}

func (r *reader) parseListeners(key string, protocols map[string]string) []Listener {
	var listeners []Listener
	for _, entry := range r.list(key) {
		listener, err := parseListener(entry)
		if err != nil {
			r.fail(key, "%v", err)
			continue
		}
		if slices.ContainsFunc(listeners, func(other Listener) bool { return other.Name == listener.Name }) {
			r.fail(key, "listener %s is listed twice", listener.Name)
			continue
		}
		security, ok := protocols[listener.Name]
		if !ok {
			r.fail(key, "no security protocol defined for listener %s; add %s:PLAINTEXT to listener.security.protocol.map, or check controller.listener.names if it is a controller listener", listener.Name, listener.Name)
			continue
		}
		listener.Protocol = security
		listeners = append(listeners, listener)
	}
	return listeners
}

func (r *reader) checkPorts(listeners []Listener) {
	ports := make(map[int]Listener)
	for _, listener := range listeners {
		other, twice := ports[listener.Port]
		if twice && sharePort(other, listener) {
			r.fail("listeners", "each listener must have a different port: %s and %s", other, listener)
		}
		ports[listener.Port] = listener
	}
}

// sharePort reports whether two listeners cannot both be bound.
func sharePort(a, b Listener) bool {
	return a.Port == b.Port && a.Port != 0 && (a.Host == b.Host || a.Host == "" || b.Host == "")
}

// advertised gives one address per broker listener. What the file leaves out
// is as it is bound; an unnamed host becomes this machine's name by the time
// the node registers.
func (r *reader) advertised(l Listeners, protocols map[string]string) []Listener {
	if !r.set("advertised.listeners") {
		for _, listener := range l.Broker {
			if isWildcard(listener.Host) && listener.Host != "" {
				r.fail("listeners", "%s would be advertised, but clients cannot connect to a wildcard address; set advertised.listeners to a name or address that clients can reach", listener)
			}
		}
		return l.Broker
	}
	var advertised []Listener
	for _, listener := range r.parseListeners("advertised.listeners", protocols) {
		switch {
		case slices.Contains(l.ControllerNames, listener.Name):
			continue
		case isWildcard(listener.Host) && listener.Host != "":
			r.fail("advertised.listeners", "%s cannot be reached: it is a wildcard address; expected a name or address that clients can reach", listener)
		case !slices.ContainsFunc(l.Broker, func(bound Listener) bool { return bound.Name == listener.Name }):
			r.fail("advertised.listeners", "%s is advertised but missing from listeners", listener.Name)
		}
		advertised = append(advertised, listener)
	}
	r.checkHosts(advertised)
	if len(advertised) == 0 && !r.wrong["advertised.listeners"] {
		r.fail("advertised.listeners", "a broker must advertise at least one listener that is not a controller listener")
	}
	return advertised
}

// advertisedController returns the published address of each controller listener.
func (r *reader) advertisedController(l Listeners) []Listener {
	const key = "advertised.listeners"
	given := make(map[string]Listener)
	for _, entry := range r.list(key) {
		listener, err := parseListener(entry)
		if err != nil {
			r.warn(key, "%v; the entry is ignored", err) // an error on a broker, see advertised
			continue
		}
		given[listener.Name] = listener
	}
	var advertised []Listener
	for _, name := range l.ControllerNames {
		i := slices.IndexFunc(l.Controller, func(bound Listener) bool { return bound.Name == name })
		if i < 0 {
			continue
		}
		listener := l.Controller[i]
		if entry, ok := given[name]; ok && !hostPattern().MatchString(entry.Host) {
			r.warn(key, "%q is not a valid host name or address; advertising the bound address of %s instead", entry.Host, name)
		} else if ok {
			listener.Host, listener.Port = entry.Host, entry.Port
			if entry.Host != "" && isWildcard(entry.Host) {
				r.warn(key, "other nodes cannot connect to the wildcard address of %s; advertising this machine's name instead", name)
			}
		}
		if isWildcard(listener.Host) {
			listener.Host = ""
		}
		advertised = append(advertised, listener)
	}
	return advertised
}

func (r *reader) interBroker(l Listeners) string {
	names := make([]string, len(l.Advertised))
	for i, listener := range l.Advertised {
		names[i] = listener.Name
	}
	if name := strings.ToUpper(r.text("inter.broker.listener.name")); name != "" {
		if r.set("security.inter.broker.protocol") {
			r.fail("inter.broker.listener.name", "security.inter.broker.protocol is also set; remove one of the two")
		}
		if !slices.Contains(names, name) {
			r.fail("inter.broker.listener.name", "must be the name of an advertised listener; expected one of %s", strings.Join(names, ", "))
		}
		return name
	}
	security := r.text("security.inter.broker.protocol")
	for _, listener := range l.Advertised {
		if listener.Name == security {
			return listener.Name
		}
	}
	for _, listener := range l.Advertised {
		if listener.Protocol == security {
			return listener.Name
		}
	}
	if len(names) > 0 {
		r.fail("security.inter.broker.protocol", "no advertised listener uses this protocol; set inter.broker.listener.name to one of %s", strings.Join(names, ", "))
	}
	return ""
}

func isWildcard(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "" || (err == nil && address.IsUnspecified())
}
