package migrate

import (
	"fmt"
	"strings"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// Report says whether a cluster or a node can be migrated, and how.
type Report struct {
	// Blockers must be resolved first.
	Blockers []string `json:"blockers"`
	// Warnings are differences and outages that the operator should know of.
	Warnings []string `json:"warnings"`
	// Unchecked is what the check could not see.
	Unchecked []string `json:"unchecked"`
	Steps     []string `json:"steps"`
}

func newReport() *Report {
	return &Report{Blockers: []string{}, Warnings: []string{}, Unchecked: []string{}, Steps: []string{}}
}

func addf(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
}

// CheckFiles checks the configuration and the directories of one node, which may be running.
func CheckFiles(cfg *config.Config) (*Report, error) {
	r := newReport()
	info, err := offline.Describe(cfg, offline.Invocation{Migrating: true})
	if err != nil {
		return nil, err
	}
	r.Blockers, r.Warnings = append(r.Blockers, info.Problems...), append(r.Warnings, info.Warnings...)
	for _, use := range info.Unsupported {
		if use.LosesData {
			addf(&r.Blockers, "%s. %s", use, leaveTieredStorage)
		} else {
			addf(&r.Warnings, "%s", use)
		}
	}
	for _, f := range info.Features {
		r.checkFeature(f.Name, f.Level)
	}
	r.checkZooKeeper(cfg.Static)
	if err := CheckIdle(cfg); err != nil {
		addf(&r.Warnings, "%v", err)
	}
	addf(&r.Unchecked, "the other nodes' files: run this command on each of them")
	addf(&r.Unchecked, "the health of the running cluster: run klamm storage migrate check -b HOST:PORT")
	if cfg.Node.IsController {
		r.addControllerSteps("every controller", cfg.Node.IsBroker)
	} else {
		r.addBrokerStep(cfg.Node.ID)
	}
	return r, nil
}

// InvalidConfig returns the report of a node whose configuration klamm refuses.
func InvalidConfig(err error) *Report {
	r := newReport()
	r.Blockers = strings.Split(err.Error(), "\n")
	addf(&r.Unchecked, "the node's directories: repeat the check with a valid configuration")
	return r
}

const leaveTieredStorage = "Wait until all wanted records are local, then set remote.storage.enable=false and remote.log.delete.on.disable=true"

func (r *Report) checkFeature(name string, level int16) {
	own, _ := ownfeature.Find(name)
	switch f, known := feature.Find(name); {
	case level == 0, level > 0 && level <= own.Max:
	case !known:
		addf(&r.Blockers, "klamm does not know the feature %s, which has level %d; disable it, or use a newer klamm", name, level)
	case level < f.Min || level > f.Max:
		addf(&r.Blockers, "the feature %s has level %d, and klamm supports %d to %d; change the level, or use a newer klamm", name, level, f.Min, f.Max)
	}
}

func (r *Report) checkZooKeeper(static map[string]string) {
	if strings.EqualFold(strings.TrimSpace(static["zookeeper.metadata.migration.enable"]), "true") {
		addf(&r.Blockers, "the migration from ZooKeeper is not finalized; complete it with Kafka 3.9, and remove zookeeper.metadata.migration.enable")
	}
}

func (r *Report) addBrokerStep(id protocol.NodeID) {
	addf(&r.Steps, "On broker %d: klamm cluster can-stop %[1]d --wait 10m, stop Kafka, klamm storage migrate node FILE, klamm server FILE.", id)
}

func (r *Report) addControllerSteps(which string, combined bool) {
	if combined {
		addf(&r.Warnings, "combined nodes stop together, so partitions with replicas only on them are unavailable until klamm has started; migrate other brokers first")
	}
	addf(&r.Steps, "Stop Kafka on %s. Changes to the metadata now wait.", which)
	addf(&r.Steps, "On each of them: klamm storage migrate node FILE, which waits for the others, and then klamm server FILE.")
	addf(&r.Steps, "Check the result with klamm cluster health.")
}
