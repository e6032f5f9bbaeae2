package config

import (
	"slices"
	"strings"
)

// A broker can open and close listeners at run time, but its registration cannot change.
// So, as in Kafka's KRaft mode, the advertised listeners and the controller listeners are
// fixed, and an added listener is not advertised.

// fixedListeners returns the static listeners that cannot change at run time.
func fixedListeners(l Layers) []Listener {
	static := Layers{Static: l.Static}
	advertised := validListeners(static.brokerText("advertised.listeners"))
	protocols, _ := parseProtocolMap(static.brokerText(protocolMapKey)) // Load has checked it
	var fixed []Listener
	for _, listener := range validListeners(static.brokerText("listeners")) {
		if listener.Protocol = protocols[listener.Name]; listener.Protocol == "" {
			listener.Protocol = "PLAINTEXT" // a controller listener under the default map
		}
		if len(advertised) == 0 || l.isControllerListener(listener.Name) || indexOfListener(advertised, listener.Name) >= 0 {
			fixed = append(fixed, listener)
		}
	}
	return fixed
}

func (l Layers) isControllerListener(name string) bool {
	return slices.Contains(splitList(strings.ToUpper(Layers{Static: l.Static}.brokerText("controller.listener.names"))), name)
}

func indexOfListener(listeners []Listener, name string) int {
	return slices.IndexFunc(listeners, func(l Listener) bool { return l.Name == name })
}

// movesFixedListener reports whether a value of listeners omits or moves a fixed listener.
func movesFixedListener(value string, l Layers) bool {
	kept := validListeners(value)
	return slices.ContainsFunc(fixedListeners(l), func(fixed Listener) bool {
		fixed.Protocol = ""
		return !slices.Contains(kept, fixed)
	})
}

// changesFixedProtocol reports whether a protocol map changes a fixed listener's protocol.
func changesFixedProtocol(value string, l Layers) bool {
	protocols, _ := parseProtocolMap(value) // an invalid map changes nothing
	return slices.ContainsFunc(fixedListeners(l), func(fixed Listener) bool {
		protocol, ok := protocols[fixed.Name]
		return ok && protocol != fixed.Protocol
	})
}

// BrokerListeners returns the broker listeners that should be open. The fixed ones are as
// the static configuration has them, whatever the dynamic one says.
func BrokerListeners(l Layers) ([]Listener, error) {
	text := l.brokerText("listeners")
	if movesFixedListener(text, l) { // a guard, which klamm.allow.unsupported has lifted
		text = Layers{Static: l.Static}.brokerText("listeners")
	}
	protocols, err := parseProtocolMap(l.brokerText(protocolMapKey))
	if err != nil {
		return nil, errorf("Invalid %s: %v", protocolMapKey, err)
	}
	fixed := fixedListeners(l)
	var all []Listener
	for _, entry := range splitList(text) {
		listener, err := parseListener(entry)
		if err != nil {
			return nil, errorf("Invalid listeners: %v", err)
		}
		switch i := indexOfListener(fixed, listener.Name); {
		case i >= 0:
			listener.Protocol = fixed[i].Protocol
		case l.isControllerListener(listener.Name):
			return nil, errorf("Controller listener %s cannot be added at run time", listener.Name)
		case protocols[listener.Name] == "":
			return nil, errorf("No security protocol defined for listener %s; add it to %s", listener.Name, protocolMapKey)
		default:
			listener.Protocol = protocols[listener.Name]
		}
		for _, other := range all {
			if other.Name == listener.Name || sharePort(other, listener) {
				return nil, errorf("Each listener must have a different name and port: %s and %s", other, listener)
			}
		}
		all = append(all, listener)
	}
	return slices.DeleteFunc(all, func(listener Listener) bool { return l.isControllerListener(listener.Name) }), nil
}

// validateListeners checks a change of listeners or of their protocols.
func validateListeners(now, next Layers) error {
	if now.brokerText("listeners") == next.brokerText("listeners") && now.brokerText(protocolMapKey) == next.brokerText(protocolMapKey) {
		return nil
	}
	after, err := BrokerListeners(next)
	if err != nil {
		return err
	}
	before, _ := BrokerListeners(now) // an invalid stored value must be replaceable
	for _, old := range before {
		if i := indexOfListener(after, old.Name); i >= 0 && after[i].Protocol != old.Protocol {
			return errorf("Security protocol cannot be updated for existing listener %s; remove the listener first", old.Name)
		}
	}
	return nil
}
