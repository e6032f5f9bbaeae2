package decide

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// IncrementalAlterConfigs decides changes of individual configs. Each resource is decided
// independently, and an error in one of its keys leaves all of them unchanged. The records of the
// request are atomic.
func IncrementalAlterConfigs(
	img *metadata.Image, req *kmsg.IncrementalAlterConfigsRequest, env Env,
) ([]record.Record, *kmsg.IncrementalAlterConfigsResponse) {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	tiers := newTiering(img, env)
	policies := newConfigPolicy(tiers)
	records := eachResource(len(req.Resources), func(i int) metadata.Resource {
		return metadata.Resource{Type: int8(req.Resources[i].ResourceType), Name: req.Resources[i].ResourceName}
	}, func(i int, res metadata.Resource) ([]record.Record, error) {
		if wire.Mirror.In(&req.Resources[i].UnknownTags) {
			return changeMirror(img, req, &req.Resources[i], policies, env)
		}
		if wire.Origin.In(&req.Resources[i].UnknownTags) {
			return advanceRestore(img, &req.Resources[i])
		}
		altered, err := incrementalRecords(img, res, req.Resources[i].Configs)
		if err != nil {
			return nil, err
		}
		return altered, validateConfigs(img, res, altered, nil, policies, env)
	}, func(i int, err error) {
		result := kmsg.NewIncrementalAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		result.ErrorCode, result.ErrorMessage = int16(protocol.CodeOf(err)), messageOf(err)
		if wire.Mirror.In(&req.Resources[i].UnknownTags) {
			wire.Mirror.Set(&result.UnknownTags, nil)
		}
		resp.Resources = append(resp.Resources, result)
	})
	if req.ValidateOnly {
		return nil, resp
	}
	return activateCluster(img, tiers.activate(append(records, clearELR(img, records)...))), resp
}

// AlterConfigs decides the replacement of resources' configs. Keys that the request omits are
// deleted.
func AlterConfigs(img *metadata.Image, req *kmsg.AlterConfigsRequest, env Env) ([]record.Record, *kmsg.AlterConfigsResponse) {
	resp := kmsg.NewPtrAlterConfigsResponse()
	tiers := newTiering(img, env)
	policies := newConfigPolicy(tiers)
	records := eachResource(len(req.Resources), func(i int) metadata.Resource {
		return metadata.Resource{Type: int8(req.Resources[i].ResourceType), Name: req.Resources[i].ResourceName}
	}, func(i int, res metadata.Resource) ([]record.Record, error) {
		altered, deleted := fullRecords(img, res, req.Resources[i].Configs)
		return slices.Concat(altered, deleted), validateConfigs(img, res, altered, deleted, policies, env)
	}, func(i int, err error) {
		result := kmsg.NewAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		result.ErrorCode, result.ErrorMessage = int16(protocol.CodeOf(err)), messageOf(err)
		resp.Resources = append(resp.Resources, result)
	})
	if req.ValidateOnly {
		return nil, resp
	}
	return activateCluster(img, tiers.activate(append(records, clearELR(img, records)...))), resp
}

// eachResource calls decide for each resource in a request, and respond once per distinct resource.
// A resource that is named twice is refused. The records of a refused resource are dropped.
func eachResource(
	n int, at func(i int) metadata.Resource,
	decide func(i int, res metadata.Resource) ([]record.Record, error), result func(i int, err error),
) (records []record.Record) {
	named := make(map[metadata.Resource]int, n)
	for i := range n {
		named[at(i)]++
	}
	for i := range n {
		res := at(i)
		times := named[res]
		if times == 0 {
			continue // already refused as a duplicate
		}
		named[res] = 0
		err := checkResource(res, times)
		if err == nil {
			var altered []record.Record
			if altered, err = decide(i, res); err == nil {
				records = append(records, altered...)
			}
		}
		result(i, err)
	}
	return records
}

// checkResource refuses a duplicate resource, and one whose configs are not stored in the metadata.
func checkResource(res metadata.Resource, times int) error {
	switch res.Type {
	case metadata.ResourceTopic, metadata.ResourceBroker, metadata.ResourceClientMetrics, metadata.ResourceGroup:
	case metadata.ResourceBrokerLogger: // stored in the broker, not in the log
		return protocol.Errorf(protocol.ErrInvalidRequest, "Unknown resource type BROKER_LOGGER")
	default:
		return protocol.Errorf(protocol.ErrUnsupportedVersion, "Unknown resource type %d.", res.Type)
	}
	if times > 1 {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Duplicate resource.")
	}
	return nil
}

