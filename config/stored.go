package config

import (
	"slices"
	"strings"
)

// This file decides which dynamic configs can take effect. Kafka's controllers and earlier releases
// store any text for a broker, so the metadata may have values that no broker would have accepted.

// CheckDynamic returns why no broker can apply a dynamic broker config, or nil. perBroker says
// whether the config is that of one broker or of all. Layers skips a config that fails this check,
// and the controller refuses it. The checks that depend on other keys are in ValidateConflicts.
func CheckDynamic(name, value string, perBroker bool) error {
	_, isClusterKey := clusterKey(name)
	switch {
	case isReadOnly(name):
		return errorf("%s is read-only; set it in the nodes' files", name)
	case listenerOnlyKeys[name]:
		return errorf("%s can be set dynamically only with a listener's prefix", name)
	case !perBroker && needsBrokerID(name):
		return errorf("%s can be set only for one broker", name)
	case perBroker && (isClusterKey || isBackupKey(name)):
		return errorf("%s can be set only for all brokers", name)
	}
	key, known := DynamicKey(name)
	// Only a plugin knows its own keys, and only the node can resolve a reference in a TLS or SASL key.
	if !known || (isSecurityKey(key.Name) && reference().MatchString(value)) {
		return nil
	}
	return key.checkDynamicValue(value)
}

func isReadOnly(name string) bool {
	return (staticIndex[name] != nil && DynamicMode(name) == ReadOnly) || strings.HasPrefix(name, "klamm.remote.")
}

func needsBrokerID(name string) bool {
	base, prefixed := listenerKey(name)
	return perBrokerKeys[name] || (prefixed && !listenerClusterKeys[base])
}

// checkDynamicValue adds the limits that the table of broker keys leaves open. The texts are Kafka's.
func (k *Key) checkDynamicValue(text string) error {
	value, err := k.Parse(text)
	switch {
	case err != nil:
		return err
	case k.Name == "log.roll.ms" && value.Int < 1:
		return errorf("requirement failed: log.roll.ms must be greater than or equal to 1")
	case k.Name == "log.roll.jitter.ms" && value.Int < 0:
		return errorf("requirement failed: log.roll.jitter.ms must be greater than or equal to 0")
	case k.Name == "log.retention.ms" && value.Int == 0:
		return errorf("requirement failed: log.retention.ms must be unlimited (-1) or, greater than or equal to 1")
	case k.Name == perIPOverridesKey:
		return checkPerIPOverrides(value.Text)
	case k.Name == cleanerMapKey && value.Int <= minCleanerMapBytes:
		return errCleanerMapTooSmall
	case slices.Contains(positiveCleanerKeys, k.Name) && !value.isPositive():
		return dynamicError(errorf("%s must be positive", k.Name))
	case slices.Contains(listenerNames, k.Name) && !value.isPositive():
		return dynamicError(errorf("Invalid %s %d", k.Name, value.Int))
	case k.Name == "log.cleaner.threads" && value.Int == 0:
		return errorf("/ by zero")
	}
	if inheriting := inheritingKeys[k.Name]; inheriting.key != nil {
		_, err = inheriting.key.Parse(inheriting.synonym.convert(text))
	}
	return err
}

// inheritingKey is a topic or group key with one of its synonyms.
type inheritingKey struct {
	key     *Key
	synonym Synonym
}

// inheritingKeys maps a broker key to the topic or group key whose default it sets.
var inheritingKeys = func() map[string]inheritingKey {
	index := make(map[string]inheritingKey)
	for _, keys := range [][]Key{topicKeys, groupKeys} {
		for i := range keys {
			for _, synonym := range keys[i].Synonyms {
				index[synonym.Name] = inheritingKey{&keys[i], synonym}
			}
		}
	}
	return index
}()
