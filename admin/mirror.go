package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// MirrorSettings say what a mirror copies. The patterns are regular expressions for whole names. An
// empty one matches nothing, and nil keeps that of an existing mirror.
type MirrorSettings struct {
	Name           string
	Topics, Groups *string
	// TopicConfigs changes the values that override the source's in all topics. A nil value follows the source again.
	TopicConfigs *ConfigChanges
}

// overrides returns a mirror's overrides after the changes.
func (s MirrorSettings) overrides(before map[string]string) map[string]string {
	after := make(map[string]string)
	maps.Copy(after, before)
	for key, value := range *cmp.Or(s.TopicConfigs, &ConfigChanges{}) {
		delete(after, key)
		if value != nil {
			after[key] = *value
		}
	}
	return after
}

// MirrorPlan is what a new or altered mirror will copy.
type MirrorPlan struct {
	Name            string          `json:"name"`
	SourceClusterID string          `json:"sourceClusterId"`
	TopicPattern    string          `json:"topicPattern"`
	GroupPattern    string          `json:"groupPattern"`
	Topics          []TopicToMirror `json:"topics"`
	Groups          []string        `json:"groups"`
	// Conflicts match the pattern, but are left out because other topics here have their names.
	Conflicts []string `json:"conflicts"`
	// MissingPermissions are those of the source's client, which may differ from the brokers'.
	MissingPermissions []string `json:"missingPermissions"`
	// Users are the source's SCRAM users that this cluster lacks. Their passwords cannot be copied.
	Users []string `json:"users"`
	// Warnings include the differences that CompareMirror finds.
	Warnings []string `json:"warnings"`

	change    mirrorstate.Change
	overrides map[string]string
}

// TopicToMirror is a topic of the source.
type TopicToMirror struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	// Bytes is the size of one replica of each partition, or -1 if it is unknown. It lacks what the source keeps in remote storage.
	Bytes int64 `json:"bytes"`
	// New is set unless the mirror has the topic already.
	New bool `json:"new"`
	// Replicas are those that the copy has or will get.
	SourceReplicas int `json:"sourceReplicas"`
	Replicas       int `json:"replicas"`
}

// PlanMirror describes a new mirror of the source. It changes nothing.
func (c *Client) PlanMirror(ctx context.Context, source *Client, s MirrorSettings) (*MirrorPlan, error) {
	d := mirrorstate.Definition{Name: s.Name, Topics: text(s.Topics), Groups: text(s.Groups), AllNames: true, Overrides: s.overrides(nil)}
	m, err := c.Mirror(ctx, s.Name)
	switch {
	case errors.Is(err, errNoMirror):
		m = &Mirror{}
	case err != nil:
		return nil, err
	case m.TopicPattern != d.Topics || m.GroupPattern != d.Groups || !maps.Equal(m.TopicConfigs, d.Overrides):
		return nil, fmt.Errorf("mirror %s exists with other patterns or configs; change them with klamm mirror alter", s.Name)
	default:
		d = m.definition
	}
	if d.ClusterID, err = source.checkIsSourceOf(ctx, m); err != nil {
		return nil, err
	}
	own, err := c.idOfCluster(ctx)
	if err != nil {
		return nil, err
	}
	if own == d.ClusterID {
		return nil, fmt.Errorf("the source has the ID of this cluster, %s; check bootstrap.servers in --source-config", own)
	}
	return c.planMirror(ctx, source, m, d, mirrorstate.Change{Mirror: s.Name, Create: &d})
}

// PlanMirrorChange describes a mirror with other settings. It changes nothing.
func (c *Client) PlanMirrorChange(ctx context.Context, source *Client, s MirrorSettings) (*MirrorPlan, error) {
	m, err := c.mirrorOf(ctx, source, s.Name)
	if err != nil {
		return nil, err
	}
	d, change := m.definition, mirrorstate.Change{Mirror: s.Name, Topics: s.Topics, Groups: s.Groups}
	if s.Topics != nil {
		d.Topics, d.FormerTopics, d.AllNames, change.AllNames = *s.Topics, "", true, true
	}
	if s.Groups != nil {
		d.Groups = *s.Groups
	}
	if s.TopicConfigs != nil {
		d.Overrides = s.overrides(d.Overrides)
		change.Overrides = &d.Overrides
	}
	return c.planMirror(ctx, source, m, d, change)
}

// mirrorOf returns a mirror, unless its source is another cluster.
func (c *Client) mirrorOf(ctx context.Context, source *Client, name string) (*Mirror, error) {
	m, err := c.Mirror(ctx, name)
	if err == nil {
		_, err = source.checkIsSourceOf(ctx, m)
	}
	return m, err
}

