package config

import (
	"fmt"
	"slices"
	"strings"
)

const (
	allowKey         = "klamm.allow.unsupported"
	allowEveryoneKey = "allow.everyone.if.no.acl.found"
	protocolMapKey   = "listener.security.protocol.map"
)

// GuardError is the error of a configuration that is valid but asks for
// protections that klamm cannot provide.
type GuardError struct {
	// Config is for tools that only read. A node must not run with it.
	Config *Config
	// Problems has one message for each guard.
	Problems []string
}

func (e *GuardError) Error() string { return strings.Join(e.Problems, "\n") }

// restricts reports whether a guard's value asks for a protection.
func restricts(name, value string) bool {
	value = trim(value)
	key, ok := DynamicKey(name)
	return value != "" && (!ok || value != key.Default)
}

// allowed reports whether the operator accepts that a guard is ignored. Only
// the static configuration can say so: a client must not lift a guard.
func allowed(static Lookup, name string) bool {
	list, _ := static.get(allowKey)
	return slices.Contains(splitList(list), name)
}

// guard stops the start because of a protection that klamm cannot provide,
// unless klamm.allow.unsupported lists the key.
func (r *reader) guard(name, reason string) {
	if allowed(r.lookup, name) {
		r.note(name, "ignored, as "+allowKey+" permits: "+reason)
		return
	}
	r.guards = append(r.guards, fmt.Sprintf("%s: %s. Remove the setting, or add %s to %s to start without this protection",
		r.source(name), reason, name, allowKey))
}

// checkAllowList reports entries of klamm.allow.unsupported that do nothing.
func (r *reader) checkAllowList() {
	for _, name := range r.list(allowKey) {
		switch status := SupportOf(name).Status; {
		case name == "" || (name == authorizerKey && r.text(name) != standardAuthorizer) || name == protocolMapKey || name == "listeners":
		case RetentionKey(name) != "": // it accepts a RetentionCut
		case status == Honoured:
			r.warn(allowKey, "%s is supported and stays in effect", name)
		case status == Unknown:
			r.warn(allowKey, "%s is not a known key", name)
		}
	}
}

// DynamicSupport classifies a dynamic broker config with its value. The status
// is Guard only if the static configuration does not allow ignoring it.
func DynamicSupport(name, value string, l Layers) Support {
	support := SupportOf(name)
	_, perListener := listenerKey(name)
	_, isClusterKey := clusterKey(name)
	switch {
	case name == "listeners" && movesFixedListener(value, l), name == protocolMapKey && changesFixedProtocol(value, l):
		support = guardListeners
	case IsProviderKey(name), isClusterKey:
		return honoured
	case support == honoured && DynamicMode(name) == ReadOnly && !perListener:
		return staticOnly
	case slices.Contains([]string{leaderRateKey, followerRateKey, moveRateKey}, name):
		return honoured
	case support.Status == Guard && !restricts(name, value):
		return honoured
	}
	if support.Status == Guard && allowed(l.Static, name) {
		support.Status = Unsupported
	}
	return support
}

// validateGuards refuses a change that sets a guard. A guard that is stored
// already does not block changes to other keys.
func validateGuards(props map[string]string, stored Lookup, next Layers) error {
	for _, name := range sortedNames(props) {
		if old, ok := stored.get(name); ok && old == props[name] {
			continue
		}
		if support := DynamicSupport(name, props[name], next); support.Status == Guard {
			return errorf("Cannot set %s: %s. To store it anyway, add it to %s in the broker's configuration file.", name, support.Reason, allowKey)
		}
	}
	return nil
}
