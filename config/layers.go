package config

import (
	"cmp"
)

// Source says which layer a value comes from, with the number that
// DescribeConfigs and CreateTopics give it.
type Source int8

// The sources of DescribeConfigs v1.
const (
	FromTopic         Source = 1 // set for the topic
	FromBroker        Source = 2 // set at run time for one broker
	FromBrokerDefault Source = 3 // set at run time for all brokers
	FromFile          Source = 4 // in server.properties
	FromDefault       Source = 5 // nobody set it
)

// Lookup finds a value in one layer. A nil Lookup is an empty layer.
type Lookup func(key string) (value string, ok bool)

// FromMap makes a layer of a map.
func FromMap(m map[string]string) Lookup {
	return func(key string) (string, bool) {
		value, ok := m[key]
		return value, ok
	}
}

func (l Lookup) get(key string) (string, bool) {
	if l == nil {
		return "", false
	}
	return l(key)
}

// Layers are the places where a topic key's value may be set, the strongest
// first. The three below Topic are asked for the key's synonyms. A stored value that is
// invalid or read-only is skipped, so that the next layer counts.
type Layers struct {
	Topic         Lookup // ConfigRecords of the topic
	Broker        Lookup // ConfigRecords of this broker
	BrokerDefault Lookup // ConfigRecords of the broker ""
	Static        Lookup // server.properties: (*Config).Static
}

// Setting is a value and where it comes from.
type Setting struct {
	Name   string // the key it was found under: a topic key or a synonym of it
	Value  string
	Null   bool // no value at all: only internal keys
	Source Source
}

// Resolve gives the value that counts, as it was written, in the unit of the
// topic key. A synonym of a stronger layer beats a better synonym of a weaker
// one. CreateTopics answers these.
func (k *Key) Resolve(l Layers) Setting { return k.resolve(l, true) }

// resolve skips the stored values that cannot take effect only if checked is set.
func (k *Key) resolve(l Layers, checked bool) Setting {
	if value, ok := l.Topic.get(k.Name); ok && (!checked || k.accepts(value)) {
		return Setting{Name: k.Name, Value: value, Source: FromTopic}
	}
	for _, layer := range l.shared(checked) {
		for _, synonym := range k.Synonyms {
			if value, ok := l.get(layer, synonym.Name); ok {
				return Setting{Name: synonym.Name, Value: synonym.convert(value), Source: layer.source}
			}
		}
	}
	return Setting{Name: k.Name, Value: k.Default, Null: k.Null, Source: FromDefault}
}

// resolveRequested is Resolve for a request's validation, which must see an invalid value in Layers.Topic.
func (k *Key) resolveRequested(l Layers) Setting {
	_, requested := l.Topic.get(k.Name)
	return k.resolve(l, !requested)
}

func (k *Key) accepts(text string) bool {
	_, err := k.Parse(text)
	return err == nil
}

// ValueIn returns the parsed value of a topic or group key. It is zero for a key without a value.
func (k *Key) ValueIn(l Layers) Value {
	set := k.Resolve(l)
	if set.Null {
		return Value{}
	}
	return k.parseResolved(set.Value)
}

// parseResolved parses a value that Layers has returned. Only a static layer that Load has not
// validated can supply an invalid one, and the default is the layer below it.
func (k *Key) parseResolved(text string) Value {
	value, err := k.Parse(text)
	if err != nil {
		value, _ = k.parse(k.Default)
	}
	return value
}

// sharedLayer is one of the layers that have broker keys.
type sharedLayer struct {
	lookup  Lookup
	source  Source
	checked bool // invalid and read-only values are skipped
}

func (l Layers) shared(checked bool) [3]sharedLayer {
	return [3]sharedLayer{{l.Broker, FromBroker, checked}, {l.BrokerDefault, FromBrokerDefault, checked}, {l.Static, FromFile, false}}
}

// get returns a value of one layer, unless it cannot take effect.
func (l Layers) get(s sharedLayer, name string) (string, bool) {
	value, ok := s.lookup.get(name)
	if !ok || (s.checked && cmp.Or(CheckDynamic(name, value, s.source == FromBroker), l.checkBounded(name, value)) != nil) {
		return "", false
	}
	return value, true
}

// brokerSetting returns a broker key's value in the strongest layer that has one.
func (l Layers) brokerSetting(name string, checked bool) (Setting, bool) {
	for _, layer := range l.shared(checked) {
		if value, ok := l.get(layer, name); ok {
			return Setting{Name: name, Value: value, Source: layer.source}, true
		}
	}
	return Setting{}, false
}

// DescribeBroker lists the values of a broker key and of its synonyms, the strongest first. As in
// Kafka, the list begins at the key's own first value.
func (l Layers) DescribeBroker(name string) []Setting {
	shared, synonyms := l.shared(true), BrokerSynonyms(name)
	var places []Setting
	for _, layer := range append(shared[:], sharedLayer{lookup: brokerDefault, source: FromDefault}) {
		for _, synonym := range synonyms {
			if value, ok := l.get(layer, synonym); ok && (synonym == name || len(places) > 0) {
				places = append(places, Setting{Name: synonym, Value: value, Source: layer.source})
			}
		}
	}
	return places
}

// Describe gives what DescribeConfigs answers for a topic key: the parsed
// value written out again, its source, and every place where it is set, the
// strongest first.
//
// Kafka lists settings under the first synonym's name only: for retention.ms,
// what log.retention.hours says is effective but not listed, and the source is
// then the default. Clients know it so, and we do the same.
func (k *Key) Describe(l Layers) (Setting, []Setting) {
	effective := k.Resolve(l)
	var places []Setting
	if effective.Source == FromTopic {
		places = append(places, effective)
	}
	if !effective.Null {
		effective.Value = k.Normalize(effective.Value)
	}
	if len(k.Synonyms) > 0 {
		places = append(places, k.sharedPlaces(l)...)
	}
	effective.Name = k.Name
	effective.Source = FromDefault
	if len(places) > 0 {
		effective.Source = places[0].Source
	}
	return effective, places
}

func (k *Key) sharedPlaces(l Layers) []Setting {
	first := k.Synonyms[0].Name
	var places []Setting
	for _, synonym := range k.Synonyms {
		for _, layer := range l.shared(true) {
			if value, ok := l.get(layer, synonym.Name); ok {
				places = append(places, Setting{Name: synonym.Name, Value: value, Source: layer.source})
			}
		}
		if value, ok := brokerDefault(synonym.Name); ok {
			places = append(places, Setting{Name: synonym.Name, Value: value, Source: FromDefault})
		}
	}
	// Kafka drops what stands before the first synonym's own entries.
	for i := range places {
		if places[i].Name == first {
			return places[i:]
		}
	}
	return nil
}
