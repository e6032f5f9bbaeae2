package decide

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// clearELR returns the ClearELR records that must follow config records. Eligibility depends on
// min.insync.replicas, so writing that key clears the ELRs of its topic, or of all topics for a
// broker config. Kafka also does so when it creates a topic.
func clearELR(img *metadata.Image, configs []record.Record) []record.Record {
	if !elrEnabled(img) {
		return nil
	}
	var cleared []record.Record
	for _, rec := range configs {
		c, ok := rec.(*record.Config)
		if !ok || c.Name != minISRKey {
			continue
		}
		switch c.ResourceType {
		case metadata.ResourceTopic:
			cleared = append(cleared, &record.ClearELR{TopicName: c.ResourceName})
		case metadata.ResourceBroker:
			cleared = append(cleared, &record.ClearELR{})
		}
	}
	return cleared
}

// elrConfigs returns the records that must precede the feature level that enables ELR. From then
// on, min.insync.replicas has one recorded cluster-wide value, and no broker has its own (KIP-966).
func elrConfigs(img *metadata.Image, env Env) []record.Record {
	var records []record.Record
	if value, ok := img.Config(allBrokers, minISRKey); !ok || allBrokers.CheckConfig(minISRKey, value) != nil {
		records = append(records, clusterMinISR(env))
	}
	for res := range img.ConfigResources() {
		if _, ok := img.Config(res, minISRKey); ok && res.Type == metadata.ResourceBroker && res.Name != "" {
			records = append(records, &record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: minISRKey})
		}
	}
	return records
}

// clusterMinISR returns the record that makes the value from server.properties the cluster-wide
// min.insync.replicas.
func clusterMinISR(env Env) record.Record {
	key, _ := config.TopicKey(minISRKey)
	value := key.Resolve(config.Layers{Static: env.Static}).Value
	return &record.Config{ResourceType: metadata.ResourceBroker, Name: minISRKey, Value: &value}
}
