package clusterstate

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
)

// AreEvictionsSuspended reports whether the operator has suspended the evictions of running brokers.
func AreEvictionsSuspended(img *metadata.Image) bool {
	text, isSet := img.Config(metadata.Resource{Type: metadata.ResourceBroker}, config.EvictionsSuspendedKey)
	if !isSet {
		return false
	}
	key, _ := config.DynamicKey(config.EvictionsSuspendedKey)
	value, err := key.Parse(text)
	return err == nil && value.Bool
}
