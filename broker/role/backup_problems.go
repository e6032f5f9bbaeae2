package role

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

const (
	// pointPatience is how long a point may take after a start, or beyond two intervals. It covers
	// a failover, an upload, and the difference between two brokers' clocks.
	pointPatience = time.Minute
	// deletionPatience is how long the brokers may take to confirm that a vanished topic was deleted.
	deletionPatience = time.Minute
	// pointLayout is RFC 3339 with milliseconds, which identifies a point.
	pointLayout = "2006-01-02T15:04:05.000Z07:00"
)

// backupState is what a broker knows of the backup at one time. Its Interval is 0 if that is off.
type backupState struct {
	backup.Status
	broker    protocol.NodeID
	hasBucket bool
	now       time.Time
}

func (s *services) backupState() backupState {
	b := backupState{broker: s.Config.Node.ID, hasBucket: s.backup != nil, now: time.Now()}
	if b.hasBucket {
		b.Status = s.backup.Status()
	} else {
		b.Interval, b.Newest = s.broker.Image().Layers(b.broker, s.Static).Backup().Interval, new(point.Point)
	}
	return b
}

func pointTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(pointLayout) }

// age is that of the newest atomic point. Without one, it is how long the broker has waited for it.
func (b backupState) age() time.Duration {
	return b.now.Sub(time.UnixMilli(cmp.Or(b.Newest.AtomicMs, b.Since.UnixMilli())))
}

func (b backupState) problems() (all []problem.Problem) {
	switch {
	case b.Interval == 0:
		return nil
	case !b.hasBucket:
		return []problem.Problem{problem.New(problem.BackupNoBucket,
			"klamm.backup.interval.ms is set, but broker %d has no bucket, so its partitions have no backup; restart it with remote.log.storage.system.enable=true and klamm.remote.url", b.broker)}
	}
	if errors.Is(b.Failure.Err, backup.ErrSecondWriter) {
		all = append(all, problem.New(problem.RemoteSecondWriter, "broker %d takes no recovery points: %v", b.broker, b.Failure.Err))
	} else if symptom := b.staleness(); symptom != "" {
		cause := b.cause()
		all = append(all, problem.New(problem.BackupStale, "%s; %s", symptom, cause.Reason).OfTopic(cause.Topic))
	} else if hasLasted(b.Failure, b.now) {
		all = append(all, problem.New(problem.BackupTaskFailing, "broker %d cannot take a recovery point: %v", b.broker, b.Failure.Err))
	}
	if hasLasted(b.Collection, b.now) {
		all = append(all, problem.New(problem.BackupTaskFailing, "broker %d cannot check the backup or delete its expired objects: %v", b.broker, b.Collection.Err))
	}
	if b.Damage.Objects > 0 {
		all = append(all, damageProblem(b.Damage))
	} else if b.now.Sub(b.LostAt) < 24*time.Hour {
		all = append(all, problem.New(problem.BackupObjectsLost,
			"broker %d has found %d object(s) of the backup missing, archived or damaged since its start; check the bucket's lifecycle rules, and run klamm backup verify", b.broker, b.LostObjects))
	}
	if b.Coordinator == b.broker { // the other brokers would repeat these
		for _, h := range b.holds() {
			all = append(all, holdProblem(h))
		}
		for _, l := range b.losses() {
			all = append(all, problem.New(problem.BackupPointsLost,
				"the bucket has lost %s, which had not expired; find out who or what has deleted them, check the rest with klamm backup verify, then run klamm backup release --point %s -c server.properties",
				l, pointTime(l.ToMs)))
		}
	}
	return all
}

func damageProblem(d backup.Damage) problem.Problem {
	return problem.New(problem.BackupObjectsLost,
		"recovery points from between %s and %s need %d object(s) that are missing, archived or damaged, such as %v; no upload mends a stored point, so restore the objects, or restore what you need from those points with klamm backup restore --accept-missing; klamm backup verify --crc lists all damage; this ends when the objects are back, or the points have expired, for which held ones need klamm backup release",
		pointTime(d.OldestMs), pointTime(d.NewestMs), d.Objects, d.Err).OfTopic(d.Topic)
}