// checkIsSourceOf returns the cluster's ID, which must be that of the mirror's source if the mirror exists.
func (c *Client) checkIsSourceOf(ctx context.Context, m *Mirror) (string, error) {
	id, err := c.idOfCluster(ctx)
	if err == nil && m.Name != "" && id != m.SourceClusterID {
		return "", fmt.Errorf("--source-config leads to the cluster %q, but the source of mirror %s is %q", id, m.Name, m.SourceClusterID)
	}
	return id, onSource(err)
}

// idOfCluster uses Metadata, because Kafka before 2.8 lacks DescribeCluster.
func (c *Client) idOfCluster(ctx context.Context) (string, error) {
	return call(ctx, c, func(ctx context.Context) (string, error) {
		resp, err := metadataRequestWithoutTopics().RequestWith(ctx, anyBroker{c})
		if err != nil {
			return "", err
		}
		return text(resp.ClusterID), nil
	})
}

// onSource tells an error of the source from one of this cluster. It returns nil for nil.
func onSource(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the source: %w", err)
}

func (c *Client) planMirror(ctx context.Context, source *Client, m *Mirror, d mirrorstate.Definition, change mirrorstate.Change) (*MirrorPlan, error) {
	if err := d.Validate(); err != nil {
		return nil, err
	}
	p := &MirrorPlan{
		Name: d.Name, SourceClusterID: d.ClusterID, TopicPattern: d.Topics, GroupPattern: d.Groups, change: change, overrides: d.Overrides,
		Topics: []TopicToMirror{}, Groups: []string{}, Conflicts: []string{}, MissingPermissions: []string{}, Users: []string{}, Warnings: []string{},
	}
	compared, err := c.compareWithSource(ctx, source, m, d, nil)
	if err != nil {
		return nil, err
	}
	p.addTopics(compared, source.logSizes(ctx, compared.there.Brokers))
	p.addGlobWarnings(compared)
	p.addViolations(ctx, c, compared.topics)
	for _, g := range compared.sourceGroups.Groups {
		p.Groups = append(p.Groups, g.Name)
	}
	if d.Groups != "" && len(p.Groups) == 0 {
		p.warnf("no group matches yet; the source hides those for which the principal lacks Describe")
	}
	// The plan has fields of its own for these kinds.
	p.Warnings = append(p.Warnings, compared.texts(differenceNameConflict, differenceNotCreated)...)
	p.addUsers(ctx, c, source)
	return p, nil
}

func (p *MirrorPlan) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (c *Client) usageOf(ctx context.Context, running []kmsg.MetadataResponseBroker) (*DiskUsage, error) {
	var brokers []Broker
	for _, b := range running {
		brokers = append(brokers, Broker{ID: b.NodeID})
	}
	return c.diskUsage(ctx, brokers, nil, c.broker)
}

// logSizes returns the size of each topic, or nothing if the brokers do not tell.
func (c *Client) logSizes(ctx context.Context, running []kmsg.MetadataResponseBroker) map[string]int64 {
	usage, err := c.usageOf(ctx, running)
	if err != nil {
		return nil
	}
	sizes := make(map[string]int64)
	for tp, size := range usage.PartitionBytes() {
		sizes[tp.Topic] += size
	}
	return sizes
}

func (p *MirrorPlan) addTopics(compared *comparison, sizes map[string]int64) {
	needed := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs}
	selects, denied := compared.definition.Selector(), make(map[kmsg.ACLOperation][]string)
	var kept []string
	for _, t := range compared.topics {
		switch {
		case t.there == nil || !selects(t.name):
			if t.mirrored != nil && !t.mirrored.in(mirrorstate.Promoted) {
				kept = append(kept, t.name)
			}
			continue
		case t.fate == nameIsTaken:
			p.Conflicts = append(p.Conflicts, t.name)
			continue
		}
		p.Topics = append(p.Topics, TopicToMirror{
			Name: t.name, Partitions: len(t.there.Partitions), Bytes: sizeOf(sizes, t.name), New: t.mirrored == nil,
			SourceReplicas: t.sourceReplication.Replicas, Replicas: t.replication.Replicas,
		})
		for _, operation := range needed {
			// Kafka before 2.3 does not report permissions.
			if allowed := t.there.AuthorizedOperations; allowed != math.MinInt32 && allowed&(1<<operation) == 0 {
				denied[operation] = append(denied[operation], t.name)
			}
		}
	}
	for _, operation := range needed {
		if len(denied[operation]) > 0 {
			p.MissingPermissions = append(p.MissingPermissions, fmt.Sprintf("%v on %s", operation, grammar.Some(denied[operation])))
		}
	}
	if len(p.Topics)+len(p.Conflicts) == 0 && p.TopicPattern != "" {
		p.warnf("no topic matches yet; the pattern must match a whole name, and the source hides the topics for which the principal lacks Describe")
	}
	if len(kept) > 0 {
		p.warnf("these topics do not match, but stay in the mirror until you promote or delete them: %s", grammar.Some(kept))
	}
}

