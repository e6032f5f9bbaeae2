//go:build integration

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/libraries"
)

const (
	connectPage = "../../docs/develop/connect.md"
	// The page's programs name these addresses.
	plainAddress, securedAddress = "localhost:9092", "node1:9092"

	confluentJavaScript     = "@confluentinc/kafka-javascript"
	confluentJavaScriptPins = "testdata/confluent-javascript"
)

// example is a section of the page, to be run against one node.
type example struct {
	t       *testing.T
	section string
	dir     string // the program's working directory
	address string
	secured bool
}

func (e example) blocks(language string) []string { return check.Blocks(e.section, language) }

// configured returns the first block in a language, with the node's address. For a secured node,
// the second block replaces the line that has the address.
func (e example) configured(language string) string {
	blocks := e.blocks(language)
	if !e.secured {
		return strings.ReplaceAll(blocks[0], plainAddress, e.address)
	}
	line := regexp.MustCompile(`(?m)^.*` + plainAddress + `.*\n`)
	return line.ReplaceAllLiteralString(blocks[0], strings.ReplaceAll(blocks[1], securedAddress, e.address))
}

func (e example) write(name, text string) { check.WriteFile(e.t, filepath.Join(e.dir, name), text) }

func (e example) shell(script string) {
	e.t.Helper()
	if stdout, stderr, err := check.Script(e.t, e.dir, nil, script); err != nil {
		e.t.Fatalf("%s: %v\n%s%s", script, err, stdout, stderr)
	}
}

// java compiles Orders.java with the section's dependency, and returns the words that run a class.
func (e example) java(source, class string) []string {
	const pom = "<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>orders</artifactId><version>1</version><dependencies>%s</dependencies></project>"
	e.write("pom.xml", fmt.Sprintf(pom, e.blocks("xml")[0]))
	e.write("Orders.java", source)
	jars := libraries.ClassPath(e.t, filepath.Join(e.dir, "pom.xml"))
	e.shell("javac -proc:none -d classes -cp '" + jars + "' Orders.java")
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", "classes:" + jars, class}
}

// examples builds each section's program, and returns the words that run it.
var examples = map[string]func(e example) []string{
	"Java": func(e example) []string { return e.java(e.configured("java"), "Orders") },
	"Spring": func(e example) []string {
		e.write("application.properties", e.configured("properties"))
		return e.java(e.blocks("java")[0], "shop.Orders")
	},
	"Python": func(e example) []string {
		e.write("requirements.txt", strings.TrimPrefix(e.blocks("sh")[0], "pip install "))
		e.write("orders.py", e.configured("python"))
		return append(libraries.Python(e.t, e.dir), "orders.py")
	},
	"Go": func(e example) []string {
		source, tidy := e.configured("go"), ""
		if e.secured {
			source, tidy = strings.Replace(source, "import (\n", "import (\n"+e.blocks("go")[2], 1), "go mod tidy\n"
		}
		e.write("main.go", source)
		e.shell("go mod init shop\n" + e.blocks("sh")[0] + tidy + "go build")
		return []string{"./shop"}
	},
	"Node.js": func(e example) []string {
		// The installation may compile librdkafka, so the test uses a cached one of the same version.
		version := strings.TrimPrefix(strings.TrimSpace(e.blocks("sh")[0]), "npm install "+confluentJavaScript+"@")
		check.Contains(e.t, string(check.ReadFile(e.t, confluentJavaScriptPins+"/package.json")), fmt.Sprintf("%q: %q", confluentJavaScript, version))
		modules := libraries.NodeModules(e.t, confluentJavaScriptPins, confluentJavaScript)
		check.NoError(e.t, os.Symlink(modules, filepath.Join(e.dir, "node_modules"))) // import ignores NODE_PATH
		e.write("orders.mjs", e.configured("js"))
		return []string{"node", "orders.mjs"}
	},
}

// startDevelopmentNode runs the page's first command on a free port.
func startDevelopmentNode(t *testing.T) (address string) {
	address = "localhost:" + harness.FreePort(t)
	command := strings.Fields(check.Blocks(string(check.ReadFile(t, connectPage)), "sh")[0])
	words := slices.Concat([]string{"env", "XDG_DATA_HOME=" + t.TempDir(), harness.Binary(t)}, command[1:], []string{"--listen", address})
	harness.StartProcess(t, "klamm", words, func(string) {})
	harness.MustRun(t, "cluster", "health", "--wait", patience.String(), "-b", address)
	return address
}

// startSecuredNode starts a node on which alice has only the rights that the manual gives her.
func startSecuredNode(t *testing.T) (address string, security *harness.Security) {
	security = harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")
	address = security.Start(append([]string{"auto.create.topics.enable=false"}, harness.Authorizer...)...).Address
	admin := []string{"-b", address, "--command-config", security.CommandConfig("admin", harness.Password("admin"))}
	for _, command := range []string{"topic create orders", "acl add User:alice read,write topic:orders", "acl add User:alice read group:billing"} {
		harness.MustRun(t, append(strings.Fields(command), admin...)...)
	}
	return address, security
}

