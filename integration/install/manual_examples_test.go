//go:build integration

package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// helpExamples returns the examples of all commands that the reference lists.
func helpExamples(t *testing.T) (examples []string) {
	reference := string(check.ReadFile(t, checkout+"/docs/reference/commands.md"))
	for _, command := range regexp.MustCompile("(?m)^- `klamm (.*?)`").FindAllStringSubmatch(reference, -1) {
		_, text, _ := strings.Cut(harness.MustRun(t, append(strings.Fields(command[1]), "--help")...), "\nExamples:\n")
		text, _, _ = strings.Cut(text, "\n\n")
		examples = append(examples, strings.Split(text, "\n")...)
	}
	if len(examples) < 200 {
		t.Fatalf("only %d examples were found", len(examples))
	}
	return examples
}

// exampleFiles creates what the examples expect of their reader.
const exampleFiles = `cp /etc/klamm/server.properties .
printf 'remote.log.storage.system.enable=true\nklamm.remote.url=file://%s/bucket\n' "$PWD" >>server.properties; mkdir bucket
for name in alice admin viewer old primary; do echo bootstrap.servers=localhost:9092 >$name.properties; done
echo secret >shop.password; echo {} >order.json
echo '{"version":1,"partitions":[{"topic":"refunds","partition":0,"replicas":[1,2,3]}]}' >from-kafka.json
openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=example -keyout tls.key -out tls.crt; cp tls.crt ca.pem
echo first | klamm topic produce orders/0; klamm topic consume orders --group billing --num 1
klamm group save-offsets billing -o saved.json; klamm partition move orders/0,1 --to 1,2,3 --save moved.json
klamm profile set dev bootstrap.servers=localhost:9092`

// inHomeDirectory fills in an example's placeholders. It also moves the paths that a machine shares with its host.
var inHomeDirectory = strings.NewReplacer(
	"CLUSTER", "q1Sh9yTnRaO3vXk0bWm2Zw", "FILE", "server.properties", "--from-file billing.json", "--from-file saved.json",
	"apply plan.json", "apply moved.json", " /var/lib/klamm", " /var/lib/klamm", " /etc/klamm", " /etc/klamm", " /", " $HOME/")

// tryExample runs an example on node1 for at most some seconds, and returns its output and its exit code.
func (s *site) tryExample(example string, seconds int) (output, code string) {
	s.t.Helper()
	script := fmt.Sprintf(`cat >example <<'END'
jq() { cat; }; less() { cat; }
for i in 1 2 3; do declare ID$i=$(klamm storage random-uuid); done
%s
END
rm -f plan.json
timeout %d bash -o pipefail example </dev/null && echo EXIT=0 || echo EXIT=$?`, inHomeDirectory.Replace(example), seconds)
	output, code, _ = strings.Cut(s.run(on("node1", script)), "EXIT=")
	return output, strings.TrimSpace(code)
}

// Many examples name an offset, a mirror or a broker that this cluster lacks. None may be a usage error, and
// those that read the present state in a node's directory must succeed with the deb.
func TestExamplesOfTheHelpRun(t *testing.T) {
	s := newSite(t)
	s.deploy()
	s.start()
	s.run(on("node1", exampleFiles))
	expectValid := func(example string) {
		seconds := 2 // servers, consumers and waits do not end by themselves
		if strings.Contains(example, "klamm profile ") {
			seconds = 60 // later examples need these profiles, also on a slow machine
		}
		if output, code := s.tryExample(example, seconds); code == "2" {
			t.Errorf("%s is a usage error: %s", example, output)
		}
	}

	s.run(on("node1", "systemctl stop klamm; for disk in disk1 disk2; do mkdir $disk; cp -r /var/lib/klamm/data $disk/klamm; done"))
	var online, deletions []string
	for _, example := range helpExamples(t) {
		switch {
		case strings.Contains(example, "/var/lib/klamm") && !regexp.MustCompile(`1200|--at |-stray`).MatchString(example):
			if output, code := s.tryExample(example, 60); code != "0" {
				t.Errorf("%s ends with %s: %s", example, code, output)
			}
		case strings.Contains(example, "server --dev"):
			expectValid(example)
		case strings.Contains(example, " delete"):
			deletions = append(deletions, example)
		default:
			online = append(online, example)
		}
	}
	s.run(on("node1", "systemctl start klamm; klamm cluster health --wait 2m"))
	for _, example := range append(online, deletions...) {
		expectValid(example)
	}
}