// incrementalRecords returns the records for a resource's operations. Of two operations on one key,
// the later one counts. An unchanged value is written only for brokers, which then reload the files
// that it names.
func incrementalRecords(
	img *metadata.Image, res metadata.Resource, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig,
) ([]record.Record, error) {
	var records []record.Record
	last := make(map[string]int, len(ops))
	for i, op := range ops {
		last[op.Name] = i
	}
	for i, op := range ops {
		if last[op.Name] != i {
			continue
		}
		current, isSet := img.Config(res, op.Name)
		var next *string
		switch op.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			next = op.Value
		case kmsg.IncrementalAlterConfigOpDelete:
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			list, err := alterList(res, op, current, isSet)
			if err != nil {
				return nil, err
			}
			next = &list
		default:
			return nil, protocol.ErrUnknownServerError // as in Kafka, which does not expect this case
		}
		records = appendConfig(records, res, op.Name, current, isSet, next)
	}
	return records, nil
}

func appendConfig(records []record.Record, res metadata.Resource, name, current string, isSet bool, next *string) []record.Record {
	staysUnset := next == nil && !isSet
	keepsValue := next != nil && isSet && *next == current
	if (staysUnset || keepsValue) && res.Type != metadata.ResourceBroker {
		return records
	}
	return append(records, &record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: name, Value: next})
}

// alterList appends to or subtracts from a list. An unset list starts as the key's default.
func alterList(res metadata.Resource, op kmsg.IncrementalAlterConfigsRequestResourceConfig, current string, isSet bool) (string, error) {
	var key *config.Key
	var ok bool
	switch res.Type {
	case metadata.ResourceTopic:
		key, ok = config.TopicKey(op.Name)
	case metadata.ResourceBroker:
		key, ok = config.BrokerKey(op.Name)
	}
	if !ok || key.Type != config.List { // the lists of groups and subscriptions can only be set as a whole
		verb := "APPEND"
		if op.Op == kmsg.IncrementalAlterConfigOpSubtract {
			verb = "SUBTRACT"
		}
		return "", protocol.Errorf(protocol.ErrInvalidConfig, "Can't %s to key %s because its type is not LIST.", verb, op.Name)
	}
	if !isSet {
		current = key.Default
	}
	items := splitItems(current)
	var given string
	if op.Value != nil {
		given = *op.Value
	}
	if op.Op == kmsg.IncrementalAlterConfigOpAppend {
		return strings.Join(appendItems(items, strings.Split(given, ",")), ","), nil
	}
	return strings.Join(subtractItems(items, strings.Split(given, ",")), ","), nil
}

// appendItems appends the given items that the list lacks.
func appendItems(items, given []string) []string {
	present := make(map[string]bool, len(items))
	for _, item := range items {
		present[item] = true
	}
	for _, item := range given {
		if !present[item] {
			items, present[item] = append(items, item), true
		}
	}
	return items
}

// subtractItems removes the first occurrence of each given item.
func subtractItems(items, given []string) (kept []string) {
	remove := make(map[string]int, len(given))
	for _, item := range given {
		remove[item]++
	}
	for _, item := range items {
		if remove[item]--; remove[item] < 0 {
			kept = append(kept, item)
		}
	}
	return kept
}

