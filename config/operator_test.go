package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const providers = `config.providers=env,file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
`

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// loadText loads a file in the working directory, with blank-separated variables.
func loadText(t *testing.T, text, env string) (*Config, error) {
	t.Helper()
	writeFile(t, "server.properties", text)
	return Load("server.properties", strings.Fields(env), nil)
}

func TestOperatorInputIsRead(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "init/rack.id", "zone-a\n")
	writeFile(t, "more.properties", "partitions=7")
	for _, dir := range []string{"zÃ¼rich", "bÃ¤r", "bär", "${env:OLD}", `"old"`, "\ufffd\ufffd"} {
		writeFile(t, dir+"/meta.properties", "")
	}
	const bitnami = "KAFKA_CFG_NODE_ID=1 KAFKA_CFG_LOG_DIRS=/bitnami"
	for _, test := range []struct{ name, text, env, want string }{
		{"variable provider", minimal + providers + "node.id=${env:ID}\nlog.dirs=${env:D}/a,${env:D}/b", "ID=1 D=/d", "Log:[/d/a /d/b]"},
		{"directory provider", minimal + providers + "broker.rack=${dir:init:rack.id}", "", "Rack:zone-a"},
		{"file provider", minimal + providers + "num.partitions=${file:more.properties:partitions}", "", "NumPartitions:7"},
		{"provided values are not expanded", minimal + providers + "broker.rack=${env:A}", "A=${env:B} B=b", "Rack:${env:B}"},
		{"directory that Kafka formatted", minimal + "log.dirs=zürich", "", "/zÃ¼rich]"},
		{"Latin-1 comment", "# ge\xe4ndert\n" + minimal, "", "IsBroker:true"},
		{"byte order mark", "\ufeffnum.partitions=3\n" + minimal, "", "NumPartitions:3"},
		{"surrogate pair", minimal + `broker.rack=\ud83d\ude00`, "", "Rack:\U0001f600"},
		{"trailing comma", minimal + "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,", "", "InterBroker:PLAINTEXT"},
		{"prefixed bootstrap server", minimal + "controller.quorum.bootstrap.servers=CONTROLLER://a:1", "", "Bootstrap:[a:1]"},
		{"prefixed voter", minimal + "controller.quorum.voters=1@CONTROLLER://a:1", "", "Voters:[1@a:1]"},
		{"IPv6 without brackets", minimal + "advertised.listeners=PLAINTEXT://::1:9092", "", "Advertised:[PLAINTEXT://[::1]:9092]"},
		{"overridden retention", minimal + "log.retention.ms=1000000\nlog.retention.hours=0", "", " RetentionMs:1000000 "},
		{"Bitnami variables", strings.Replace(minimal, "node.id=1", "", 1), bitnami, "Log:[/bitnami]"},
		{"listeners of the file stay", minimal, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "Broker:[PLAINTEXT://localhost:9092]"},
		{"supported key in the allow list", minimal + "klamm.allow.unsupported=delete.topic.enable\ndelete.topic.enable=false", "", "AutoCreate:true Delete:false"},

		// These ran with the previous release, and must keep their directories.
		{"existing UTF-8 directory", minimal + "log.dirs=bär", "", "/bär]"},
		{"existing literal directory", minimal + providers + "log.dirs=${env:OLD}", "OLD=/d", "/${env:OLD}]"},
		{"existing quoted directory", minimal, `KAFKA_LOG_DIRS="old"`, `/"old"]`},
		{"existing directory of a split pair", minimal + `log.dirs=\ud83d\ude00`, "", "/\ufffd\ufffd]"},
		{"leftover Bitnami variables", minimal, bitnami, "Log:[/data]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, err := loadText(t, test.text, test.env)
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprintf("%+v %+v", *c, ResolveTopic(Layers{Static: FromMap(c.Static)})); !strings.Contains(got, test.want) {
				t.Errorf("no %s in %s", test.want, got)
			}
		})
	}
}