func (p *MirrorPlan) addUsers(ctx context.Context, c, source *Client) {
	there, err := source.Credentials(ctx)
	if err != nil {
		p.warnf("the source's SCRAM users are unknown; listing them needs Describe on its cluster, and Kafka 2.7 or later")
		return
	}
	here, _ := c.Credentials(ctx) // without them, all of the source's users are listed
	exists := make(map[string]bool)
	for _, credential := range here {
		exists[credential.User] = true
	}
	for _, credential := range there {
		if !exists[credential.User] {
			p.Users, exists[credential.User] = append(p.Users, credential.User), true
		}
	}
}

// firstReportsTimeout is how long a new mirror's brokers get to try the source.
const firstReportsTimeout = 10 * time.Second

// ApplyMirror creates or alters a mirror. It fails if a broker cannot use the source of a new mirror, which stays.
func (c *Client) ApplyMirror(ctx context.Context, p *MirrorPlan) error {
	if err := c.changeMirror(ctx, p.change); err != nil {
		return err
	}
	if err := c.awaitOverrides(ctx, p); err != nil {
		return err
	}
	brokers, _ := c.Brokers(ctx) // without them, one report is enough
	brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return b.Fenced })
	return c.awaitChange(ctx, p.Name, firstReportsTimeout, func(m *Mirror) (bool, error) {
		if p.change.Create == nil {
			return m.TopicPattern == p.TopicPattern && m.GroupPattern == p.GroupPattern, nil
		}
		if m.reporters < len(brokers) {
			return false, nil
		}
		errs := m.brokerErrors
		if len(errs) == 0 && m.sync != nil && m.sync.TopicsMs == 0 && m.sync.Error != "" {
			errs = []string{m.sync.Error}
		}
		if len(errs) > 0 {
			return false, fmt.Errorf("mirror %s exists, but does not work yet: %s; the brokers keep trying, and reread %[1]s.properties in klamm.mirror.sources.dir when it changes", m.Name, errs[0])
		}
		return m.Paused || (m.sync != nil && m.sync.TopicsMs > 0), nil
	})
}

// awaitOverrides fails if the brokers do not show the plan's overrides, which release bfd54c24 ignores.
func (c *Client) awaitOverrides(ctx context.Context, p *MirrorPlan) error {
	if len(p.overrides) == 0 && p.change.Overrides == nil {
		return nil
	}
	return c.awaitMirror(ctx, p.Name, firstReportsTimeout, func(m *Mirror) (string, error) {
		if maps.Equal(m.TopicConfigs, p.overrides) {
			return "", nil
		}
		return "the mirror does not have the topic configs, which need this release on all nodes", nil
	})
}

// awaitChange lets the next command see a change. That is committed, so a slow broker is no error.
func (c *Client) awaitChange(ctx context.Context, name string, limit time.Duration, seen func(*Mirror) (bool, error)) error {
	err := c.awaitMirror(ctx, name, limit, func(m *Mirror) (string, error) {
		if done, err := seen(m); done || err != nil {
			return "", err
		}
		return "the brokers do not have the change yet", nil
	})
	if _, slow := errors.AsType[mirrorTimeout](err); slow {
		return nil
	}
	return err
}

// changeMirror sends a change in as many requests as its size needs. Only the first changes the definition.
func (c *Client) changeMirror(ctx context.Context, whole mirrorstate.Change) error {
	for _, change := range splitChange(whole) {
		_, err := repeat(ctx, c.cfg.Timeout, func() (struct{}, error) {
			return struct{}{}, c.run(ctx, func(ctx context.Context) error { return change.Send(ctx, c.respondingBroker(ctx).Request) })
		}, func(_ struct{}, err error) bool {
			return !errors.Is(err, protocol.ErrNotController) && !errors.Is(err, protocol.ErrRequestTimedOut)
		})
		if err != nil {
			return about("mirror", whole.Mirror, err)
		}
	}
	return nil
}

