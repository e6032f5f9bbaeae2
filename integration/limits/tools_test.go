//go:build integration

package limits

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// useTools runs an operator's commands and the console against a large cluster.
// One broker is fenced, and another has been unregistered.
func (q *quorum) useTools(broker *harness.Node, size clusterSize, fenced int32) {
	q.T.Helper()
	q.Await("the newest topic at the broker", func() bool { return len(q.describe(broker, "behind")) > 0 })
	q.useMetadataCommands(broker)
	q.standIn(broker)

	var health struct {
		clusterSize
		Problems []string
	}
	out := q.command("cluster health", 1, "cluster", "health", "--json", "-b", broker.Address)
	err := json.Unmarshal([]byte(out), &health)
	namesFenced := func(problem string) bool { return strings.HasPrefix(problem, fmt.Sprintf("broker %d is ", fenced)) }
	if err != nil || health.clusterSize != size || !slices.ContainsFunc(health.Problems, namesFenced) {
		q.T.Errorf("health is %+v (%v), want %+v and a problem of broker %d", health, err, size, fenced)
	}
	if rows := strings.Count(q.command("topic list", 0, "topic", "list", "-b", broker.Address), "\n") - 1; rows != size.Topics {
		q.T.Errorf("topic list has %d rows, want %d", rows, size.Topics)
	}
	q.useConsole(broker)
}

func (q *quorum) useMetadataCommands(broker *harness.Node) {
	q.T.Helper()
	for _, source := range []struct {
		name, dir string
		args      []string
	}{
		{"through the broker", "", []string{"-b", broker.Address}},
		{"on a node's files", broker.Data(), []string{broker.Data()}},
	} {
		run := func(command, want string, args ...string) string {
			q.T.Helper()
			what := fmt.Sprintf("metadata %s %s", command, source.name)
			out := q.command(what, 0, slices.Concat([]string{"metadata"}, strings.Fields(command), args)...)
			if !strings.Contains(out, want) {
				q.T.Fatalf("%s lacks %q:\n%.2000s", what, want, out)
			}
			return out
		}
		about := func(object string) []string { return append(slices.Clip(source.args), object) }
		run("show --fields", fmt.Sprint("leader: ", realBroker, "\n"), about("topics/"+smallTopic)...)
		run("explain", fmt.Sprintf("%s has %d partitions: %[2]d online", smallTopic, perTopic), about(smallTopic)...)
		// The history of the newest topic gives the moments before and after its creation.
		history := run("history --json", `"path":"partitions/0/leader"`, about("topics/behind")...)
		var first, last struct{ Offset int64 }
		events := slices.Collect(strings.Lines(history))
		check.NoError(q.T, json.Unmarshal([]byte(events[0]), &first))
		check.NoError(q.T, json.Unmarshal([]byte(events[len(events)-1]), &last))
		states := []string{fmt.Sprint(source.dir, "@", first.Offset-1), fmt.Sprint(source.dir, "@", last.Offset)}
		if source.dir == "" {
			states = append(states, source.args...)
		}
		run("diff --fields", "+/topics/behind/partitions/0/leader: ", states...)
		run("diff", "topic behind created", states...)
		run("history", "topic behind created", about("behind")...)
		run("history --from 0", "topic behind created", source.args...)
	}
}

// command runs klamm, which must exit with the given code, and logs what it and the nodes have used.
func (q *quorum) command(what string, code int, args ...string) string {
	q.T.Helper()
	var out, errOut bytes.Buffer
	cmd := check.Command(q.T, harness.Binary(q.T), args...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	q.step()
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code || out.Len() == 0 {
		q.T.Errorf("klamm %s: %v, want exit code %d and some output:\n%.2000s", strings.Join(args, " "), err, code, &errOut)
	}
	state := cmd.ProcessState
	// Linux counts the test's own memory at the fork, so a small peak is an upper bound.
	q.reportTool(what, state.UserTime()+state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss<<10)
	return out.String()
}

func (q *quorum) reportTool(what string, cpu time.Duration, peakBytes int64) {
	q.T.Helper()
	took, before := time.Since(q.began), q.used
	q.step()
	q.T.Logf("%-70s %8.3f s, CPU %6.2f s, peak RSS %d MiB; the nodes' CPU %.2f s", what, took.Seconds(), cpu.Seconds(), peakBytes>>20, (q.used - before).Seconds())
}

func (q *quorum) useConsole(broker *harness.Node) {
	q.T.Helper()
	// The overview of millions of partitions can take longer than the default timeout.
	console := check.Command(q.T, harness.Binary(q.T), "console", "-b", broker.Address, "--listen", "localhost:0", "--timeout", "1m")
	out, err := console.StdoutPipe()
	check.NoError(q.T, err)
	check.NoError(q.T, console.Start())
	defer func() {
		_ = console.Process.Kill() // fails only if it has exited
		_ = console.Wait()
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	_, address, found := strings.Cut(line, " is at http://")
	if !found {
		q.T.Fatalf("the console has printed %q instead of its address: %v", line, err)
	}
	site := "http://" + strings.TrimSuffix(strings.TrimSpace(address), "/")
	for _, page := range []struct{ name, path, want string }{
		{"overview", "/", "Impaired partitions"},
		{"topics", "/topics", "many-000000"},
		{"one topic", "/topic?name=" + smallTopic, "High watermark"},
		{"timeline, the first time", "/timeline", "behind"},
		{"timeline", "/timeline", "behind"},
	} {
		before := check.UsageOf(q.T, console.Process.Pid)
		q.step()
		status, body := q.get(site + page.path)
		if status != http.StatusOK || !strings.Contains(body, page.want) {
			q.T.Errorf("the page %s has the status %d, or lacks %q:\n%.4000s", page.path, status, page.want, body)
		}
		after := check.UsageOf(q.T, console.Process.Pid)
		q.reportTool("console: "+page.name, after.CPU-before.CPU, after.Peak)
	}
}

func (q *quorum) get(url string) (status int, body string) {
	q.T.Helper()
	req, err := http.NewRequestWithContext(q.Within(), http.MethodGet, url, nil)
	check.NoError(q.T, err)
	resp, err := http.DefaultClient.Do(req)
	check.NoError(q.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check.NoError(q.T, err)
	return resp.StatusCode, string(text)
}
