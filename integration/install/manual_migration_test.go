//go:build integration

package install

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// installKafka runs a controller and broker of Apache Kafka as the page on migration assumes it.
const installKafka = `
cp -a etc/. /etc
useradd --system --user-group kafka
install -d -o kafka -g kafka -m 700 /var/lib/kafka
mkdir /etc/kafka; cp -r libs /usr/lib/kafka; chmod -R a+rX /usr/lib/kafka
install -m 640 -g kafka /dev/stdin /etc/kafka/server.properties <<END
node.id=1
process.roles=broker,controller
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:9093
log.dirs=/var/lib/kafka/data
END
java="$(cat java) -Xmx512M -XX:TieredStopAtLevel=1 -cp /usr/lib/kafka/*"
cat >/etc/systemd/system/kafka.service <<END
[Service]
User=kafka
ExecStart=$java kafka.Kafka /etc/kafka/server.properties
SuccessExitStatus=143
[Install]
WantedBy=multi-user.target
END
dpkg --install klamm.deb
set -f; cd /
sudo -u kafka $java kafka.tools.StorageTool format -t "$(klamm storage random-uuid)" -c /etc/kafka/server.properties
systemctl enable --now kafka
klamm topic create orders --timeout 2m
echo kafka | klamm topic produce orders
`

func TestManualMigratesKafkasServiceAndBack(t *testing.T) {
	harness.Soak(t)
	files := t.TempDir()
	check.WriteFile(t, files+"/klamm.deb", check.ReadFile(t, artifact(".deb")))
	// Debian's Java keeps its settings in /etc, which the machine does not share.
	check.Output(t, "", "env", "-C", files, "bash", "-O", "nullglob", "-ec",
		`mkdir etc libs; (IFS=:; cp $("$0" classpath) libs)
		readlink -f "$(command -v java)" >java; for dir in /etc/java*; do cp -a $dir etc; done`,
		harness.KafkaTools(t))
	m := bootSystemd(t, files)
	m.run(installKafka)
	follow := func(heading string) {
		for _, st := range stepsOf(t, "operate/migration.md", heading) {
			m.run(strings.Replace(st.script, "b1:9092,b2:9092,b3:9092", "localhost:9092", 1))
		}
	}
	follow("Prepare each machine")
	follow("Check the cluster")
	follow("Migrate the brokers") // a controller runs the same lines
	m.run(`klamm cluster health --wait 2m
		echo klamm | klamm topic produce orders
		test "$(property UnitFileState kafka) $(stat -c %U /proc/$(property MainPID klamm))" = 'disabled kafka'
		dpkg --install klamm.deb; systemctl restart klamm; klamm cluster health --wait 2m`)
	follow("Go back to Kafka")
	m.run(`klamm cluster health --wait 2m
		test "$(property ActiveState klamm) $(klamm topic consume orders --exit-at-end | xargs)" = 'inactive kafka klamm'`)
}
