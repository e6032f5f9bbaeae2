package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/problem"
)

func setConfig(tg *target, kind kmsg.ConfigResourceType, name, key, value string) error {
	c, err := dialAny(tg.boot, suiteTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	resp, err := c.call(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}})
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("set %s=%s: %w", key, value, err)
	}
	return nil
}

func setBackupInterval(tg *target, interval time.Duration) error {
	return setConfig(tg, kmsg.ConfigResourceTypeBroker, "", "klamm.backup.interval.ms", fmt.Sprint(interval.Milliseconds()))
}

// startBackup turns the backup on, and returns how long its first atomic point took.
func startBackup(tg *target, interval time.Duration) (time.Duration, error) {
	began := time.Now()
	if err := setBackupInterval(tg, interval); err != nil {
		return 0, err
	}
	return awaitPoint(tg, began)
}

// awaitPoint waits for an atomic point that is not older than from, and returns how long that point took.
func awaitPoint(tg *target, from time.Time) (time.Duration, error) {
	c, err := dialAny(tg.boot, suiteTimeout)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	for problem.Call.Ask(req, problem.Question{}); ; time.Sleep(200 * time.Millisecond) {
		resp, err := c.call(req)
		if err != nil {
			return 0, err
		}
		switch report, err := problem.Call.ReadIfAny(resp); {
		case report == nil:
			return 0, errors.Join(errors.New("the broker does not report on its backup"), err)
		case report.Backup != nil && report.Backup.AtomicMs >= from.UnixMilli():
			return time.Duration(report.Backup.AgeMs) * time.Millisecond, nil
		case time.Since(from) > uploadTimeout:
			return 0, fmt.Errorf("no atomic recovery point after %v: %+v", uploadTimeout, report.Problems)
		}
	}
}

// samplingHolds adds to a run's figures how long the nodes have paused their transaction coordinators.
func samplingHolds(run runFunc) runFunc {
	return func(tg *target, duration time.Duration) ([]metric, error) {
		ctx, stop := context.WithCancel(context.Background())
		var holds histogram
		var sampler errgroup.Group
		sampler.Go(func() (err error) {
			for due := time.Now().Add(holdInterval); err == nil && wait.Sleep(ctx, time.Until(due)); due = due.Add(holdInterval) {
				err = addLastHolds(&holds, tg)
			}
			return err
		})
		figures, err := run(tg, duration)
		stop()
		err = errors.Join(err, sampler.Wait())
		return append(append(figures, latencies("hold", &holds)...), metric{"hold samples", float64(holds.n)}), err
	}
}

var (
	metricsAddress = regexp.MustCompile(`(127\.0\.0\.1:\d+).*serving metrics`)
	lastHold       = regexp.MustCompile(`\nklamm_backup_last_hold_seconds (\S+)`)
)

// addLastHolds adds the last hold of each node.
func addLastHolds(holds *histogram, tg *target) error {
	for i := range tg.boot {
		page, err := scrape(filepath.Join(tg.dir, fmt.Sprint("node", i+1), "log"))
		if err != nil {
			return err
		}
		found := lastHold.FindSubmatch(page)
		if found == nil {
			return fmt.Errorf("node %d has no metrics of the backup", i+1)
		}
		seconds, err := strconv.ParseFloat(string(found[1]), 64)
		if err != nil {
			return err
		}
		holds.add(time.Duration(seconds * float64(time.Second)))
	}
	return nil
}

// scrape returns the metrics of the node that writes a log.
func scrape(logFile string) ([]byte, error) {
	log, err := os.ReadFile(logFile)
	if err != nil {
		return nil, err
	}
	address := metricsAddress.FindSubmatch(log)
	if address == nil {
		return nil, fmt.Errorf("%s names no metrics listener", logFile)
	}
	resp, err := (&http.Client{Timeout: suiteTimeout}).Get("http://" + string(address[1]) + "/metrics")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}