// splitChange keeps the order, and sets a topic's state after its notes.
func splitChange(whole mirrorstate.Change) []mirrorstate.Change {
	changes, items := []mirrorstate.Change{whole}, 0
	changes[0].TopicChanges = nil
	add := func(t mirrorstate.TopicChange) {
		if items += 1 + len(t.Notes); items > mirrorstate.MaxChangeItems {
			changes, items = append(changes, mirrorstate.Change{Mirror: whole.Mirror}), 1+len(t.Notes)
		}
		last := &changes[len(changes)-1]
		last.TopicChanges = append(last.TopicChanges, t)
	}
	for _, t := range whole.TopicChanges {
		const most = mirrorstate.MaxChangeItems - 1
		for ; len(t.Notes) > most; t.Notes = t.Notes[most:] {
			add(mirrorstate.TopicChange{ID: t.ID, Notes: t.Notes[:most]})
		}
		add(t)
	}
	return changes
}

// PauseMirror stops the copy of records, topics, configs and group offsets.
func (c *Client) PauseMirror(ctx context.Context, name string) error {
	if err := c.changeMirror(ctx, mirrorstate.Change{Mirror: name, Paused: new(true)}); err != nil {
		return err
	}
	return c.awaitChange(ctx, name, brokerTimeout, func(m *Mirror) (bool, error) { return m.Paused, nil })
}

// ResumeMirror continues the copy, also of the topics that an unfinished promotion has paused. It
// removes the notes of skipped offsets that the status has, and gives up a Recopy that has not deleted its topic.
func (c *Client) ResumeMirror(ctx context.Context, m *Mirror) error {
	change := mirrorstate.Change{Mirror: m.Name, Paused: new(false)}
	for _, t := range m.Topics {
		resumed := mirrorstate.TopicChange{ID: t.id}
		if t.in(mirrorstate.Paused) {
			resumed.State = mirrorstate.Mirroring
		}
		for _, p := range t.Partitions {
			if p.Skipped != "" {
				resumed.Notes = append(resumed.Notes, mirrorstate.NoteChange{Note: mirrorstate.Skipped, Partition: p.Partition})
			}
		}
		if resumed.State != "" || len(resumed.Notes) > 0 {
			change.TopicChanges = append(change.TopicChanges, resumed)
		}
	}
	if err := c.changeMirror(ctx, change); err != nil {
		return err
	}
	for _, name := range m.recopies {
		if t := m.topic(name); t != nil {
			if err := c.cancelRecopy(ctx, m.Name, name, t.id); err != nil {
				return err
			}
		}
	}
	return c.awaitChange(ctx, m.Name, brokerTimeout, func(now *Mirror) (bool, error) {
		return !now.Paused && (len(change.TopicChanges) == 0 || now.offset > m.offset), nil
	})
}

// CheckDeletion returns why the mirror cannot be deleted, or nil.
func (m *Mirror) CheckDeletion() error {
	var open []string
	areKept := true
	for _, t := range m.Topics {
		if !t.in(mirrorstate.Promoted) {
			open, areKept = append(open, t.Name), areKept && t.SourceDeleted
		}
	}
	if len(open) == 0 {
		return nil
	}
	if areKept {
		return fmt.Errorf("mirror %s has topics that are not promoted, and that the source has deleted: %s; keep them with klamm mirror failover, or delete them", m.Name, grammar.Some(open))
	}
	return fmt.Errorf("mirror %s has topics that are not promoted: %s; keep them with klamm mirror promote or failover, or pause the mirror and delete them", m.Name, grammar.Some(open))
}

// DeleteMirror removes a mirror whose topics are all promoted or deleted. The promoted ones stay.
func (c *Client) DeleteMirror(ctx context.Context, name string) error {
	if err := c.changeMirror(ctx, mirrorstate.Change{Mirror: name, Delete: true}); err != nil {
		return err
	}
	// The change is committed, so a slow broker is no error.
	_, _ = repeat(ctx, brokerTimeout, func() (*Mirror, error) { return c.Mirror(ctx, name) }, func(_ *Mirror, err error) bool { return err != nil })
	return nil
}

type (
	// AccessOptions say how to copy ACLs.
	AccessOptions = restore.AccessOptions
	// AccessPlan has the ACLs and quotas of another cluster that this one lacks. Its Run adds them.
	AccessPlan = restore.AccessPlan
)

// PlanAccessCopy compares the ACLs and quotas with those of a mirror's source. It changes nothing.
func (c *Client) PlanAccessCopy(ctx context.Context, source *Client, name string, options AccessOptions) (*AccessPlan, error) {
	if _, err := c.mirrorOf(ctx, source, name); err != nil {
		return nil, err
	}
	cluster := func(c *Client) restore.Cluster {
		return restore.Cluster{Requestor: timedRequestor{c}, Timeout: c.cfg.Timeout, Refusal: refusal}
	}
	return restore.NewAccessPlan(ctx, cluster(c), cluster(source), options)
}
