package api

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// As in Kafka, the broker checks config changes first. Logger levels are local to this broker, and
// the validity of a broker's configs depends on its properties file, which the controller does not
// know. The broker forwards the rest, and assembles the response in the request's order.

// incrementalAlterConfigs changes single configs.
func (a *Admin) incrementalAlterConfigs(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.IncrementalAlterConfigsRequest)
	checks := newChecks(len(body.Resources), func(i int) metadata.Resource {
		return metadata.Resource{Type: int8(body.Resources[i].ResourceType), Name: body.Resources[i].ResourceName}
	})
	for i := range body.Resources {
		ops := body.Resources[i].Configs
		checks.check(i, func() error {
			return checkValues(len(ops), func(i int) (string, bool) {
				return ops[i].Name, ops[i].Value == nil && ops[i].Op != kmsg.IncrementalAlterConfigOpDelete
			})
		}, func(res metadata.Resource) (done bool, err error) {
			switch res.Type {
			case metadata.ResourceBrokerLogger:
				return true, a.Loggers.Alter(res.Name, ops, body.ValidateOnly)
			case metadata.ResourceBroker:
				props, err := a.alteredProps(res, ops)
				if err != nil {
					return true, err
				}
				checks.cordon = checks.cordon || a.changesCordon(res, props)
				return false, a.validateBroker(res.Name, props)
			}
			return false, nil
		})
	}
	forwarded := kmsg.NewPtrIncrementalAlterConfigsRequest()
	forwarded.Version, forwarded.ValidateOnly = body.Version, body.ValidateOnly
	for _, i := range checks.open() {
		forwarded.Resources = append(forwarded.Resources, body.Resources[i])
	}
	reassemble := func(resp kmsg.Response) kmsg.Response {
		understood := false // the change of a mirror, which is the only resource
		if r, ok := resp.(*kmsg.IncrementalAlterConfigsResponse); ok {
			for _, result := range r.Resources {
				understood = understood || wire.Mirror.In(&result.UnknownTags)
				checks.setResult(int8(result.ResourceType), result.ResourceName, result.ErrorCode, result.ErrorMessage)
			}
		}
		whole := kmsg.NewPtrIncrementalAlterConfigsResponse()
		whole.Version = req.Version
		checks.each(func(res metadata.Resource, code int16, message *string) {
			result := kmsg.NewIncrementalAlterConfigsResponseResource()
			result.ResourceType, result.ResourceName = kmsg.ConfigResourceType(res.Type), res.Name
			result.ErrorCode, result.ErrorMessage = code, message
			if understood {
				wire.Mirror.Set(&result.UnknownTags, nil)
			}
			whole.Resources = append(whole.Resources, result)
		})
		return whole
	}
	return a.forwardRest(req, forwarded, checks, reassemble)
}

// alterConfigs replaces the configs of resources.
func (a *Admin) alterConfigs(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AlterConfigsRequest)
	checks := newChecks(len(body.Resources), func(i int) metadata.Resource {
		return metadata.Resource{Type: int8(body.Resources[i].ResourceType), Name: body.Resources[i].ResourceName}
	})
	for i := range body.Resources {
		configs := body.Resources[i].Configs
		checks.check(i, func() error {
			return checkValues(len(configs), func(i int) (string, bool) { return configs[i].Name, configs[i].Value == nil })
		}, func(res metadata.Resource) (done bool, err error) {
			switch res.Type {
			case metadata.ResourceBrokerLogger: // only IncrementalAlterConfigs supports loggers
				return true, unknownResourceType(res.Type)
			case metadata.ResourceBroker:
				props := make(map[string]string, len(configs))
				for _, c := range configs {
					props[c.Name] = *c.Value
				}
				checks.cordon = checks.cordon || a.changesCordon(res, props)
				return false, a.validateBroker(res.Name, props)
			}
			return false, nil
		})
	}
	forwarded := kmsg.NewPtrAlterConfigsRequest()
	forwarded.Version, forwarded.ValidateOnly = body.Version, body.ValidateOnly
	for _, i := range checks.open() {
		forwarded.Resources = append(forwarded.Resources, body.Resources[i])
	}
	reassemble := func(resp kmsg.Response) kmsg.Response {
		if r, ok := resp.(*kmsg.AlterConfigsResponse); ok {
			for _, result := range r.Resources {
				checks.setResult(int8(result.ResourceType), result.ResourceName, result.ErrorCode, result.ErrorMessage)
			}
		}
		whole := kmsg.NewPtrAlterConfigsResponse()
		whole.Version = req.Version
		checks.each(func(res metadata.Resource, code int16, message *string) {
			result := kmsg.NewAlterConfigsResponseResource()
			result.ResourceType, result.ResourceName = kmsg.ConfigResourceType(res.Type), res.Name
			result.ErrorCode, result.ErrorMessage = code, message
			whole.Resources = append(whole.Resources, result)
		})
		return whole
	}
	return a.forwardRest(req, forwarded, checks, reassemble)
}

