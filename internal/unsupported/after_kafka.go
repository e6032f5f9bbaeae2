package unsupported

import (
	"fmt"
	"strconv"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
)

// InMigration returns the stored limits on retention, because the metadata does not show whether
// Kafka has applied them. They are guards if there is a reason for doubt.
func InMigration(img *metadata.Image, cfg *config.Config) []Use {
	uses, _ := storedRetention(img, cfg)
	return uses
}

// AtFirstStart returns those guards of InMigration whose retention Kafka has certainly rejected. It is
// for a broker that starts without a migration, on directories that klamm has not served yet.
func AtFirstStart(img *metadata.Image, cfg *config.Config) []Use {
	uses, rejected := storedRetention(img, cfg)
	if !rejected {
		return nil
	}
	return uses
}

func storedRetention(img *metadata.Image, cfg *config.Config) (uses []Use, rejected bool) {
	if !cfg.Node.IsBroker {
		return nil, false
	}
	var names []string
	for _, broker := range []string{"", strconv.Itoa(int(cfg.Node.ID))} {
		for name := range img.Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: broker}) {
			names = append(names, name)
		}
	}
	layers := img.Layers(cfg.Node.ID, config.FromMap(cfg.Static))
	rejected, fault := config.KafkaRejection(layers, names)
	doubt := "; while Kafka runs, klamm storage migrate check -b HOST:PORT finds out whether Kafka applies it too"
	if fault != nil {
		doubt = fmt.Sprintf(", but Kafka may have rejected it together with another stored config (%v), and kept more records. "+
			"If you want that value, put it into this broker's file too. Otherwise start Kafka if it is stopped, "+
			"set the value that you want with klamm config set --bootstrap-controller HOST:PORT, and only then correct the other config", fault)
	}
	for _, limit := range config.StoredRetention(layers) {
		uses = append(uses, Use{
			Feature: "stored retention", Objects: []string{limit.Name}, Guard: fault != nil,
			Effect: fmt.Sprintf("klamm would apply %s=%s%s", limit.Name, limit.Value, doubt),
		})
	}
	return uses, rejected
}
