//go:build integration

package operations

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

func startKlamm(t *testing.T, settings ...string) (*harness.Node, *harness.World) {
	n := harness.Configured(t, harness.Klamm, settings...)
	n.Format()
	n.Restart()
	return n, connect(t, n)
}

func TestUnsupportedFeaturesAreNamed(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "a feature that klamm does not support")
	n, w := startKlamm(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	harness.Ask[*kmsg.CreateACLsResponse](w, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "secret", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeDeny,
	}}})
	check.Equal(w.T, "alter", protocol.CodeOf(clustertest.TryConfigure(w, kmsg.ConfigResourceTypeBroker, "1", "rsm.config.chunk.size=1000")), protocol.None)
	w.Logged(n, "dynamic broker configs (rsm.config.chunk.size)") // without a restart
	n.Kill()
	n.Configure("authorizer.class.name=com.example.Authorizer", "klamm.allow.unsupported=authorizer.class.name")

	uses := []string{"ACLs (secret)"}
	check.Contains(t, harness.MustRun(t, "storage", "info", "-c", n.Config()), uses...)
	before := len(n.Log())
	n.Restart()
	check.Contains(t, n.Log()[before:], uses...)
	n.Stop()

	n.Configure("klamm.allow.unsupported=")
	check.Contains(t, n.Refuses("an authorizer"), "add authorizer.class.name to klamm.allow.unsupported")
}

// This is the procedure of docs/reference/configs.md.
func TestStoredGuardCanBeDeleted(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "a feature that klamm does not support")
	const key, broker = "listener.security.protocol.map", kmsg.ConfigResourceTypeBroker
	secured := new("PLAINTEXT:SSL,CONTROLLER:PLAINTEXT")
	n, w := startKlamm(t, "klamm.allow.unsupported="+key)
	check.Equal(w.T, "set while allowed", protocol.CodeOf(clustertest.TryConfigure(w, broker, "1", key+"="+*secured)), protocol.None)
	n.Stop()
	n.Configure("klamm.allow.unsupported=")
	check.Contains(t, n.Refuses("a stored guard"), "klamm.allow.unsupported lists "+key)

	n.Configure("klamm.allow.unsupported=" + key)
	n.Restart()
	check.Equal(w.T, "delete", protocol.CodeOf(clustertest.TryConfigure(connect(t, n), broker, "1", key)), protocol.None)
	n.Stop()
	n.Configure("klamm.allow.unsupported=")
	n.Restart()
	check.Equal(w.T, "set", protocol.CodeOf(clustertest.TryConfigure(connect(t, n), broker, "1", key+"="+*secured)), protocol.ErrInvalidRequest)
}

func TestContainerFormatsFromClusterID(t *testing.T) {
	const id = "MkU3OEVBNTcwNTJENDM2Qg=="
	t.Setenv("CLUSTER_ID", id)
	n := harness.Configured(t, harness.Klamm)
	check.NoError(t, os.CopyFS(n.Data(), fstest.MapFS{".gitkeep": {}}))
	n.Restart()
	w := connect(t, n)
	w.Logged(n, "Transitioning from RECOVERY to RUNNING")
	check.Equal(w.T, "cluster ID", *harness.Ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest()).ClusterID, id)
	n.Stop()
	n.Configure("log.dirs=" + n.Data() + "," + t.TempDir())
	check.Contains(t, n.Refuses("one empty directory of two"), "is not formatted")
}

func TestLog4jVariableSetsTheLevel(t *testing.T) {
	nodelog.Expect(t, "transaction.two.phase.commit.enable")
	t.Setenv("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN")
	n, w := startKlamm(t, "transaction.two.phase.commit.enable=true")
	check.Contains(t, n.Log(), "transaction.two.phase.commit.enable")
	check.Equal(w.T, "lines at level info", strings.Count(n.Log(), `"level":"info"`), 0)
}

func TestStartupTimeIsLimited(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm, "server.max.startup.time.ms=200", "initial.broker.registration.timeout.ms=20000")
	n.Configure("controller.quorum.voters=1@" + n.Controller + ",2@localhost:" + harness.FreePort(t))
	n.Format()
	check.Contains(t, n.Refuses("a broker without a quorum"), "did not start within server.max.startup.time.ms")
	n.Configure("process.roles=controller", "listeners=CONTROLLER://"+n.Controller)
	check.Contains(t, n.Refuses("a controller without a quorum"), "did not start within server.max.startup.time.ms")
}

func TestBootstrapServerMayNameItsListener(t *testing.T) {
	t.Parallel()
	n, _ := startKlamm(t)
	check.Contains(t, harness.MustRun(t, "reassign", "status", "--json", "--bootstrap-server", "PLAINTEXT://"+n.Address), `"partitions"`)
}
