package console

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/internal/remote/point"
)

const backupManual = "docs/operate/backup.md"

// bucketTimeout limits the listing of the points, whose requests are otherwise retried for long.
const bucketTimeout = 10 * time.Second

// backupTile shows the age of the newest atomic recovery point.
func backupTile(h *admin.Health) g.Node {
	b := h.Backup
	switch {
	case b == nil && h.Quorum == nil && len(h.Skipped) > 0: // both need Describe on the cluster
		return tile("Backup", link("/backup", "–"))
	case b == nil:
		return tile("Backup", link("/backup", "None"))
	case b.AtomicMs == 0:
		return tile("Backup age", link("/backup", "No point"))
	}
	return tile("Backup age", link("/backup", elapsed(time.UnixMilli(b.AtomicMs), time.UnixMilli(b.AtomicMs+b.AgeMs))))
}

func (v *viewer) backup(ctx context.Context, q query) (g.Node, error) {
	top := title("Backup", nil, "An atomic recovery point holds each transaction wholly or not at all.")
	status, err := v.cluster.RemoteStatus(ctx)
	if err != nil && !errors.Is(err, admin.ErrNoRemoteStorage) {
		return top, err
	}
	if err != nil || status.Backup == nil {
		none := "No broker reports a backup. klamm's brokers take one if they have a bucket and klamm.backup.interval.ms (" + backupManual + "). Kafka's have none."
		return group(top, card(el("p.empty", advice(none))), g.Iff(err == nil, func() g.Node { return restoresCard(status.Restores) })), nil
	}
	b := status.Backup
	problems := slices.Clone(status.Missing)
	for _, p := range status.Problems {
		problems = append(problems, p.Message)
	}
	age := func(ms int64) string { return choose(ms == 0, "None", ago(ms)) }
	var urls []string
	for _, url := range slices.Compact(slices.Sorted(maps.Values(status.URLs))) {
		urls = append(urls, urlsecret.Hide(url))
	}
	return group(top, notice(warn, problems), manualSections(&admin.Health{Details: status.Problems}),
		el("dl.tiles", tile("Newest atomic point", age(b.AtomicMs)), tile("Newest point", age(b.NewestMs)), tile("Interval", exactDuration(b.IntervalMs)),
			tile("Coordinator", brokerLink(b.Coordinator)), tile("Excluded topics", number(b.ExcludedTopics))),
		el("dl.tiles", chipsTile("Bucket", g.Map(urls, func(url string) g.Node { return el("code", breakable(url)) })), chipsTile("Store ID", group(el("code", status.StoreID)))),
		v.pointsCard(ctx, q, status), restoresCard(status.Restores)), nil
}

// listPoints returns the cluster's points in the bucket, or the reason why they are unknown.
func (v *viewer) listPoints(ctx context.Context, store string) (_ []point.ID, whyUnlisted string) {
	switch {
	case v.cfg.Bucket == nil && v.cfg.Login != nil:
		return nil, "Brokers report only these points. To list all from the bucket, run klamm backup status --points -c server.properties on a broker."
	case v.cfg.Bucket == nil:
		return nil, "Brokers report only these points. To list all from the bucket, start the console with --config and a broker's server.properties."
	}
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()
	stores, err := v.cfg.Bucket.BackupStores(ctx, store)
	switch i := slices.IndexFunc(stores, func(s admin.BackupStore) bool { return s.Own }); {
	case i >= 0:
		return stores[i].Points, ""
	case err != nil:
		return nil, "The bucket could not be listed, so these are only the points that the brokers report: " + err.Error()
	}
	return nil, "The console's bucket has no point of this cluster."
}

func (v *viewer) pointsCard(ctx context.Context, q query, status *admin.RemoteStatus) g.Node {
	b := status.Backup
	listed, whyUnlisted := v.listPoints(ctx, status.StoreID)
	atomic := map[int64]bool{}
	for _, ms := range slices.Concat(b.HeldMs, b.LostMs, []int64{b.NewestMs, b.AtomicMs}) {
		atomic[ms] = ms == b.AtomicMs
	}
	for _, p := range listed {
		atomic[p.TimeMs] = p.Atomic
	}
	delete(atomic, 0) // it stands for no point
	times := slices.Sorted(maps.Keys(atomic))
	slices.Reverse(times)
	return card(cardTop("Recovery points", choose(whyUnlisted == "", number(len(times)), whyUnlisted), manualURL(strings.TrimPrefix(backupManual, "docs/")), "How to restore"),
		pagedTable(q, times, []string{"Point.mono.quarter", "State.quarter", "Age"}, func(ms int64) []any {
			// Brokers do not say whether a held or lost point is atomic.
			known := (len(listed) > 0 && !slices.Contains(b.LostMs, ms)) || ms == b.NewestMs
			return []any{grammar.FormatTime(ms), group(
				choose(atomic[ms], pill(good, "atomic"), g.If(known, pill(neutral, "not atomic"))), " ",
				g.If(slices.Contains(b.HeldMs, ms), pill(warn, "held")), g.If(slices.Contains(b.LostMs, ms), pill(bad, "lost"))), ago(ms)}
		}))
}

func restoresCard(restores []admin.RestoredTopic) g.Node {
	shown := restores[:min(len(restores), pageRows)]
	return g.If(len(restores) > 0, card(cardTop("Restored topics", group("Showing ", len(shown), " of ", number(len(restores))), "", ""),
		table(shown, []string{"Topic.name", "State", "From store.mono", "Point.mono", ".text"}, func(r admin.RestoredTopic) []any {
			return []any{topicLink(r.Topic), pill(choose(r.Error == "", neutral, bad), r.State), r.Store, grammar.FormatTime(r.PointMs), advice(r.Error)}
		})))
}
