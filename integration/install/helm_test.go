//go:build integration

package install

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const (
	chart          = checkout + "/deploy/helm/klamm"
	tiered         = "--set=tieredStorage.url=s3://bucket/a,tieredStorage.secretName=bucket-keys,tieredStorage.caSecretName=bucket-ca"
	trustBundle    = "--set=tls.secretName=klamm-tls,tls.trustBundle.configMapName=trust"
	securedExample = "--values=" + chart + "/examples/secured.yaml"
)

func helm(t *testing.T, args ...string) (string, error) {
	return check.TryOutput(t, "", append([]string{harness.Need(t, "helm", "PATH=$PATH:$(scripts/programs helm)")}, args...)...)
}

func render(t *testing.T, chart string, flags ...string) string {
	t.Helper()
	text, err := helm(t, append([]string{"template", "klamm", chart}, flags...)...)
	check.NoError(t, err)
	return text
}

// valuesFile returns the flag for values in YAML, whose numbers Helm reads otherwise than those of --set.
func valuesFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "values.yaml")
	writeFile(t, path, text)
	return "--values=" + path
}

func TestHelmChartPassesLint(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--set=quorum=combined", "--set=quorum=split", securedExample} {
		_, err := helm(t, "lint", "--strict", chart, flag)
		check.NoError(t, err)
	}
}

func TestHelmChartRefusesInvalidValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"quorum: both":                                      "quorum",
		"qourum: split":                                     "qourum",
		"controllers: {replicas: 2}":                        "replicas",
		"brokers: {replica: 2}":                             "replica",
		"{quorum: split, brokers: {replicas: 0}}":           "needs brokers",
		"config: {node.id: 1}":                              "node.id",
		"config: {log.retention.ms: 9223372036854775807}":   "put it in quotes",
		"rollout: {policy: force}":                          "policy",
		"sasl: {enabled: true}":                             "need tls.secretName",
		"authorization: {enabled: true}":                    "need tls.secretName",
		"sasl: {users: [{name: a, secretName: b}]}":         "sasl.enabled",
		"external: {enabled: true}":                         "would have all rights",
		"{tls: {secretName: a}, external: {enabled: true}}": "would have all rights",
		"{tls: {secretName: a}, authorization: {enabled: true}, config: {authorizer.class.name: ''}}": "conflicts",
		"{tls: {secretName: a}, external: {enabled: true, allowAnonymous: true, addresses: {b: c}}}":  "the brokers' pods are",
		"{tls: {secretName: a}, external: {enabled: true, allowAnonymous: true, type: ClusterIP}}":    "needs external.domain",
		"{rack: {enabled: true}, config: {broker.rack: a}}":                                           "conflicts",
		"{tls: {secretName: a}, authorization: {enabled: true}, config: {super.users: 'User:b'}}":     "conflicts",

		"tls: {trustBundle: {configMapName: a}}":                               "need tls.secretName",
		"tls: {secretName: a, trustBundle: {configMapName: b, secretName: c}}": "conflicts",
		"podLabels: {app.kubernetes.io/name: a}":                               "selects pods by the label",
		"rollout: {podLabels: {klamm/broker: a}}":                              "selects pods by the label",
		"nodeTaintsPolicy: honor":                                              "nodeTaintsPolicy",

		"tieredStorage: {url: 's3://a:b@bucket'}":                              "url",
		"tieredStorage: {url: 's3://bucket', endpoint: 'https://a:b@c'}":       "endpoint",
		"tieredStorage: {secretName: a}":                                       "without tieredStorage.url",
		"config: {klamm.remote.source.s3.access.key.id: a}":                    "would be visible",
		"config: {klamm.remote.s3.secret.access.key: a}":                       "use tieredStorage.secretName",
		"{tieredStorage: {url: 's3://bucket'}, config: {klamm.remote.url: a}}": "conflicts",

		"{tieredStorage: {url: 's3://bucket'}, config: {rsm.config.storage.aws.secret.access.key: a}}":              "use tieredStorage.secretName",
		"{tieredStorage: {url: 's3://bucket', secretName: a}, config: {klamm.remote.s3.access.key.id: '${env:A}'}}": "conflicts",

		"balancer: {mode: on}":                "mode",
		"policy: {protected: a}":              "protected",
		"config: {klamm.balancer.mode: full}": "use balancer.mode",

		"backup: {intervalMs: 60000}":                                                                             "needs a bucket",
		"{tieredStorage: {url: 's3://bucket'}, backup: {intervalMs: 60}}":                                         "intervalMs",
		"{tieredStorage: {url: 's3://bucket'}, backup: {intervalMs: 100}, config: {klamm.backup.interval.ms: 0}}": "conflicts",
	} {
		if _, err := helm(t, "template", chart, valuesFile(t, values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q in: %v", values, want, err)
		}
	}
}

func TestHelmChartKeepsNumbersExact(t *testing.T) {
	t.Parallel()
	text := render(t, chart, valuesFile(t, `config: {log.retention.ms: 604800000, log.retention.bytes: "9223372036854775807"}`))
	check.Contains(t, text, `\nlog.retention.ms=604800000\n`, `\nlog.retention.bytes=9223372036854775807\n`)
}

func TestHelmChartFormatsOnlyItsOwnClaimsBesideUsedOnes(t *testing.T) {
	t.Parallel()
	const key = "klamm.format.empty.dirs=true"
	check.Contains(t, render(t, chart), key)
	for _, values := range []string{"config: {log.dirs: /mnt/a}", "config: {metadata.log.dir: /mnt/a}", "extraEnv: [{name: KAFKA_LOG_DIRS, value: /mnt/a}]"} {
		if strings.Contains(render(t, chart, valuesFile(t, values)), key) {
			t.Errorf("with %s, the chart sets %s", values, key)
		}
	}
}

