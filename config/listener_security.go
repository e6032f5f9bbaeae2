package config

import (
	"maps"
	"slices"
	"strings"
)

const (
	clientAuthKey = "ssl.client.auth"
	maxReauthKey  = "connections.max.reauth.ms"
)

// UsesTLS reports whether the listener's protocol is SSL or SASL_SSL.
func (l Listener) UsesTLS() bool { return strings.HasSuffix(l.Protocol, "SSL") }

// UsesSASL reports whether the listener's protocol is SASL_PLAINTEXT or SASL_SSL.
func (l Listener) UsesSASL() bool { return strings.HasPrefix(l.Protocol, "SASL_") }

// isSecurityKey reports whether a listener's prefix can override a broker key.
func isSecurityKey(name string) bool {
	return name != "sasl.mechanism.controller.protocol" && name != "sasl.mechanism.inter.broker.protocol" &&
		(strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") || name == maxReauthKey || name == "security.providers")
}

// overridesSecurity reports whether base, the part of a name after a listener's prefix, is
// a TLS or SASL key, or a SASL key behind the name of a mechanism.
func overridesSecurity(base string) bool {
	if _, known := BrokerKey(base); known {
		return isSecurityKey(base)
	}
	_, name, _ := strings.Cut(base, ".")
	_, known := BrokerKey(name)
	return known && isSecurityKey(name) && (strings.HasPrefix(name, "sasl.") || name == maxReauthKey)
}

// SecuritySettings returns the TLS and SASL keys that are set for a listener, without its
// prefix. A prefixed key beats an unprefixed one, and among equal keys one of dynamic,
// this broker's dynamic configs, beats the static one.
func SecuritySettings(listener Listener, static, dynamic map[string]string) map[string]string {
	settings := make(map[string]string)
	for name, value := range static {
		if _, known := BrokerKey(name); known && (isSecurityKey(name) || strings.HasPrefix(name, "sasl.")) {
			settings[name] = value
		}
	}
	for name, value := range dynamic {
		if perBrokerKeys[name] && (isSecurityKey(name) || strings.HasPrefix(name, "sasl.")) {
			settings[name] = value
		}
	}
	if listener.UsesSASL() {
		delete(settings, clientAuthKey) // only the prefixed key applies to SASL_SSL (KIP-684)
	}
	for _, layer := range []map[string]string{static, dynamic} {
		for name, value := range layer {
			if base, ok := strings.CutPrefix(name, listenerPrefix(listener.Name)); ok && overridesSecurity(base) {
				settings[base] = value
			}
		}
	}
	return settings
}

// checkListenerSecurity checks the types of the TLS and SASL keys with a listener's prefix.
// On a node that uses neither, a wrong value has no effect and causes only a warning.
func (r *reader) checkListenerSecurity(c *Config) {
	report := r.warn
	if c.usesProtocol(Listener.UsesTLS) || c.usesProtocol(Listener.UsesSASL) {
		report = r.fail
	}
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		if base, ok := listenerKey(name); !ok || !overridesSecurity(base) || r.wrong[name] {
			continue
		}
		key, _ := DynamicKey(name)
		if _, err := key.Parse(r.values[name].Value); err != nil {
			report(name, "%v; expected "+key.describe(), err)
		}
	}
}

// usesProtocol reports whether uses is true of a listener that the node binds or dials.
func (c *Config) usesProtocol(uses func(Listener) bool) bool {
	others := []Listener{{Protocol: c.Listeners.ControllerProtocol}}
	if c.Telemetry.MetricsTLS {
		others = append(others, Listener{Protocol: "SSL"})
	}
	return slices.ContainsFunc(slices.Concat(c.Listeners.Broker, c.Listeners.Controller, others), uses)
}

// configuredListeners returns the names that may follow listener.name.: those of the bound
// listeners, of the controller listener that this node dials, and of the metrics listener.
func (c *Config) configuredListeners() []string {
	names := slices.Concat(c.Listeners.Names(), c.Listeners.ControllerNames)
	if c.Telemetry.MetricsTLS {
		names = append(names, MetricsListenerName)
	}
	return names
}

// ControllerClientProperties returns the ClientProperties with which the node logs in to the controllers.
func (c *Config) ControllerClientProperties() map[string]string {
	listener := Listener{Name: c.Listeners.ControllerNames[0], Protocol: c.Listeners.ControllerProtocol}
	return c.ClientProperties(listener, "sasl.mechanism.controller.protocol")
}

// ClientProperties returns the properties with which a client logs in to a listener as the node does.
// mechanismKey is the node's key for the SASL mechanism, such as sasl.mechanism.controller.protocol.
func (c *Config) ClientProperties(listener Listener, mechanismKey string) map[string]string {
	properties := SecuritySettings(listener, c.Static, nil)
	properties["security.protocol"] = listener.Protocol
	if mechanism := strings.TrimSpace(properties[mechanismKey]); mechanism != "" {
		properties["sasl.mechanism"] = mechanism
		for key, value := range maps.Clone(properties) {
			if base, ok := strings.CutPrefix(key, strings.ToLower(mechanism)+"."); ok {
				properties[base] = value
			}
		}
	}
	return properties
}
