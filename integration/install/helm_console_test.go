//go:build integration

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

const (
	withConsole       = "--set=console.enabled=true"
	sharedConsole     = withConsole + ",console.tlsSecretName=console-tls,console.allowFrom[0].podSelector.matchLabels.app=proxy"
	consoleDeployment = "Deployment/klamm-console"
)

func TestHelmChartAddsTheConsoleAndChangesNothingElse(t *testing.T) {
	t.Parallel()
	before, after := renderObjects(t, securedExample), renderObjects(t, securedExample, sharedConsole)
	for key, object := range before {
		check.Equal(t, key, after[key].at(), object.at())
	}
	check.Equal(t, "added objects", len(after)-len(before), 3)
	const labels = "map[app.kubernetes.io/instance:klamm app.kubernetes.io/name:klamm-console]"
	check.Equal(t, "the pod's labels", after[consoleDeployment].pod("metadata", "labels"), labels)
	check.Equal(t, "the Service's selector", after["Service/klamm-console"].at("spec", "selector"), labels)
	check.Contains(t, after["NetworkPolicy/klamm-console"].at("spec"), labels, "app:proxy", "port:8080")
}

func TestHelmChartGivesTheConsoleOnlyTheBrokersCA(t *testing.T) {
	t.Parallel()
	extras := valuesFile(t, "{extraEnv: [{name: A, value: b}], extraVolumes: [{name: keytab, secret: {secretName: keytab}}]}")
	for flag, volumes := range map[string]string{
		tiered:      "[map[name:klamm-trust secret:map[items:[map[key:ca.crt path:ca.crt]] secretName:klamm-tls]]]",
		trustBundle: "[map[configMap:map[items:[map[key:ca.crt path:ca.crt]] name:trust] name:klamm-trust]]",
	} {
		objects := renderObjects(t, securedExample, extras, withConsole, flag)
		console := objects[consoleDeployment]
		check.Equal(t, "volumes", console.pod("spec", "volumes"), volumes)
		check.Equal(t, "variables", console.pod("spec", "containers", 0, "env"), "")
		check.Equal(t, "a token", console.pod("spec", "automountServiceAccountToken"), "false")
		check.Contains(t, console.pod("spec", "containers", 0, "args"), "--login", "--listen=127.0.0.1:8080")
		check.Equal(t, "a Service", objects["Service/klamm-console"] != nil, false)
	}
}

func TestHelmChartRefusesAnOpenOrUnusableConsole(t *testing.T) {
	t.Parallel()
	const sasl = "tls.secretName=nodes,sasl.enabled=true,"
	for values, want := range map[string]string{
		"console.replicas=2":                                    "replicas",
		"console.tlsSecretName=a":                               "without a login",
		"console.trustedProxies={10.0.0.0/8,fd00::/8}":          "needs a login",
		"console.allowAnonymous=true,console.allowChanges=true": "remote changes need a login",
		"console.hosts={a}":                                     "console.hosts has no effect",
		"console.allowAnonymous=true,console.hosts={a:443}":     "hosts",
		"console.pathPrefix=/a b":                               "pathPrefix",
		"console.podLabels.klamm/broker=a":                      "selects pods by the label",
		`config.listener\.security\.protocol\.map=BROKER:SSL`:   "needs BROKER:PLAINTEXT",
		sasl + "console.trustedProxies={10.0.0.0/33}":           "trustedProxies",
		sasl + "console.tlsSecretName=nodes":                    "the brokers' key",
		sasl + "console.allowAnonymous=true":                    "conflicts with sasl.enabled",
		sasl + "tls.clientAuth=required":                        "no client certificate",
	} {
		// The error also quotes the command, which has the values.
		_, err := helm(t, "template", chart, withConsole, "--set="+values)
		if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), values, ""), want) {
			t.Errorf("%s: want %q in: %v", values, want, err)
		}
	}
}

// helm upgrade --reuse-values renders the new templates with the defaults of the installed chart.
func TestHelmChartHasTheConsoleWithTheDefaultsOfEarlierCharts(t *testing.T) {
	t.Parallel()
	const only = "--show-only=templates/console.yaml"
	local, shared := render(t, chart, only, withConsole), render(t, chart, only, securedExample, sharedConsole)
	for _, commit := range []string{"5fcbb13", "bfd54c24"} {
		mixed := filepath.Join(t.TempDir(), "klamm")
		check.NoError(t, os.CopyFS(mixed, os.DirFS(chart)))
		writeFile(t, mixed+"/values.yaml", check.Output(t, "", "git", "show", commit+":deploy/helm/klamm/values.yaml"))
		check.Equal(t, "the console on localhost after "+commit, render(t, mixed, only, withConsole), local)
		check.Equal(t, "the shared console after "+commit, render(t, mixed, only, securedExample, sharedConsole), shared)
	}
}
