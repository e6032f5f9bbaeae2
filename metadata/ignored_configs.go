package metadata

import (
	"iter"

	"github.com/klamm/klamm/config"
)

// CheckConfig returns why a value cannot take effect as a config of the resource, or nil. It passes
// the keys that klamm does not know.
func (r Resource) CheckConfig(name, value string) error {
	var key *config.Key
	switch r.Type {
	case ResourceBroker:
		return config.CheckDynamic(name, value, r.Name != "")
	case ResourceTopic:
		key, _ = config.TopicKey(name)
	case ResourceGroup:
		key, _ = config.GroupKey(name)
	}
	if key == nil {
		return nil
	}
	_, err := key.Parse(value)
	return err
}

// IgnoredConfigs returns the keys of a resource's invalid and read-only configs, each with the reason.
func (img *Image) IgnoredConfigs(res Resource) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for name, value := range img.Configs(res) {
			if err := res.CheckConfig(name, value); err != nil && !yield(name, err) {
				return
			}
		}
	}
}
