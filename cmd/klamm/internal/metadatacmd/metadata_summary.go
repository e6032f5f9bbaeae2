package metadatacmd

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// summaryRows is the number of brokers and of topics with which the cluster's summary fits into 24 lines.
const summaryRows = 5

// printSummary prints what show prints without --fields: tables for the cluster, its nodes, topics and
// partitions, and the tree of anything else.
func printSummary(w io.Writer, img *metadata.Image, name string, options inspect.Options) error {
	options.Units = true
	path, found := inspect.Resolve(img, name)
	if !found {
		return inspect.Show(w, img, name, options) // it prints the digest, or returns the error
	}
	var topic *metadata.Topic
	if len(path) > 1 && path[0] == "topics" {
		topic, _ = img.Topic(path[1])
	}
	out := bufio.NewWriter(w)
	table := cli.NewTable(out)
	switch {
	case len(path) == 0:
		addCluster(table, img)
	case path[0] == "brokers" && len(path) <= 2:
		addBrokers(table, selectByID(img.Brokers(), path[1:], func(b *metadata.Broker) int { return int(b.ID) }))
		if len(path) == 2 {
			addBrokerConfigs(table, img, path[1], options)
		}
	case path[0] == "controllers" && len(path) <= 2:
		addControllers(table, selectByID(img.Controllers(), path[1:], func(c *metadata.Controller) int { return int(c.ID) }))
	case path[0] == "topics" && len(path) == 1:
		addTopics(table, countTopics(img))
	case topic != nil && len(path) == 2:
		addTopic(table, img, topic, options)
	case topic != nil && path[2] == "partitions" && len(path) <= 4:
		addPartitions(table, selectByID(topic.Partitions(), path[3:], func(p *metadata.Partition) int { return int(p.ID) }))
	default:
		return inspect.Show(w, img, name, options)
	}
	return cmp.Or(table.Flush(), out.Flush())
}

// selectByID returns the item whose ID is the rest of a path, or all items if the path has ended.
func selectByID[T any](items iter.Seq[T], rest []string, id func(T) int) (selected []T) {
	for item := range items {
		if len(rest) == 0 || rest[0] == strconv.Itoa(id(item)) {
			selected = append(selected, item)
		}
	}
	return selected
}

func addCluster(table cli.Table, img *metadata.Image) {
	var fenced, unfenced []*metadata.Broker
	for b := range img.Brokers() {
		if b.Fenced {
			fenced = append(fenced, b)
		} else {
			unfenced = append(unfenced, b)
		}
	}
	brokers, topics := slices.Concat(fenced, unfenced), countTopics(img)
	var total topicCounts
	for _, t := range topics {
		total.partitions += t.partitions
		total.offline += t.offline
		total.underReplicated += t.underReplicated
	}
	quotas := 0
	for _, values := range img.Quotas() {
		quotas += len(values)
	}
	fmt.Fprintf(table, "the cluster at offset %d (%s), epoch %d, metadata.version %s\n",
		img.Offset(), changes.Time(img.TimestampMs()), img.Epoch(), img.Level())
	fmt.Fprintf(table, "%d controller(s), %d broker(s): %d fenced\n", count(img.Controllers()), len(brokers), len(fenced))
	fmt.Fprintf(table, "%d topic(s), %d partition(s): %d offline, %d under-replicated\n",
		len(topics), total.partitions, total.offline, total.underReplicated)
	fmt.Fprintf(table, "%d resource(s) with configs, %d ACL(s), %d SCRAM credential(s), %d quota(s), %d token(s)\n",
		count(img.ConfigResources()), count(img.ACLs()), count(img.ScramCredentials()), quotas, count(img.DelegationTokens()))

	// The tables are cut short, so what needs attention comes first.
	slices.SortStableFunc(topics, func(a, b topicCounts) int {
		return cmp.Or(cmp.Compare(b.offline, a.offline), cmp.Compare(b.underReplicated, a.underReplicated))
	})
	addFirstRows(table, "brokers", brokers, addBrokers)
	addFirstRows(table, "topics", topics, addTopics)
	fmt.Fprintln(table, "\nFor more, name a topic or a section such as configs, acls or features, or add --fields.")
}

// addFirstRows adds the start of a section's table, and says how to see the rest.
func addFirstRows[T any](table cli.Table, section string, rows []T, add func(cli.Table, []T)) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintln(table)
	add(table, rows[:min(len(rows), summaryRows)])
	if len(rows) > summaryRows {
		fmt.Fprintf(table, "(and %d more; add the argument %s to list all)\n", len(rows)-summaryRows, section)
	}
}