func TestOperatorInputIsRefusedByCause(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	writeFile(t, "open/a", "a")
	writeFile(t, "opened/b", "b")
	restricted := minimal + providers + "config.providers.env.param.allowlist.pattern=A\nconfig.providers.dir.param.allowed.paths=" + dir + "/open\n"
	if c, err := loadText(t, restricted+"broker.rack=${dir:open:a}${env:A}", "A=1"); err != nil || c.Node.Rack != "a1" {
		t.Errorf("permitted references: %+v, %v", c, err)
	}
	for _, test := range []struct{ name, text, env, want string }{
		{"shell variable as host", minimal + "advertised.listeners=PLAINTEXT://${HOST}:9092", "", "not a valid host"},
		{"placeholder as host", minimal + "advertised.listeners=PLAINTEXT://<your ip>:9092", "", "not a valid host"},
		{"blank in host", minimal + "advertised.listeners=PLAINTEXT:// localhost:9092", "", "not a valid host"},
		{"quoted directory", minimal, `KAFKA_LOG_DIRS="/data"`, "remove the quotes from KAFKA_LOG_DIRS"},
		{"quoted variables", minimal, `KAFKA_NODE_ID="1" KAFKA_PROCESS_ROLES='broker'`, "quotes from KAFKA_NODE_ID, KAFKA_PROCESS_ROLES"},
		{"ZooKeeper", "broker.id=0\nzookeeper.connect=zk:2181", "", "migrate the cluster to KRaft"},
		{"unset variable", restricted + "log.dirs=${env:A}", "", "the variable is not set"},
		{"variable outside the allowlist", restricted + "broker.rack=${env:AB}", "AB=1", "allowlist.pattern"},
		{"path outside allowed paths", restricted + "broker.rack=${dir:open/../opened:b}", "", "outside allowed.paths"},
		{"path as file name", restricted + "broker.rack=${dir:open:../opened/b}", "", "directly in it"},
		{"unknown provider class", minimal + "config.providers=v\nconfig.providers.v.class=Vault\nbroker.rack=${v:a}", "", "config.providers.v.class must be"},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := loadText(t, test.text, test.env)
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("got %v, want one error with %q", err, test.want)
			}
		})
	}
}

func TestGuardsMustBeAllowed(t *testing.T) {
	t.Chdir(t.TempDir())
	const broker = minimal + "process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://localhost:9092\n"
	for _, line := range []string{
		"authorizer.class.name=com.example.Authorizer",
		"create.topic.policy.class.name=com.example.Policy",
		"alter.config.policy.class.name=com.example.Policy",
		"client.quota.callback.class=com.example.Quotas",
		"listener.name.plaintext.principal.builder.class=com.example.Builder",
	} {
		key, _, _ := strings.Cut(line, "=")
		t.Run(key, func(t *testing.T) {
			text := broker + line + "\nklamm.allow.unsupported=other"
			if _, err := loadText(t, text, ""); err == nil || !strings.Contains(err.Error(), "add "+key+" to klamm.allow.unsupported") {
				t.Errorf("not listed: %v", err)
			}
			if _, err := loadText(t, text+", "+key, ""); err != nil {
				t.Errorf("listed: %v", err)
			}
		})
	}
}

func TestDynamicGuardsMustBeAllowed(t *testing.T) {
	for key, value := range map[string]string{
		"listeners": "SSL://:9092", "listener.security.protocol.map": "PLAINTEXT:SSL",
	} {
		allow := map[string]string{"klamm.allow.unsupported": key}
		props := map[string]string{key: value}
		// Only the static configuration can lift a guard.
		if err := ValidateDynamic(props, true, Layers{BrokerDefault: FromMap(allow)}); err == nil {
			t.Errorf("%s is accepted", key)
		}
		for _, layers := range []Layers{{Static: FromMap(allow)}, {Broker: FromMap(props)}} {
			if err := ValidateDynamic(props, true, layers); err != nil {
				t.Errorf("%s, allowed or already stored: %v", key, err)
			}
		}
	}
}

func TestLiteralDirectoryCanBeMoved(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "${env:DATA}/meta.properties", "")
	check := func(want string) {
		t.Helper()
		if c, err := loadText(t, minimal+providers+"log.dirs=${env:DATA}", "DATA=data"); err != nil || c.Dirs.Metadata != absoluteDir(want) {
			t.Errorf("got %+v, %v; want the directory %s", c, err, want)
		}
	}
	check("${env:DATA}")
	if err := os.Rename("${env:DATA}", "data"); err != nil {
		t.Fatal(err)
	}
	check("data")
}