func TestHelmChartTakesValuesOfTheFirstChart(t *testing.T) {
	t.Parallel()
	text := render(t, chart, valuesFile(t, `{brokers: {storage: null}, podAnnotations: {restart: 1}, extraVolumeMounts: [{name: data, mountPath: /mnt/again}]}`))
	check.Contains(t, text, `"restart": "1"`)
	check.Equal(t, "mounts of a claim, which the hooks lack", strings.Count(text, "/mnt/again"), 1)
}

func TestHelmChartLeavesTheGroupToOpenShift(t *testing.T) {
	t.Parallel()
	const group = `"fsGroup":`
	check.Contains(t, render(t, chart), group)
	for _, flag := range []string{"--api-versions=security.openshift.io/v1", "--set=podSecurityContext.fsGroup=null"} {
		if strings.Contains(render(t, chart, flag), group) {
			t.Errorf("with %s, a pod has a fixed fsGroup", flag)
		}
	}
}

// helm upgrade --reuse-values renders the new templates with the defaults of the installed chart.
func TestHelmChartWorksWithTheDefaultsOfEarlierCharts(t *testing.T) {
	t.Parallel()
	checksum := regexp.MustCompile(`(revision\W+)[0-9a-f]{16}`) // of the values
	for _, commit := range []string{"5fcbb13", "cd980a53"} {
		mixed := filepath.Join(t.TempDir(), "klamm")
		check.NoError(t, os.CopyFS(mixed, os.DirFS(chart)))
		writeFile(t, mixed+"/values.yaml", check.Output(t, "", "git", "show", commit+":deploy/helm/klamm/values.yaml"))
		for _, flag := range []string{"--set=quorum=combined", "--set=podSecurityContext.runAsUser=2000", securedExample, tiered, trustBundle} {
			if got, want := checksum.ReplaceAllString(render(t, mixed, flag), "$1"), checksum.ReplaceAllString(render(t, chart, flag), "$1"); got != want {
				t.Errorf("with %s and the defaults of %s, the chart renders\n%s\ninstead of\n%s", flag, commit, check.Clip(got), check.Clip(want))
			}
		}
	}
}

func TestHelmChartConfiguresBackup(t *testing.T) {
	t.Parallel()
	check.Equal(t, "a backup by default", strings.Contains(render(t, chart, tiered), "klamm.backup"), false)
	check.Contains(t, render(t, chart, tiered, valuesFile(t, `backup: {intervalMs: 3600000, excludeTopics: 'tmp\..*', sourceUrl: "s3://bucket/old"}`)),
		`\nklamm.backup.interval.ms=3600000\n`, `\nklamm.backup.exclude.topics=tmp\\\\..*\n`, `\nklamm.remote.source.url=s3://bucket/old\n`)
}

func TestHelmChartConfiguresTieredStorage(t *testing.T) {
	t.Parallel()
	check.Equal(t, "tiered storage by default", strings.Contains(render(t, chart), "klamm.remote"), false)
	check.Contains(t, render(t, chart, valuesFile(t, "config: {klamm.remote.s3.secret.access.key: '${file:/vault/s3:key}'}")), "access.key=${file:/vault/s3:key}")
	values := valuesFile(t, `{external: {type: NodePort}, tieredStorage: {endpoint: "https://store:9000", region: north, accessKeyIdKey: id, serviceAccountAnnotations: {role: tiering}}}`)
	for _, quorum := range []string{"combined", "split"} {
		text := render(t, chart, tiered, values, "--set=quorum="+quorum)
		check.Contains(t, text, `\nremote.log.storage.system.enable=true\n`, `\nklamm.remote.url=s3://bucket/a\n`,
			`\nklamm.remote.s3.endpoint=https://store:9000\n`, `\nklamm.remote.s3.region=north\n`, `\nklamm.remote.s3.ca.file=/mnt/shared/remote-ca/ca.crt\n`,
			"mountPath: /mnt/shared/remote-ca,", `secretName: "bucket-ca"`, `annotations: {"role":"tiering"}`)
		// The brokers and the three hooks refer to the keys. Controllers, annotations and arguments do not.
		for part, want := range map[string]int{
			"KAFKA_KLAMM_REMOTE_S3_ACCESS_KEY_ID valueFrom: secretKeyRef: key: id name: bucket-keys":                        4,
			"KAFKA_KLAMM_REMOTE_S3_SECRET_ACCESS_KEY valueFrom: secretKeyRef: key: AWS_SECRET_ACCESS_KEY name: bucket-keys": 4,

			"KAFKA_KLAMM_REMOTE": 8, "access.key": 0, "serviceAccountName: klamm ": 1, "klamm/identity": 1, "ClusterRole": 0,
		} {
			check.Equal(t, quorum+": "+part, strings.Count(strings.Join(strings.Fields(text), " "), part), want)
		}
	}
}

func TestHelmChartHasTheAlerts(t *testing.T) {
	t.Parallel()
	type rules struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	var want rules
	check.NoError(t, yaml.Unmarshal(check.ReadFile(t, checkout+"/deploy/monitoring/alerts.yaml"), &want))
	found := make(map[string]rules)
	for _, object := range decodeAll[struct {
		Kind string
		Spec rules
	}](t, render(t, chart, securedExample, "--show-only=templates/monitoring.yaml")) {
		found[object.Kind] = object.Spec
	}
	if _, ok := found["PodMonitor"]; !ok || len(want.Groups) == 0 || !reflect.DeepEqual(found["PrometheusRule"], want) {
		t.Errorf("the chart has %v, want a PodMonitor and the rules %v", found, want)
	}
}