func count[T any](items iter.Seq[T]) (n int) {
	for range items {
		n++
	}
	return n
}

func addBrokers(table cli.Table, brokers []*metadata.Broker) {
	table.Row("BROKER", "STATE", "RACK", "ENDPOINTS")
	for _, b := range brokers {
		state, rack := "running", ""
		if b.Fenced {
			state = "fenced"
		} else if b.InControlledShutdown {
			state = "shutting-down"
		}
		if b.Rack != nil {
			rack = *b.Rack
		}
		table.Row(b.ID, state, rack, formatEndpoints(b.Endpoints))
	}
}

func addBrokerConfigs(table cli.Table, img *metadata.Image, id string, options inspect.Options) {
	var configs strings.Builder
	if inspect.Show(&configs, img, "configs/brokers/"+id, options) == nil { // it fails only if there are none
		fmt.Fprint(table, "\n", configs.String())
	}
}

func addControllers(table cli.Table, controllers []*metadata.Controller) {
	table.Row("CONTROLLER", "ENDPOINTS")
	for _, c := range controllers {
		table.Row(c.ID, formatEndpoints(c.Endpoints))
	}
}

func formatEndpoints(endpoints []record.Endpoint) string {
	var texts []string
	for _, e := range endpoints {
		texts = append(texts, e.Name+"://"+e.Address())
	}
	return strings.Join(texts, ",")
}

// topicCounts is a row in the table of topics. An offline partition does not count as under-replicated.
type topicCounts struct {
	name                                          string
	partitions, offline, underReplicated, configs int
}

func countTopics(img *metadata.Image) (topics []topicCounts) {
	for t := range img.Topics() {
		counts := topicCounts{name: t.Name, partitions: t.NumPartitions()}
		for p := range t.Partitions() {
			if p.Leader == protocol.NoNode {
				counts.offline++
			} else if isUnderReplicated(p) {
				counts.underReplicated++
			}
		}
		for range img.Configs(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}) {
			counts.configs++
		}
		topics = append(topics, counts)
	}
	return topics
}

// isUnderReplicated does not count the replicas that a reassignment is adding, as in Kafka (KIP-352).
func isUnderReplicated(p *metadata.Partition) bool {
	return len(p.ISR) < len(p.Replicas)-len(p.AddingReplicas)
}

func addTopics(table cli.Table, topics []topicCounts) {
	table.Row("TOPIC", "PARTITIONS", "OFFLINE", "UNDER-REPLICATED", "CONFIGS")
	for _, t := range topics {
		table.Row(t.name, t.partitions, t.offline, t.underReplicated, t.configs)
	}
}

func addTopic(table cli.Table, img *metadata.Image, t *metadata.Topic, options inspect.Options) {
	fmt.Fprintf(table, "topic %s at offset %d (%s), ID %s\n\n", termsafe.Line(t.Name), img.Offset(), changes.Time(img.TimestampMs()), t.ID)
	var configs strings.Builder
	_ = inspect.Show(&configs, img, "configs/topics/"+t.Name, options) // it fails only if there are none
	fmt.Fprintln(table, cmp.Or(configs.String(), "no configs are set on the topic\n"))
	addPartitions(table, slices.Collect(t.Partitions()))
}

func addPartitions(table cli.Table, partitions []*metadata.Partition) {
	table.Row("PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "NOTES")
	for _, p := range partitions {
		table.Row(p.ID, cli.OrDash(int64(p.Leader)), p.LeaderEpoch, cli.FormatIDs(p.Replicas), cli.FormatIDs(p.ISR), partitionNotes(p))
	}
}

// partitionNotes describes the fields that are empty in a healthy partition.
func partitionNotes(p *metadata.Partition) string {
	var notes []string
	if p.Leader == protocol.NoNode {
		notes = append(notes, "offline")
	} else if isUnderReplicated(p) {
		notes = append(notes, "under-replicated")
	}
	if p.LeaderRecovery != 0 {
		notes = append(notes, "recovering")
	}
	addIDs := func(label string, ids []protocol.NodeID) {
		if len(ids) > 0 {
			notes = append(notes, label+" "+cli.FormatIDs(ids))
		}
	}
	addIDs("adding", p.AddingReplicas)
	addIDs("removing", p.RemovingReplicas)
	addIDs("ELR", p.ELR)
	addIDs("last known ELR", p.LastKnownELR)
	return strings.Join(notes, "; ")
}
