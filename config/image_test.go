package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	bitnamiKRaft = "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_PROCESS_ROLES=controller,broker KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER "
	apacheKRaft  = "KAFKA_NODE_ID=0 KAFKA_PROCESS_ROLES=broker,controller KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER "
	earlierData  = "var/lib/kafka/data/meta.properties"
	mountInfo    = "proc/self/mountinfo"
)

func mountsAt(dir string) string {
	return "1 0 0:1 / / rw - overlay overlay rw\n2 1 8:1 /volumes/a " + dir + " rw - ext4 /dev/sda rw\n"
}

// describeContainer loads the image's file for some variables, in a root directory with some files.
func describeContainer(t *testing.T, variables string, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	path := "../deploy/image/standalone.properties"
	if strings.Contains(variables, "PROCESS_ROLES") {
		path = "../deploy/image/cluster.properties"
	}
	file, err := readProperties(path)
	if err != nil || !hasImageDefaults(file) {
		t.Fatalf("%s does not hold the image's defaults: %v", path, err)
	}
	env := strings.Fields(variables)
	c, err := loadImage(root, path, file, env, environmentFor(nil, env, nil))
	if err != nil {
		return "error: " + err.Error()
	}
	var internal []int64
	for _, key := range []string{
		"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr",
		"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr",
	} {
		internal = append(internal, c.Value(key).Int)
	}
	text := fmt.Sprintf("node %d binds %v%v advertises %v voters %v controllers %v dirs %v internal %v; %d warnings",
		c.Node.ID, c.Listeners.Broker, c.Listeners.Controller, c.Listeners.Advertised, c.Quorum.Voters, c.Quorum.Controllers, c.Dirs.Log, internal, len(c.Warnings))
	for _, w := range c.Warnings {
		text += "\n" + w.Text
	}
	return text
}

