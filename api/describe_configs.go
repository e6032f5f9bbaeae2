package api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// InvalidRequestText is Kafka's text of INVALID_REQUEST.
const InvalidRequestText = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details."

// DescribeConfigs returns the API of that name.
func DescribeConfigs(env Env) server.API {
	return server.Serve(kmsg.DescribeConfigs, func(_ context.Context, req *server.Request) server.Answer {
		d := configAnswer{
			self: env.NodeID, img: env.Image(), static: env.Static, staticNames: env.StaticNames, logLevel: env.Loggers.name(),
			req: req.Body.(*kmsg.DescribeConfigsRequest),
		}
		return server.Answer{Response: d.answer()}
	})
}

// configAnswer builds one DescribeConfigs response.
type configAnswer struct {
	self                    protocol.NodeID
	img                     *metadata.Image
	static                  config.Lookup
	staticNames             []string
	logLevel                string
	req                     *kmsg.DescribeConfigsRequest
	described               map[metadata.Resource]bool
	repeatBytes, otherBytes int
}

func (d *configAnswer) answer() *kmsg.DescribeConfigsResponse {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	resp.Version = d.req.Version
	// A kind that does not exist spoils the whole request, as in Kafka.
	unknown := slices.ContainsFunc(d.req.Resources, func(r kmsg.DescribeConfigsRequestResource) bool {
		return !IsResourceType(int8(r.ResourceType))
	})
	d.described = make(map[metadata.Resource]bool)
	resp.Resources = make([]kmsg.DescribeConfigsResponseResource, 0, len(d.req.Resources))
	for _, res := range d.req.Resources {
		r := kmsg.NewDescribeConfigsResponseResource()
		r.ResourceType, r.ResourceName = res.ResourceType, res.ResourceName
		var err error
		if unknown {
			err = protocol.Errorf(protocol.ErrInvalidRequest, InvalidRequestText)
		} else {
			r.Configs, err = d.limited(res)
		}
		text := ""
		if m := protocol.MessageOf(err); m != nil {
			text = *m
		}
		r.ErrorCode, r.ErrorMessage = int16(protocol.CodeOf(err)), &text
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

// Limits on the memory for the parts of a response whose size the client chooses.
// The first mention of a topic is not counted, so that a tool can describe all
// topics of a cluster of any size.
const (
	// maxRepeatBytes is for resources that the request names more than once.
	maxRepeatBytes = 1 << 20
	// maxOtherBytes is for all other resources. Groups need not exist to be
	// described; this is enough for about 4,000 of them.
	maxOtherBytes = 16 << 20
)

var errTooManyConfigs = protocol.Errorf(protocol.ErrInvalidRequest, "Response too large; describe fewer resources per request.")

// limited describes a resource unless the response has reached a limit.
func (d *configAnswer) limited(req kmsg.DescribeConfigsRequestResource) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	res := metadata.Resource{Type: int8(req.ResourceType), Name: req.ResourceName}
	repeat, other := d.described[res], res.Type != metadata.ResourceTopic
	if (repeat && d.repeatBytes >= maxRepeatBytes) || (other && d.otherBytes >= maxOtherBytes) {
		return nil, errTooManyConfigs
	}
	configs, err := d.resource(res.Type, res.Name, req.ConfigNames)
	switch {
	case err != nil:
		return nil, err
	case repeat:
		d.repeatBytes += configBytes(configs)
	case other:
		d.otherBytes += configBytes(configs)
	}
	d.described[res] = true
	return configs, nil
}

// configBytes estimates the memory of a resource's entries and their encoding.
func configBytes(configs []kmsg.DescribeConfigsResponseResourceConfig) int {
	const overhead = 128
	size := func(s *string) int {
		if s == nil {
			return 0
		}
		return len(*s)
	}
	total := overhead
	for _, c := range configs {
		total += overhead + len(c.Name) + size(c.Value) + size(c.Documentation)
		for _, s := range c.ConfigSynonyms {
			total += overhead + len(s.Name) + size(s.Value)
		}
	}
	return total
}

// IsResourceType tells whether t is a kind of resource that has configs.
func IsResourceType(t int8) bool {
	switch t {
	case metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceBrokerLogger, metadata.ResourceClientMetrics, metadata.ResourceGroup:
		return true
	}
	return false
}

func (d *configAnswer) resource(kind int8, name string, keys []string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	switch kind {
	case metadata.ResourceTopic:
		return d.topic(name, keys)
	case metadata.ResourceBroker:
		return d.broker(name, keys)
	case metadata.ResourceBrokerLogger:
		return d.logger(name, keys)
	case metadata.ResourceClientMetrics:
		return d.clientMetrics(name, keys)
	default:
		return d.group(name, keys)
	}
}

// asked tells whether a key is to be answered: all are where none is named.
func asked(keys []string, name string) bool { return len(keys) == 0 || slices.Contains(keys, name) }

// isListed reports whether a response has a key. An internal key is hidden until it is set somewhere.
func isListed(key *config.Key, places []config.Setting) bool {
	return !key.Internal || (len(places) > 0 && places[0].Source != config.FromDefault)
}

func (d *configAnswer) topic(name string, keys []string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	if err := protocol.ValidateTopicName(name); err != nil {
		return nil, err
	}
	if _, ok := d.img.Topic(name); !ok {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	layers := d.layers(metadata.Resource{Type: metadata.ResourceTopic, Name: name})
	var out []kmsg.DescribeConfigsResponseResourceConfig
	for _, key := range config.AllTopicKeys() {
		if !asked(keys, key.Name) {
			continue
		}
		if effective, places := key.Describe(layers); isListed(key, places) {
			out = append(out, d.entry(key, effective, places))
		}
	}
	return out, nil
}

// layers are where a topic's or a group's configs come from.
func (d *configAnswer) layers(of metadata.Resource) config.Layers {
	layers := d.img.Layers(d.self, d.static)
	layers.Topic = d.img.ConfigsOf(of)
	return layers
}

// broker answers for this broker by its id, and for the defaults of all brokers
// by the empty name.
func (d *configAnswer) broker(name string, keys []string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	var out []kmsg.DescribeConfigsResponseResourceConfig
	if name == "" {
		for key, value := range d.img.Configs(metadata.Resource{Type: metadata.ResourceBroker}) {
			if asked(keys, key) {
				set := config.Setting{Name: key, Value: value, Source: config.FromBrokerDefault}
				out = append(out, d.brokerEntry(key, []config.Setting{set}))
			}
		}
		return out, nil
	}
	if err := d.checkBroker(name, "Unexpected broker id, expected %d or empty string, but received %s"); err != nil {
		return nil, err
	}
	layers := d.img.Layers(d.self, d.static)
	for _, key := range d.brokerNames(layers) {
		if asked(keys, key) {
			out = append(out, d.brokerEntry(key, layers.DescribeBroker(key)))
		}
	}
	return out, nil
}

func (d *configAnswer) checkBroker(name, text string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Broker id must be an integer, but it is: %s", name)
	}
	if protocol.NodeID(id) != d.self {
		return protocol.Errorf(protocol.ErrInvalidRequest, text, d.self, name)
	}
	return nil
}

// brokerNames returns the keys that are listed for this broker, sorted. They include unknown keys
// that are set in its file or at run time.
func (d *configAnswer) brokerNames(layers config.Layers) []string {
	// A name without a dot is a stray line, which may be a part of a secret. Kafka's tools do not know klamm's own keys.
	names := slices.DeleteFunc(slices.Clone(d.staticNames), func(name string) bool {
		return !strings.Contains(name, ".") || strings.HasPrefix(name, "klamm.")
	})
	for _, key := range config.BrokerKeys() {
		// Resolving a key is costly, and only an internal one can be hidden.
		if !key.Internal || isListed(&key, layers.DescribeBroker(key.Name)) {
			names = append(names, key.Name)
		}
	}
	for _, name := range []string{"", strconv.Itoa(int(d.self))} {
		for key := range d.img.Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: name}) {
			names = append(names, key)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// brokerEntry describes one broker key. It hides the value of a plugin's key, which may be anything, and a URL
// with credentials or a query. A tool that compares or copies configs would take a part of the URL for its value.
func (d *configAnswer) brokerEntry(name string, places []config.Setting) kmsg.DescribeConfigsResponseResourceConfig {
	known, ok := config.DynamicKey(name)
	key := config.Key{Name: name}
	if ok {
		key = *known
		key.Name = name // with a listener's prefix, where it has one
	}
	effective := config.Setting{Name: name, Null: true, Source: config.FromDefault}
	if len(places) > 0 {
		effective = places[0]
		effective.Value = key.Normalize(effective.Value)
	}
	hidden := key
	hasSecretURL := slices.ContainsFunc(places, func(s config.Setting) bool { return urlsecret.HideInConfig(name, s.Value) != s.Value })
	if !ok || hasSecretURL {
		hidden.Type = config.Password
	}
	entry := d.entry(&hidden, effective, places)
	entry.ConfigType = kmsg.ConfigType(key.Type)
	entry.ReadOnly = config.DynamicMode(name) == config.ReadOnly
	return entry
}

func (d *configAnswer) entry(key *config.Key, effective config.Setting, places []config.Setting) kmsg.DescribeConfigsResponseResourceConfig {
	value := func(s config.Setting) *string {
		if s.Null || key.Sensitive() {
			return nil
		}
		return &s.Value
	}
	e := kmsg.NewDescribeConfigsResponseResourceConfig()
	e.Name = key.Name
	e.Value = value(effective)
	e.Source = kmsg.ConfigSource(effective.Source)
	e.IsSensitive = key.Sensitive()
	e.ConfigType = kmsg.ConfigType(key.Type)
	if d.req.IncludeSynonyms {
		for _, p := range places {
			s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			s.Name, s.Value, s.Source = p.Name, value(p), kmsg.ConfigSource(p.Source)
			e.ConfigSynonyms = append(e.ConfigSynonyms, s)
		}
	}
	if d.req.IncludeDocumentation {
		e.Documentation = new(key.Documentation())
	}
	return e
}