// forwardRest forwards the remaining resources of a request, if there are any.
func (a *Admin) forwardRest(req *server.Request, rest kmsg.Request, checks *configChecks, reassemble func(resp kmsg.Response) kmsg.Response) server.Answer {
	if len(checks.open()) == 0 {
		return server.Answer{Response: reassemble(nil)}
	}
	part := *req
	part.Body = rest
	var await func(context.Context, kmsg.Response)
	if checks.cordon && a.AwaitCordon != nil {
		await = a.awaitCordon
	}
	answer := a.forward(&part, a.RequestTimeout, await)
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		done := answer.Wait(ctx)
		if done.Response != nil { // otherwise the connection is closed
			done.Response = reassemble(done.Response)
		}
		return done
	}}
}

// configChecks holds the results for a request's resources.
type configChecks struct {
	resources []metadata.Resource
	done      []bool // the resource has a result, with or without an error
	codes     []int16
	messages  []*string
	index     map[metadata.Resource]int // position in resources
	cordon    bool                      // the request changes cordoned.log.dirs
}

// newChecks refuses resources that are named more than once.
func newChecks(n int, resource func(i int) metadata.Resource) *configChecks {
	c := &configChecks{
		resources: make([]metadata.Resource, n), done: make([]bool, n), codes: make([]int16, n), messages: make([]*string, n),
	}
	c.index = make(map[metadata.Resource]int, n)
	count := make(map[metadata.Resource]int, n)
	for i := range n {
		c.resources[i] = resource(i)
		c.index[c.resources[i]] = i
		count[c.resources[i]]++
	}
	for i, res := range c.resources {
		if count[res] > 1 {
			c.refuse(i, protocol.Errorf(protocol.ErrInvalidRequest, "Each resource must appear at most once."))
		}
	}
	return c
}

func (c *configChecks) refuse(i int, err error) {
	c.done[i], c.codes[i], c.messages[i] = true, int16(protocol.CodeOf(err)), configMessage(err)
}

// configMessage returns the message of a protocol error, or of an error from package config.
func configMessage(err error) *string {
	if m := protocol.MessageOf(err); m != nil || protocol.CodeOf(err) != protocol.ErrInvalidConfig {
		return m
	}
	text := err.Error()
	return &text
}

// check runs the checks of one resource: first of its keys and values, then those for its type.
func (c *configChecks) check(i int, values func() error, kind func(metadata.Resource) (done bool, err error)) {
	if c.done[i] {
		return
	}
	err := values()
	done := err != nil
	if err == nil {
		if shared.IsResourceType(c.resources[i].Type) {
			done, err = kind(c.resources[i])
		} else {
			err = unknownResourceType(c.resources[i].Type)
		}
	}
	switch {
	case err != nil:
		c.refuse(i, err)
	case done:
		c.done[i] = true
	}
}

func unknownResourceType(kind int8) error {
	return protocol.Errorf(protocol.ErrInvalidRequest, "Unknown resource type %d", kind)
}

// open returns the resources that have no result yet.
func (c *configChecks) open() []int {
	var open []int
	for i, done := range c.done {
		if !done {
			open = append(open, i)
		}
	}
	return open
}

// setResult records the controller's result for a resource.
func (c *configChecks) setResult(kind int8, name string, code int16, message *string) {
	i, ok := c.index[metadata.Resource{Type: kind, Name: name}]
	if ok && !c.done[i] {
		c.done[i], c.codes[i], c.messages[i] = true, code, message
	}
}

// each yields all results in order. A resource that the controller has omitted gets
// UNKNOWN_SERVER_ERROR.
func (c *configChecks) each(yield func(res metadata.Resource, code int16, message *string)) {
	for i, res := range c.resources {
		if !c.done[i] {
			c.codes[i] = int16(protocol.ErrUnknownServerError)
		}
		yield(res, c.codes[i], c.messages[i])
	}
}