func splitItems(list string) []string {
	var items []string
	for _, item := range strings.Split(list, ",") {
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// fullRecords returns the records that set the given configs, and those that delete the omitted
// ones.
func fullRecords(
	img *metadata.Image, res metadata.Resource, configs []kmsg.AlterConfigsRequestResourceConfig,
) (altered, deleted []record.Record) {
	last := make(map[string]int, len(configs))
	for i, c := range configs {
		last[c.Name] = i
	}
	for i, c := range configs {
		if last[c.Name] != i {
			continue
		}
		current, isSet := img.Config(res, c.Name)
		altered = appendConfig(altered, res, c.Name, current, isSet, c.Value)
	}
	for key := range img.Configs(res) {
		if _, given := last[key]; !given && !ownfeature.IsState(res, key) {
			deleted = append(deleted, &record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: key})
		}
	}
	return altered, deleted
}

// validateConfigs checks a resource's configs as they would be after the records. It checks names
// and values first, then that the resource exists, and then the topic policies.
func validateConfigs(img *metadata.Image, res metadata.Resource, altered, deleted []record.Record, policies *configPolicy, env Env) error {
	all := make(map[string]string)
	for key, value := range img.Configs(res) {
		// An ignored value must not block the change of another one. A broker's stay, because brokers
		// of earlier releases apply them, and only its changed values are checked.
		if !ownfeature.IsState(res, key) && (res.Type == metadata.ResourceBroker || res.CheckConfig(key, value) == nil) {
			all[key] = value
		}
	}
	records := slices.Concat(altered, deleted)
	if err := checkCopiedConfigs(img, res, records); err != nil {
		return err
	}
	for _, rec := range records {
		c := rec.(*record.Config)
		if err := checkMinISR(img, res, c); err != nil {
			return err
		}
		if err := checkValue(img, c); err != nil {
			return err
		}
		if err := checkCordonConfig(img, res, c, env); err != nil {
			return err
		}
		if err := checkClusterKey(img, c, env); err != nil {
			return err
		}
		if c.Value == nil {
			delete(all, c.Name)
		} else {
			all[c.Name] = *c.Value
		}
	}
	switch res.Type {
	case metadata.ResourceTopic:
		if err := validateTopicConfigs(img, res.Name, all, policies.tiers); err != nil {
			return err
		}
		return policies.accept(res, all)
	case metadata.ResourceBroker:
		if err := cmp.Or(validateBrokerName(img, res.Name), validateBrokerValues(res, altered)); err != nil {
			return err
		}
		// A broker has checked a request that it forwards, with its whole file.
		if env.Direct {
			if err := checkConflicts(img, res, all, env); err != nil {
				return err
			}
		}
		return policies.accept(res, all)
	case metadata.ResourceClientMetrics:
		if res.Name == "" {
			return protocol.Errorf(protocol.ErrInvalidRequest, "Subscription name can't be empty")
		}
		return config.ValidateClientMetrics(all)
	default:
		if res.Name == "" {
			return protocol.Errorf(protocol.ErrInvalidRequest, "Default group resources are not allowed.")
		}
		return config.ValidateGroup(all, policies.tiers.defaults)
	}
}

// checkValue refuses a value that the metadata cannot hold or act on.
func checkValue(img *metadata.Image, c *record.Config) error {
	switch {
	case c.Name == metadata.OriginConfig:
		return protocol.Errorf(protocol.ErrInvalidConfig, "Only a restore changes %s.", c.Name)
	case c.ResourceType == metadata.ResourceTopic && mirrorstate.IsTopicKey(c.Name):
		return protocol.Errorf(protocol.ErrInvalidConfig, "Only a mirror changes %s.", quotable(c.Name))
	case c.Value == nil || *c.Value == "":
	case len(*c.Value) > record.MaxStringBytes:
		return errValueTooLong
	}
	return nil
}

// checkMinISR enforces what ELR needs of the brokers' min.insync.replicas: there is one
// cluster-wide value, and it cannot be removed (KIP-966).
func checkMinISR(img *metadata.Image, res metadata.Resource, c *record.Config) error {
	if c.Name != minISRKey || res.Type != metadata.ResourceBroker || !elrEnabled(img) {
		return nil
	}
	switch {
	case res.Name != "":
		return protocol.Errorf(protocol.ErrInvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
	case c.Value == nil:
		return protocol.Errorf(protocol.ErrInvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
	}
	return nil
}

func validateTopicConfigs(img *metadata.Image, name string, all map[string]string, tiers *tiering) error {
	if name == "" {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Default topic resources are not allowed.")
	}
	if err := protocol.ValidateTopicName(name); err != nil {
		return err
	}
	if err := tiers.validateTopic(name, all); err != nil {
		return err
	}
	if _, ok := img.Topic(name); !ok {
		return protocol.Errorf(protocol.ErrUnknownTopicOrPartition, "The topic '%s' does not exist.", name)
	}
	return nil
}

// validateBrokerValues refuses what no broker could apply, because a request may come straight from a
// client. Kafka stores such a value.
func validateBrokerValues(res metadata.Resource, altered []record.Record) error {
	for _, rec := range altered {
		c := rec.(*record.Config)
		if c.Value == nil {
			continue
		}
		if err := res.CheckConfig(c.Name, *c.Value); err != nil {
			return err
		}
	}
	return nil
}

func validateBrokerName(img *metadata.Image, name string) error {
	if name == "" {
		return nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Unable to parse broker name as a base 10 number.")
	}
	if id < 0 {
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid negative broker ID.")
	}
	_, isBroker := img.Broker(protocol.NodeID(id))
	_, isController := img.Controller(protocol.NodeID(id))
	if !isBroker && !isController {
		return protocol.Errorf(protocol.ErrBrokerIDNotRegistered, "No node with id %d found.", id)
	}
	return nil
}
