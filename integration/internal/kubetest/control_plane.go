//go:build integration

package kubetest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/internal/base/kubeapi"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// Install is the command that installs the programs.
const Install = "PATH=$PATH:$(scripts/programs etcd kube-apiserver kubectl helm)"

const (
	// HostIP is the address of the control plane, of DNS and of all nodes.
	HostIP = "10.80.0.1"
	// Namespace is the default of Kubectl and Helm. It enforces the restricted pod security level.
	Namespace = "streams"
	// Nodes are named node-0 and so on. Node N is in the zone "zone-" followed by N modulo 3.
	Nodes = 6

	apiServiceIP = "10.96.0.1"
	bridge       = "pods"
)

// Cluster is a running Kubernetes.
type Cluster struct {
	API *kubeapi.Client // with all rights

	t              *testing.T
	dir, artifacts string
	images         map[string]harness.Image // by name
	running        sync.WaitGroup

	mu       sync.Mutex
	pods     map[string]*pod // by UID, including deleted ones
	assigned int             // pod addresses
}

// Start starts a cluster that has the images, by name. It ends with the test.
func Start(t *testing.T, images map[string]harness.Image) *Cluster {
	t.Helper()
	harness.PrivateLoopback(t)
	c := &Cluster{t: t, dir: t.TempDir(), artifacts: t.ArtifactDir(), images: images, pods: make(map[string]*pod)}
	check.Output(t, "", "sh", "-ec", fmt.Sprintf(`ip link add %s type bridge; ip address add %s/16 dev %[1]s; ip link set %[1]s address 02:00:00:00:00:01 up
		ip route add default dev %[1]s; echo 1 >/proc/sys/net/ipv4/ip_forward`, bridge, HostIP))
	t.Cleanup(func() { check.Output(t, "", "sh", "-ec", "ip link delete "+bridge+"; nft flush ruleset") })
	identity := c.writeCredentials()
	c.startControlPlane()

	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() {
		cancel()
		c.running.Wait()
		c.reportPods()
	})
	c.serveDNS(ctx)
	c.serveLogs(ctx, identity.TLS())
	c.repeat(ctx, c.provide)
	c.repeat(ctx, c.syncPods)
	return c
}

func (c *Cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *Cluster) writeCredentials() *certstest.Identity {
	ca := certstest.NewCA(c.t, "kubernetes")
	identity := ca.Issue(c.t, "kube-apiserver", certstest.Hosts(HostIP, apiServiceIP))
	for name, text := range map[string]string{
		"ca.crt": string(certstest.TrustStore(c.t, certstest.PEM, ca)), "tls.crt": string(identity.ChainPEM()), "tls.key": string(identity.KeyPEM(c.t)),
		"token": "admin", "tokens.csv": "admin,admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
			clusters: [{name: test, cluster: {server: "https://%s:6443", certificate-authority: %q}}],
			users: [{name: test, user: {token: admin}}],
			contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]}`, HostIP, c.path("ca.crt"), Namespace),
	} {
		check.NoError(c.t, os.WriteFile(c.path(name), []byte(strings.ReplaceAll(text, "\t", " ")), 0o600))
	}
	return identity
}

func (c *Cluster) startControlPlane() {
	t := c.t
	c.daemon("etcd", "--data-dir", c.path("etcd"))
	c.daemon("kube-apiserver", "--etcd-servers=http://localhost:2379", "--bind-address="+HostIP, "--advertise-address="+HostIP,
		"--service-cluster-ip-range=10.96.0.0/24", "--token-auth-file="+c.path("tokens.csv"), "--authorization-mode=RBAC",
		"--tls-cert-file="+c.path("tls.crt"), "--tls-private-key-file="+c.path("tls.key"),
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+c.path("tls.crt"),
		"--service-account-signing-key-file="+c.path("tls.key"),
		// OpenShift enables the first plugin. Nothing here would remove the taints of the second.
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement", "--disable-admission-plugins=TaintNodesByCondition")
	var err error
	c.API, err = kubeapi.New("https://"+HostIP+":6443", c.path("ca.crt"), c.path("token"))
	check.NoError(t, err)
	check.Eventually(t, 3*time.Minute, "the API server", func() bool {
		return c.API.Do(t.Context(), http.MethodGet, "/apis/rbac.authorization.k8s.io/v1/clusterroles/admin", nil) == nil &&
			c.API.Do(t.Context(), http.MethodGet, "/api/v1/namespaces/default/services/kubernetes", nil) == nil
	})
	manifests := fmt.Sprintf("# not JSON\n{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: restricted}}}\n", Namespace)
	for i := range Nodes {
		manifests += fmt.Sprintf(`---
apiVersion: v1
kind: Node
metadata: {name: node-%d, labels: {kubernetes.io/hostname: node-%[1]d, topology.kubernetes.io/zone: zone-%d}}
status:
  allocatable: {cpu: 64, memory: 256Gi, pods: 100}
  addresses: [{type: InternalIP, address: %s}]
  conditions: [{type: Ready, status: "True"}]
  daemonEndpoints: {kubeletEndpoint: {Port: 10250}}
`, i, i%3, HostIP)
	}
	c.Create(manifests)
	common := []string{"--kubeconfig=" + c.path("kubeconfig"), "--leader-elect=false", "--secure-port=0"}
	c.daemon("kube-controller-manager", append(common, "--root-ca-file="+c.path("ca.crt"), "--controllers=statefulset,job,disruption,endpointslice,"+
		"deployment,replicaset,garbagecollector,pvc-protection,persistentvolume-binder,serviceaccount,root-ca-cert-publisher")...)
	c.daemon("kube-scheduler", common...)
	// With the zeros, kube-proxy changes no setting of the machine.
	c.daemon("kube-proxy", common[0], "--proxy-mode=nftables", "--masquerade-all", "--hostname-override=node-0", "--oom-score-adj=0",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
}

func (c *Cluster) daemon(name string, args ...string) {
	log, err := os.Create(c.path(name + ".log"))
	check.NoError(c.t, err)
	defer log.Close()
	cmd := exec.Command(harness.Need(c.t, name, Install), args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, linux.Child()
	check.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if it has exited
		_ = cmd.Wait()
		if cmd.ProcessState.Exited() {
			c.t.Errorf("%s has exited:\n%s", name, tail(log.Name()))
		}
	})
}

func tail(path string) []byte {
	text, _ := os.ReadFile(path)
	return text[max(0, len(text)-5000):]
}

// repeat calls sync until ctx ends. An error is logged, as a controller would do.
func (c *Cluster) repeat(ctx context.Context, sync func(context.Context) error) {
	c.running.Go(func() {
		for ticks := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-ticks {
			if err := sync(ctx); err != nil && ctx.Err() == nil {
				c.t.Log(err)
			}
		}
	})
}

// Command returns the words that run kubectl or helm on this cluster.
func (c *Cluster) Command(program string, args ...string) []string {
	return slices.Concat([]string{"env", "HOME=" + c.dir, "KUBECONFIG=" + c.path("kubeconfig"), harness.Need(c.t, program, Install)}, args)
}

// Kubectl runs a command that must succeed.
func (c *Cluster) Kubectl(args ...string) string {
	c.t.Helper()
	return check.Output(c.t, "", c.Command("kubectl", args...)...)
}

// Create creates the objects in a YAML text.
func (c *Cluster) Create(manifests string) {
	c.t.Helper()
	check.Output(c.t, manifests, c.Command("kubectl", "create", "-f", "-")...)
}
