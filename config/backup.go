package config

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
)

// Backup are the settings of the continuous backup.
type Backup struct {
	// Interval (klamm.backup.interval.ms) is the time between two recovery points. Default 0: no backup.
	Interval time.Duration
	// Exclude (klamm.backup.exclude.topics) matches the topics whose records are left out, or is nil.
	Exclude *regexp.Regexp
}

// The keys of the backup.
const (
	BackupPrefix      = "klamm.backup."
	BackupIntervalKey = "klamm.backup.interval.ms"
	BackupExcludeKey  = "klamm.backup.exclude.topics"
	// These delete points, so like the delay they can be set only in a broker's file.
	backupHourlyKey = "klamm.backup.hourly.after.ms"
	backupDailyKey  = "klamm.backup.daily.after.ms"
)

func isBackupKey(name string) bool { return name == BackupIntervalKey || name == BackupExcludeKey }

// Backup returns the settings that count.
func (l Layers) Backup() (b Backup) {
	// The values were validated when they were set.
	ms, _ := strconv.ParseInt(l.brokerText(BackupIntervalKey), 10, 32)
	b.Interval = saturate.Millis(max(ms, 0))
	if l.brokerText(BackupExcludeKey) != "" {
		b.Exclude, _ = grammar.WholeName(l.brokerText(BackupExcludeKey))
	}
	return b
}

// validateBackup refuses a dynamic backup setting that would have no effect.
func validateBackup(props map[string]string, perBroker bool, now, next Layers) error {
	for _, name := range sortedNames(props) {
		switch {
		case !strings.HasPrefix(name, BackupPrefix):
		case !isBackupKey(name):
			return errorf("Unknown config %s; a backup has %s and %s", name, BackupIntervalKey, BackupExcludeKey)
		case perBroker:
			return errorf("%s can be set only for all brokers, because any of them may take the recovery points", name)
		}
	}
	if now.Backup().Interval == 0 && next.Backup().Interval > 0 && !next.brokerParsed(remoteSystemKey).Bool {
		return errorf("%s: %s", BackupIntervalKey, backupNeedsStore)
	}
	return nil
}

const backupNeedsStore = "a backup needs " + remoteSystemKey + "=true and " + RemoteURLKey

// zeroOrAtLeast is a lower bound for a value that 0 turns off.
type zeroOrAtLeast int64

func (min zeroOrAtLeast) check(key string, v Value) error {
	if v.Int != 0 && v.Int < int64(min) {
		return invalid(key, strconv.FormatInt(v.Int, 10), "Value must be "+min.String())
	}
	return nil
}

func (min zeroOrAtLeast) String() string { return "0, or " + atLeast(min).String() }
