//go:build integration

package install

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/klamm/klamm/integration/internal/check"
)

// decodeAll decodes the documents that are not empty.
func decodeAll[T any](t *testing.T, text string) (all []T) {
	t.Helper()
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document *T
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return all
		}
		if check.NoError(t, err); document != nil {
			all = append(all, *document)
		}
	}
}

// chartObject is an object of the rendered chart.
type chartObject map[string]any

// at returns the value at a path of keys and indexes, as fmt prints it. A missing one is empty.
func (o chartObject) at(path ...any) string {
	var value any = o
	for _, step := range path {
		switch parent := value.(type) {
		case chartObject:
			value = parent[step.(string)]
		case []any:
			value = parent[step.(int)]
		}
	}
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

// pod is at for a path in the pod template.
func (o chartObject) pod(path ...any) string {
	return o.at(append([]any{"spec", "template"}, path...)...)
}

// renderObjects returns the objects by KIND/NAME. Kustomize refuses two with one key, and Argo CD drops one.
func renderObjects(t *testing.T, flags ...string) map[string]chartObject {
	t.Helper()
	objects := make(map[string]chartObject)
	for _, o := range decodeAll[chartObject](t, render(t, chart, flags...)) {
		key := o.at("kind") + "/" + o.at("metadata", "name")
		if objects[key] != nil {
			t.Errorf("with %v, the chart has %s twice", flags, key)
		}
		objects[key] = o
	}
	return objects
}

const (
	controllerSet = "StatefulSet/klamm-controller"
	brokerSet     = "StatefulSet/klamm-broker"
	checkJob      = "Job/klamm-check"
	rollbackJob   = "Job/klamm-check-rollback"
	rolloutJob    = "Job/klamm-rollout"
)

func TestHelmChartHasUniqueObjectsInArgoCDsPhases(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--set=quorum=combined", securedExample, tiered} {
		objects := renderObjects(t, flag)
		for key, want := range map[string]string{
			checkJob: "PreSync", "Role/klamm-check": "PreSync", rolloutJob: "Sync", "ConfigMap/klamm": "Skip", rollbackJob: "", controllerSet: "",
		} {
			check.Equal(t, key+" exists", objects[key] != nil, true)
			check.Equal(t, "the phase of "+key, objects[key].at("metadata", "annotations", "argocd.argoproj.io/hook"), want)
		}
	}
}

// Argo CD syncs only if an ordinary object differs.
func TestHelmChartShowsTheValuesOfHooksWithoutRestartingPods(t *testing.T) {
	t.Parallel()
	before, after := renderObjects(t), renderObjects(t, "--set=rollout.policy=one-at-a-time")
	revision := after[controllerSet].at("metadata", "annotations", "klamm/revision")
	check.Equal(t, "the same revision", before[controllerSet].at("metadata", "annotations", "klamm/revision") == revision, false)
	check.Equal(t, "the pod template", after[controllerSet].pod(), before[controllerSet].pod())
	check.Contains(t, after[rolloutJob].pod("spec", "containers", 0, "args"), `"revision":"`+revision+`"`)
}

func TestHelmChartPassesPoliciesAndTheBalancerToTheRollout(t *testing.T) {
	t.Parallel()
	before := renderObjects(t, "--set=policy=null") // as with --reuse-values from an earlier chart
	after := renderObjects(t, valuesFile(t, `{policy: {minReplicationFactor: 3, protectedTopics: 'a|b\..*'}, balancer: {mode: full, maxBytesPerSecond: 100000000}}`))
	check.Equal(t, "the pod template", after[controllerSet].pod(), before[controllerSet].pod())
	check.Contains(t, before[rolloutJob].pod("spec", "containers", 0, "args"), `"clusterConfigs":{}`)
	check.Contains(t, after[rolloutJob].pod("spec", "containers", 0, "args"),
		`"clusterConfigs":{"klamm.balancer.max.bytes.per.second":"100000000","klamm.balancer.mode":"full","klamm.policy.min.replication.factor":"3","klamm.policy.protected.topics":"a|b\\..*"}`)
}

func TestHelmChartQuotesTheNameOfTheRelease(t *testing.T) {
	t.Parallel()
	text, err := helm(t, "template", "y", chart, securedExample)
	check.NoError(t, err)
	quoted := strings.Count(text, `app.kubernetes.io/instance: "y"`) + strings.Count(text, `"app.kubernetes.io/instance":"y"`)
	check.Equal(t, "labels with the name in quotes", quoted, strings.Count(text, "app.kubernetes.io/instance"))
}