func TestTheImageFitsItsDefaultsToTheContainer(t *testing.T) {
	for _, c := range []struct {
		name, variables string
		files           map[string]string
		want            []string
	}{
		{name: "no variables", want: []string{
			"node 1 binds [PLAINTEXT://:9092][CONTROLLER://localhost:9093] advertises [PLAINTEXT://localhost:9092] voters [1@localhost:9093]",
			"dirs [/var/lib/kafka/data] internal [1 1 1 1 1]; 0 warnings",
		}},
		{
			name: "a port mapping", variables: "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:19092",
			want: []string{"binds [PLAINTEXT://:9092][CONTROLLER://localhost:9093] advertises [PLAINTEXT://localhost:19092]", "0 warnings"},
		},
		{
			name: "a controller listener of its own", variables: "KAFKA_NODE_ID=4 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:7000",
			want: []string{"node 4 binds [PLAINTEXT://:9092][CONTROLLER://:7000] advertises [PLAINTEXT://localhost:9092] voters [4@localhost:7000]"},
		},
		{
			name: "an exposed controller listener beside TLS", variables: "KAFKA_LISTENERS=SSL://:9092,CONTROLLER://:7000",
			want: []string{"error: KAFKA_LISTENERS", "no security protocol defined for listener CONTROLLER"},
		},
		{
			name: "Confluent with ZooKeeper",
			variables: "KAFKA_BROKER_ID=1 KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT " +
				"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,HOST://localhost:9092",
			want: []string{"binds [PLAINTEXT://0.0.0.0:29092 HOST://0.0.0.0:9092][CONTROLLER://localhost:9093]", "1 warnings\nKAFKA_ZOOKEEPER_CONNECT: ignored: klamm needs no ZooKeeper"},
		},
		{
			name: "Confluent with ZooKeeper and one listener", variables: "KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092",
			want: []string{"binds [PLAINTEXT://0.0.0.0:29092]"},
		},
		{
			name: "a listener on the controller's port",
			variables: "KAFKA_BROKER_ID=-1 KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_LISTENERS=IN://:9092,OUT://:9093 KAFKA_INTER_BROKER_LISTENER_NAME=IN " +
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT:PLAINTEXT",
			want: []string{"node 1 binds [IN://:9092 OUT://:9093][CONTROLLER://localhost:9094] advertises [IN://:9092 OUT://:9093] voters [1@localhost:9094]"},
		},
		{
			name: "an advertised host name", variables: "KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_ADVERTISED_HOST_NAME=kafka KAFKA_ADVERTISED_PORT=19092",
			want: []string{"binds [PLAINTEXT://:9092][CONTROLLER://localhost:9093] advertises [PLAINTEXT://kafka:19092]", "1 warnings"},
		},
		{
			name: "Bitnami with ZooKeeper", variables: "KAFKA_CFG_BROKER_ID=0 KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181 KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092",
			want: []string{"node 0 binds [PLAINTEXT://:9092][CONTROLLER://localhost:9093] advertises [PLAINTEXT://kafka:9092] voters [0@localhost:9093]", "1 warnings"},
		},
		{
			name: "Bitnami with ZooKeeper alone", variables: "KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181",
			want: []string{"advertises [PLAINTEXT://:9092]"},
		},
		{
			name: "the second broker of a ZooKeeper", variables: "KAFKA_CFG_BROKER_ID=2 KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181",
			want: []string{"error: KAFKA_CFG_BROKER_ID=2: this looks like one of several", "replace KAFKA_CFG_ZOOKEEPER_CONNECT on each node with KAFKA_CFG_PROCESS_ROLES="},
		},
		{
			name: "replicas with a ZooKeeper", variables: "KAFKA_BROKER_ID=1 KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3",
			want: []string{"error: KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3: this looks like one of several", "KAFKA_CONTROLLER_QUORUM_VOTERS="},
		},
		{
			name: "variables that an earlier release ignored", variables: "KAFKA_CFG_BROKER_ID=2 KAFKA_CFG_LOG_DIRS=/other KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181",
			files: map[string]string{earlierData: "node.id=1\n"},
			want:  []string{"node 1 ", "dirs [/var/lib/kafka/data]", "KAFKA_CFG_BROKER_ID: ignored: this is node 1", "KAFKA_CFG_LOG_DIRS: ignored"},
		},
		{
			name: "one Bitnami node", variables: bitnamiKRaft + "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093",
			files: map[string]string{mountInfo: mountsAt("/bitnami")},
			want:  []string{"dirs [/bitnami/kafka/data] internal [1 1 1 1 1]; 0 warnings"},
		},
		{
			name: "three Bitnami nodes", variables: bitnamiKRaft + "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093,2@c:9093",
			files: map[string]string{mountInfo: mountsAt("/bitnami/kafka"), "var/lib/kafka/data/lost+found/x": ""},
			want:  []string{"dirs [/bitnami/kafka/data] internal [3 3 2 3 2]"},
		},
		{
			name: "Bitnami's initial controllers", variables: bitnamiKRaft + "KAFKA_INITIAL_CONTROLLERS=0@a:9093:bcdefghijklmnopqrstuvw,1@b:9093:cdefghijklmnopqrstuvwx",
			want: []string{"voters [] controllers [0@a:9093 1@b:9093]", "0 warnings"},
		},
		{
			name: "another mount", variables: bitnamiKRaft + "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093",
			files: map[string]string{mountInfo: mountsAt("/bitnami/kafka/config/certs") + mountsAt("/bit")},
			want:  []string{"dirs [/var/lib/kafka/data]"},
		},
		{
			name: "data beside Bitnami's volume", variables: bitnamiKRaft + "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093",
			files: map[string]string{mountInfo: mountsAt("/bitnami"), "var/lib/kafka/data/orders-0/0.log": ""},
			want:  []string{"dirs [/var/lib/kafka/data]", "the volume at /bitnami is not used"},
		},
		{
			name: "data in both places", variables: bitnamiKRaft,
			files: map[string]string{mountInfo: mountsAt("/bitnami"), earlierData: "", "bitnami/kafka/data/meta.properties": ""},
			want:  []string{"error: both /var/lib/kafka/data and /bitnami/kafka/data hold data; set KAFKA_LOG_DIRS"},
		},
		{
			name: "one Bitnami node without voters", variables: bitnamiKRaft,
			want: []string{"voters [0@localhost:9093]", "internal [1 1 1 1 1]; 0 warnings"},
		},
		{
			name: "another node without voters", variables: apacheKRaft,
			want: []string{"error: ", "no controllers are configured"},
		},
		{
			name: "voters without roles", variables: "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093",
			want: []string{"error: KAFKA_CFG_CONTROLLER_QUORUM_VOTERS lists several nodes", "set KAFKA_CFG_PROCESS_ROLES"},
		},
		{
			name: "Apache's default directory", files: map[string]string{mountInfo: mountsAt("/tmp/kraft-combined-logs")},
			want: []string{"dirs [/tmp/kraft-combined-logs]", "0 warnings"},
		},
		{name: "scratch space", files: map[string]string{mountInfo: mountsAt("/tmp")}, want: []string{"dirs [/var/lib/kafka/data]", "0 warnings"}},
		{
			name: "wurstmeister's volume", variables: "KAFKA_ZOOKEEPER_CONNECT=zk:2181", files: map[string]string{mountInfo: mountsAt("/kafka")},
			want: []string{"dirs [/kafka/kafka-logs]"},
		},
		{
			name: "a volume for log.dir", variables: "KAFKA_LOG_DIR=/data/kafka", files: map[string]string{mountInfo: mountsAt("/data")},
			want: []string{"dirs [/data/kafka]", "0 warnings"},
		},
		{
			name: "log.dir without a volume", variables: "KAFKA_LOG_DIR=/data/kafka",
			want: []string{"dirs [/var/lib/kafka/data]", "KAFKA_LOG_DIR: ignored: the data is in /var/lib/kafka/data"},
		},
		{
			name: "log.dirs beside the volume", variables: "KAFKA_LOG_DIRS=/data", files: map[string]string{mountInfo: mountsAt("/bitnami")},
			want: []string{"dirs [/data]", "the volume at /bitnami is not used, because this node has its data in /data"},
		},
		{
			name: "log.dirs on the volume", variables: "KAFKA_LOG_DIRS=/bitnami/logs", files: map[string]string{mountInfo: mountsAt("/bitnami")},
			want: []string{"dirs [/bitnami/logs]", "0 warnings"},
		},
		{
			name:      "a quorum that an earlier release ignored",
			variables: "KAFKA_LOG_DIRS=/data KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@localhost:9093 KAFKA_CFG_METADATA_LOG_DIR=/meta",
			files:     map[string]string{"data/meta.properties": "node.id=1\n"},
			want:      []string{"node 1 ", "voters [1@localhost:9093]", "KAFKA_CFG_METADATA_LOG_DIR: ignored: this is node 1, which has its data in /data"},
		},
		{
			name:      "a restart with the variables of the first start",
			variables: "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@localhost:9093 KAFKA_CFG_METADATA_LOG_DIR=/meta",
			files:     map[string]string{earlierData: "node.id=0\n", "meta/meta.properties": "node.id=0\n"},
			want:      []string{"node 0 ", "0 warnings"},
		},
		{
			name: "Bitnami's mounted file", files: map[string]string{bitnamiConfig: ""},
			want: []string{"error: klamm does not read /bitnami/kafka/config/server.properties"},
		},
		{
			name: "one replica of the offsets", variables: apacheKRaft + "KAFKA_CONTROLLER_QUORUM_VOTERS=0@a:9093 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
			want: []string{"internal [1 1 1 1 1]"},
		},
		{
			name:      "more replicas for transactions",
			variables: apacheKRaft + "KAFKA_CONTROLLER_QUORUM_VOTERS=0@a:9093 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=3",
			want:      []string{"internal [1 3 2 1 1]"},
		},
		{
			name: "log.dir inside the image's directory", variables: "KAFKA_LOG_DIR=/var/lib/kafka/data/logs", files: map[string]string{mountInfo: mountsAt("/var/lib/kafka/data")},
			want: []string{"dirs [/var/lib/kafka/data]", "KAFKA_LOG_DIR: ignored"},
		},
		{
			name: "one controller that other brokers may join", variables: apacheKRaft + "KAFKA_CONTROLLER_QUORUM_VOTERS=0@a:9093",
			want: []string{"internal [3 3 2 3 2]"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := describeContainer(t, c.variables, c.files)
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("got\n%s\nwant\n%s", got, want)
				}
			}
		})
	}
}

func TestLoadLetsOverridesReplaceTheImagesDefaults(t *testing.T) {
	c, err := Load("../deploy/image/standalone.properties", []string{"KAFKA_CFG_NUM_PARTITIONS=3"}, []string{"listeners=PLAINTEXT://:9093", "log.dirs=/data", "node.id=1"})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(c.Topics.NumPartitions, c.Listeners.Controller, c.Dirs.Log); got != "3 [CONTROLLER://localhost:9094] [/data]" {
		t.Error(got)
	}
}