// staleness says what is wrong with the newest atomic point, or returns "".
func (b backupState) staleness() string {
	switch age := b.age(); {
	case b.now.Sub(b.Since) <= pointPatience:
	case b.Newest.AtomicMs == 0:
		return fmt.Sprintf("broker %d knows no atomic recovery point", b.broker)
	case age < -pointPatience:
		return fmt.Sprintf("broker %d cannot tell the age of the backup, because its clock is behind the recovery point of %s", b.broker, pointTime(b.Newest.AtomicMs))
	case age > 2*b.Interval+pointPatience:
		return fmt.Sprintf("the newest atomic recovery point that broker %d knows is %v old", b.broker, age.Round(time.Second))
	}
	return ""
}

// cause says why there is no recent atomic point, as far as this broker knows.
func (b backupState) cause() (f point.Flaw) {
	switch {
	case b.Failure.Err != nil:
		f.Reason = fmt.Sprint("its last attempt has failed: ", b.Failure.Err)
	case len(b.Newest.Flaws) > 0:
		f = b.Newest.Flaws[0]
		f.Reason = fmt.Sprintf("the point of %s is not atomic: %s", pointTime(b.Newest.ID.TimeMs), f.Reason)
	case b.Coordinator == b.broker:
		f.Reason = "the next point is not complete yet, so check the bandwidth to the bucket and remote.log.manager.copy.max.bytes.per.second"
	case b.Coordinator == protocol.NoNode:
		f.Reason = "all brokers are fenced"
	default:
		f.Reason = fmt.Sprintf("broker %d takes the points, so check its problems, and that it has klamm.backup.interval.ms", b.Coordinator)
	}
	return f
}

// holds returns those that wait for an operator. Only a later point can end the hold of a deleted
// topic, so its duration is measured up to the newest point.
func (b backupState) holds() []point.Hold {
	return slices.DeleteFunc(slices.Clone(b.Newest.Holds), func(h point.Hold) bool {
		return h.Vanished && b.Newest.ID.TimeMs-h.SinceMs < deletionPatience.Milliseconds()
	})
}

// losses returns those that no operator has accepted.
func (b backupState) losses() []point.Loss {
	return slices.DeleteFunc(slices.Clone(b.Newest.Losses), func(l point.Loss) bool { return l.Released })
}

func holdProblem(h point.Hold) problem.Problem {
	return problem.New(problem.BackupHeld,
		"topic %s %s, so the recovery point of %s and all later ones do not expire; restore what you need of every topic that it holds, "+
			"then run klamm backup release --point %[3]s -c server.properties; the next recovery point after that ends this warning",
		h.Topic, h.Cause(), pointTime(h.PointMs)).OfTopic(h.Topic)
}

// backupSummary is for the health check. It is nil if the backup is off.
func (s *services) backupSummary() *problem.Backup {
	b := s.backupState()
	if b.Interval == 0 {
		return nil
	}
	out := &problem.Backup{IntervalMs: b.Interval.Milliseconds(), AtomicMs: b.Newest.AtomicMs, AgeMs: -1}
	if out.AtomicMs > 0 {
		out.AgeMs = max(b.age().Milliseconds(), 0)
	}
	return out
}

// report is nil if the backup is off.
func (b backupState) report() *remotereport.Backup {
	if b.Interval == 0 {
		return nil
	}
	out := &remotereport.Backup{IntervalMs: b.Interval.Milliseconds(), Coordinator: int32(b.Coordinator), NewestMs: b.Newest.ID.TimeMs, AtomicMs: b.Newest.AtomicMs}
	for _, h := range b.holds() {
		out.HeldMs = append(out.HeldMs, h.PointMs)
	}
	for _, l := range b.losses() {
		out.LostMs = append(out.LostMs, l.ToMs)
	}
	for _, t := range b.Newest.Topics {
		if t.Excluded {
			out.ExcludedTopics++
		}
	}
	slices.Sort(out.HeldMs)
	out.HeldMs = slices.Compact(out.HeldMs)
	return out
}