func TestConnectManualsProgramsProduceConsumeAndCommit(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "development mode")
	t.Parallel()
	for heading, build := range examples {
		for _, kind := range []string{"plain", "secured"} {
			t.Run(heading+"/"+kind, func(t *testing.T) {
				e := example{t: t, section: check.Section(t, connectPage, heading), dir: t.TempDir(), secured: kind == "secured"}
				var options []kgo.Opt
				if e.secured {
					var security *harness.Security
					e.address, security = startSecuredNode(t)
					e.write("ca.pem", string(check.ReadFile(t, security.TrustStore)))
					options = security.Options("admin")
				} else {
					e.address = startDevelopmentNode(t)
				}
				client, err := kgo.NewClient(append(options, kgo.SeedBrokers(e.address))...)
				check.NoError(t, err)
				defer client.Close()

				words := append([]string{"env", "--chdir", e.dir, "KLAMM_PASSWORD=" + harness.Password("alice")}, build(e)...)
				// The second run must continue behind the first one's record.
				for run := int64(1); run <= 2; run++ {
					var hellos atomic.Int32
					program := harness.StartProcess(t, heading, words, func(line string) {
						if line == "hello" {
							hellos.Add(1)
						} else {
							t.Log(line)
						}
					})
					if heading == "Spring" {
						check.Eventually(t, patience, "the listener's output", func() bool { return hellos.Load() > 0 })
						program.Terminate(patience)
					} else {
						program.End(patience)
					}
					check.Equal(t, "printed records", hellos.Load(), 1)
					committed, err := kadm.NewClient(client).FetchOffsets(t.Context(), "billing")
					check.NoError(t, err)
					check.Equal(t, "the committed offset", committed["orders"][0].At, run)
				}
			})
		}
	}
}

func TestTransactionsManualsProgramContinuesAfterAKill(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "development mode")
	t.Parallel()
	e := example{t: t, section: string(check.ReadFile(t, "../../docs/develop/transactions.md")), dir: t.TempDir(), address: startDevelopmentNode(t)}
	harness.MustRun(t, "topic", "create", "invoices", "-b", e.address)
	e.write("payments.py", e.configured("python"))
	python := libraries.Python(t, "testdata/python")
	var want string
	for _, order := range []string{"tea", "cocoa"} {
		check.Output(t, order+"\n", harness.Binary(t), "topic", "produce", "orders", "-b", e.address)
		program := check.Command(t, python[0], append(python[1:], filepath.Join(e.dir, "payments.py"))...)
		program.Stderr = t.Output()
		check.NoError(t, program.Start())
		want += "invoice for " + order + "\n"
		var got string
		check.Poll(t, patience, time.Second, func() bool {
			got = check.Output(t, "", harness.Binary(t), "topic", "consume", "invoices", "--read-committed", "--exit-at-end", "-b", e.address)
			return strings.Contains(got, order)
		})
		check.NoError(t, program.Process.Kill())
		check.Contains(t, fmt.Sprint(program.Wait()), "killed")
		check.Equal(t, "the invoices", got, want)
	}
}

func TestConnectManualListsThePinnedVersions(t *testing.T) {
	const applications = "testdata/applications/"
	// Each format is the text that pins a version in the file.
	pins := map[string]struct{ file, format string }{
		"kafka-clients":                {"../kafkatools/pom.xml", "<kafka.version>%s<"},
		"Spring Boot":                  {connectPage, "spring-boot-starter-kafka</artifactId><version>%s<"},
		"Kafka Streams":                {applications + "streams/pom.xml", "kafka-streams</artifactId><version>%s<"},
		"Kafka Connect, MirrorMaker 2": {applications + "connect/pom.xml", "connect-mirror</artifactId><version>%s<"},
		"Flink":                        {applications + "flink/pom.xml", "flink-clients</artifactId><version>%s<"},
		"confluent-kafka":              {"testdata/python/requirements.txt", "confluent-kafka==%s\n"},
		"aiokafka":                     {"testdata/python/requirements.txt", "aiokafka==%s\n"},
		"franz-go":                     {"../../go.mod", "/franz-go v%s\n"},
		"sarama":                       {"../../go.mod", "/sarama v%s\n"},
		"kafka-go":                     {"../../go.mod", "/kafka-go v%s\n"},
		confluentJavaScript:            {confluentJavaScriptPins + "/package.json", `kafka-javascript": "%s"`},
		"kafkajs":                      {"testdata/javascript/package.json", `"kafkajs": "%s"`},
	}
	versions := map[string]string{}
	for _, row := range check.Rows(check.Section(t, "../../docs/reference/compatibility.md", "Tested clients")) {
		versions[row[1]] = row[2]
	}
	delete(versions, "kcat") // the system provides it
	check.Equal(t, "clients in the table", len(versions), len(pins))
	for client, pin := range pins {
		check.Contains(t, string(check.ReadFile(t, pin.file)), fmt.Sprintf(pin.format, versions[client]))
	}
	check.Contains(t, string(check.ReadFile(t, connectPage)), "kafka-clients</artifactId><version>"+versions["kafka-clients"]+"<",
		"confluent-kafka=="+versions["confluent-kafka"]+"\n", "kgo@v"+versions["franz-go"]+"\n")
}