func TestHelmChartStartsOnlyTheCheckWithoutItsSecrets(t *testing.T) {
	t.Parallel()
	objects := renderObjects(t, securedExample, tiered, trustBundle, valuesFile(t, `
extraEnv:
  - {name: A, valueFrom: {configMapKeyRef: {name: settings, key: a}}}
  - {name: B, valueFrom: {secretKeyRef: {name: unneeded, key: b, optional: true}}}
extraVolumes:
  - {name: keytab, secret: {secretName: keytab}}
  - {name: both, projected: {sources: [{configMap: {name: krb5}}]}}`))
	for _, job := range []string{checkJob, rollbackJob} {
		args := objects[job].pod("spec", "containers", 0, "args")
		check.Contains(t, args, `"the Secret klamm-tls"`, `"the key ca.crt of the ConfigMap trust"`, `"the key ca.crt of the Secret bucket-ca"`,
			`"the key password of the Secret klamm-admin"`, `"the key AWS_ACCESS_KEY_ID of the Secret bucket-keys"`,
			`"the key a of the ConfigMap settings"`, `"the Secret keytab"`, `"the ConfigMap krb5"`)
		check.Equal(t, "an optional Secret among the inputs", strings.Contains(args, "unneeded"), false)
		spec := objects[job].pod("spec")
		references := strings.Count(spec, "secret:map") + strings.Count(spec, "configMap:map") + strings.Count(spec, "KeyRef:map")
		check.Equal(t, "optional references of "+job, strings.Count(spec, "optional:true"), references)
	}
	check.Equal(t, "optional references of the rollout", strings.Count(objects[rolloutJob].pod("spec"), "optional:true"), 1)
}

func TestHelmChartMountsTheTrustBundle(t *testing.T) {
	t.Parallel()
	for flag, volume := range map[string]string{
		trustBundle: "configMap:map[items:[map[key:ca.crt path:ca.crt]] name:trust",
		"--set=tls.secretName=klamm-tls,tls.trustBundle.secretName=cas,tls.trustBundle.key=all.pem": "secret:map[items:[map[key:all.pem path:ca.crt]]",
	} {
		objects := renderObjects(t, flag)
		for _, key := range []string{controllerSet, checkJob, rolloutJob} {
			pod := objects[key].pod()
			check.Contains(t, pod, volume, "mountPath:/mnt/shared/trust ", "ssl.truststore.location=/mnt/shared/trust/ca.crt")
			check.Equal(t, key+" trusts the TLS Secret", strings.Contains(pod, "/mnt/shared/tls/ca.crt"), false)
		}
	}
}

func TestHelmChartPlacesPods(t *testing.T) {
	t.Parallel()
	const zones = "topologyKey:topology.kubernetes.io/zone"
	own := valuesFile(t, `controllers: {affinity: {nodeAffinity: {a: b}, podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 7}]}}}`)
	objects := renderObjects(t, own, "--set=quorum=split")
	check.Contains(t, objects[controllerSet].pod("spec", "affinity"), zones, "component:controller", "nodeAffinity:map[a:b]", "weight:7")
	check.Contains(t, objects[brokerSet].pod("spec", "affinity"), zones, "component:broker")
	check.Equal(t, "a policy for taints by default", strings.Contains(objects[brokerSet].pod(), "nodeTaintsPolicy"), false)
	check.Equal(t, "affinity without spreadOverZones", renderObjects(t, "--set=spreadOverZones=false")[controllerSet].pod("spec", "affinity"), "")

	racks := renderObjects(t, "--set=rack.enabled=true,nodeTaintsPolicy=Honor")[controllerSet]
	check.Equal(t, "affinity beside the constraint for racks", racks.pod("spec", "affinity"), "")
	check.Equal(t, "constraints that honour taints", strings.Count(racks.pod("spec", "topologySpreadConstraints"), "nodeTaintsPolicy:Honor"), 2)
	check.Equal(t, "evictable volumes", racks.pod("metadata", "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"), "klamm-prepared")
}

func TestHelmChartPassesOnTheValuesForPods(t *testing.T) {
	t.Parallel()
	objects := renderObjects(t, valuesFile(t, `{priorityClassName: high, podLabels: {team: nodes}, rollout: {podLabels: {team: hooks}, resources: {limits: {cpu: 1}}}}`))
	for key, team := range map[string]string{controllerSet: "nodes", checkJob: "hooks", rollbackJob: "hooks", rolloutJob: "hooks"} {
		check.Equal(t, "the label of "+key, objects[key].pod("metadata", "labels", "team"), team)
		check.Equal(t, "the priority of "+key, objects[key].pod("spec", "priorityClassName"), "high")
		if team == "hooks" {
			check.Equal(t, "the limits of "+key, objects[key].pod("spec", "containers", 0, "resources", "limits"), "map[cpu:1 memory:1Gi]")
		}
	}
}

// A service mesh leaves other ports without its TLS.
func TestHelmChartDeclaresThePortsBetweenNodes(t *testing.T) {
	t.Parallel()
	check.Contains(t, renderObjects(t)["Service/klamm-nodes"].at("spec", "ports"),
		"appProtocol:tcp name:replication port:9091", "appProtocol:tcp name:broker port:9092", "appProtocol:tcp name:controller port:9093")
}

func TestHelmChartRestartsAContainerWhoseMemoryIsResized(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"1.32.0": "", "1.33.1-eks-1": "memory RestartContainer"} {
		objects := renderObjects(t, "--set=quorum=split,console.enabled=true", "--kube-version="+version)
		for _, key := range []string{controllerSet, brokerSet, "Deployment/klamm-console"} {
			policy := func(field string) string { return objects[key].pod("spec", "containers", 0, "resizePolicy", 0, field) }
			check.Equal(t, key+" on "+version, strings.TrimSpace(policy("resourceName")+" "+policy("restartPolicy")), want)
		}
	}
}