// checkValues rejects duplicate keys and missing values.
func checkValues(n int, at func(i int) (name string, missing bool)) error {
	seen := make(map[string]bool, n)
	var missing []string
	for i := range n {
		name, isMissing := at(i)
		if seen[name] {
			return protocol.Errorf(protocol.ErrInvalidRequest, "Error due to duplicate config keys")
		}
		seen[name] = true
		if isMissing {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Null value not supported for : %s", strings.Join(missing, ", "))
	}
	return nil
}

// validateBroker checks the complete new configs of this broker, or of the cluster-wide default.
func (a *Admin) validateBroker(name string, props map[string]string) error {
	if name != "" {
		if err := shared.CheckNodeID(a.NodeID, name, "Unexpected broker id, expected %d, but received %s"); err != nil {
			return err
		}
	}
	if err := config.ValidateDynamic(props, name != "", a.brokerLayers()); err != nil {
		return err
	}
	if name == "" {
		if err := checkControllersKnow(a.Image(), props); err != nil {
			return err
		}
		return validateSharedProviders(a.Image(), props)
	}
	if a.ValidateSecurity == nil {
		return nil
	}
	return a.ValidateSecurity(props)
}

// checkControllersKnow refuses a new value of a config that needs klamm.cluster.version while a
// controller lacks that feature, because such a controller would store the value and ignore it.
func checkControllersKnow(img *metadata.Image, next map[string]string) error {
	if ownfeature.Cluster.IsFinalized(img) {
		return nil
	}
	var lacking []string
	for c := range img.Controllers() {
		if !ownfeature.Cluster.IsIn(c.Features) {
			lacking = append(lacking, strconv.Itoa(int(c.ID)))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(next)) {
		value := next[key]
		stored, isSet := img.Config(metadata.Resource{Type: metadata.ResourceBroker}, key)
		if len(lacking) > 0 && ownfeature.NeedsCluster(key, value) && (!isSet || stored != value) {
			// The registration of a removed controller remains, and only the active one knows the voters.
			return protocol.Errorf(protocol.ErrInvalidConfig, "%s cannot be set. These controllers have not registered support for %s: %s. "+
				"Run them with this release. If they have left the quorum, first run klamm cluster feature upgrade %[2]s=1.", key, ownfeature.Cluster.Name, strings.Join(lacking, ", "))
		}
	}
	return nil
}

// validateSharedProviders checks new configs for all brokers against those of each registered node.
func validateSharedProviders(img *metadata.Image, next map[string]string) error {
	var nodes []protocol.NodeID
	for b := range img.Brokers() {
		nodes = append(nodes, b.ID)
	}
	for c := range img.Controllers() {
		if _, combined := img.Broker(c.ID); !combined {
			nodes = append(nodes, c.ID)
		}
	}
	configs := func(name string) map[string]string {
		return maps.Collect(img.Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: name}))
	}
	now := configs("")
	for _, id := range nodes {
		if err := config.ValidateProviderChange(id, configs(strconv.Itoa(int(id))), now, next); err != nil {
			return err
		}
	}
	return nil
}

// brokerLayers returns the sources of this broker's configs.
func (a *Admin) brokerLayers() config.Layers {
	return a.Image().Layers(a.NodeID, a.Static)
}

// alteredProps returns a broker's configs after the operations. validateBroker checks the broker's
// name.
func (a *Admin) alteredProps(res metadata.Resource, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) (map[string]string, error) {
	props := make(map[string]string)
	for key, value := range a.Image().Configs(res) {
		// A stored value that is invalid or read-only must not block other changes.
		if res.CheckConfig(key, value) == nil {
			props[key] = value
		}
	}
	for _, op := range ops {
		switch op.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			props[op.Name] = *op.Value
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(props, op.Name)
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			list, err := alteredList(props, op)
			if err != nil {
				return nil, err
			}
			props[op.Name] = list
		default:
			return nil, protocol.Errorf(protocol.ErrInvalidRequest, "Unknown operations type %d", op.Op)
		}
	}
	return props, nil
}

func alteredList(props map[string]string, op kmsg.IncrementalAlterConfigsRequestResourceConfig) (string, error) {
	key, ok := config.DynamicKey(op.Name)
	verb := "append"
	if op.Op == kmsg.IncrementalAlterConfigOpSubtract {
		verb = "subtract"
	}
	switch {
	case !ok:
		return "", protocol.Errorf(protocol.ErrInvalidConfig, "Unknown config name: %s", op.Name)
	case key.Type != config.List:
		return "", protocol.Errorf(protocol.ErrInvalidConfig, "Config value %s is not allowed for config key: %s", verb, op.Name)
	}
	current, ok := props[op.Name]
	if !ok {
		current = key.Default
	}
	var items []string
	if current != "" {
		items = strings.Split(current, ",")
	}
	for _, item := range strings.Split(*op.Value, ",") {
		at := slices.Index(items, item)
		switch {
		case verb == "append" && at < 0:
			items = append(items, item)
		case verb == "subtract" && at >= 0:
			items = slices.Delete(items, at, at+1)
		}
	}
	return strings.Join(items, ","), nil
}
