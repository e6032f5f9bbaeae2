package replica

import (
	"slices"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// reconfigure applies changed configurations to the partitions that existed before this delta. It
// returns those whose topics are now refused.
func (m *Manager) reconfigure(delta *metadata.Delta, img *metadata.Image) (refused []*Partition) {
	if !m.started.Load() {
		return nil
	}
	changed, configs := m.changedConfigs(delta, img)
	entering := map[*Partition]flushStart{}
	var leaving []*Partition
	for _, p := range changed {
		switch was, is := p.Config().isFlushed(), configs[p.tp.Topic].isFlushed(); {
		case is && !was:
			entering[p] = sinceChange
		case was && !is:
			leaving = append(leaving, p)
		}
	}
	m.recovery.leaveFlushMode(leaving)
	var moved []Following
	for _, p := range changed {
		config := configs[p.tp.Topic]
		p.setConfig(config)
		m.cfg.Store.Configure(p.tp, config)
		if leader, ok := p.hasReleasedRemote(); ok {
			moved = append(moved, Following{p, leader})
		}
		if config.Refusal != nil {
			refused = append(refused, p)
		}
	}
	m.recovery.enterFlushMode(entering)
	if len(entering) > 0 {
		m.maintenance.notify() // their earlier records must be synced
	}
	// The end of tiering has raised their log start offsets. They can be elected with those until their
	// fetchers have compared them with the leaders', and an idle partition would not cause that.
	if len(moved) > 0 {
		slices.SortFunc(moved, func(a, b Following) int { return a.Partition.tp.Compare(b.Partition.tp) })
		m.cfg.Puller.Update(moved, nil)
	}
	return refused
}

// changedConfigs returns the partitions whose configuration a delta may change, and the new one of each topic.
func (m *Manager) changedConfigs(delta *metadata.Delta, img *metadata.Image) (changed []*Partition, configs map[string]*TopicConfig) {
	all, internal := false, false
	configs = make(map[string]*TopicConfig)
	for res := range delta.ChangedConfigs() {
		switch res.Type {
		case metadata.ResourceTopic, balancerstate.ResourceType:
			configs[res.Name] = nil
			// The internal topics are in flush mode while any other topic is.
			before, _ := delta.Base().Config(res, "flush.messages")
			after, _ := img.Config(res, "flush.messages")
			internal = internal || before != after
		case metadata.ResourceBroker:
			all = true // the defaults of topic configs may have changed
		}
	}
	if len(configs) == 0 && !all {
		return nil, nil
	}
	for p := range m.Partitions() {
		config, listed := configs[p.tp.Topic]
		if !listed && !all && !(internal && protocol.IsInternalTopic(p.tp.Topic)) {
			continue
		}
		if config == nil {
			configs[p.tp.Topic] = m.topicConfig(img, p.tp.Topic)
		}
		changed = append(changed, p)
	}
	return changed, configs
}
