//go:build integration

package install

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const (
	chart       = checkout + "/deploy/helm/klamm"
	helmInstall = "micromamba install -c conda-forge kubernetes-helm"
)

// object has the fields of a ConfigMap, a Service and a StatefulSet that the test acts on.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		PublishNotReadyAddresses bool `yaml:"publishNotReadyAddresses"`
		Selector                 map[string]any

		Replicas            int
		ServiceName         string `yaml:"serviceName"`
		PodManagementPolicy string `yaml:"podManagementPolicy"`
		Template            struct {
			Metadata struct{ Labels map[string]string }
			Spec     podSpec
		}
	}
}

type podSpec struct {
	SecurityContext struct {
		FSGroup int `yaml:"fsGroup"`
	} `yaml:"securityContext"`
	Containers []containerSpec
	Volumes    []struct {
		Name      string
		ConfigMap struct{ Name string } `yaml:"configMap"`
	}
}

type containerSpec struct {
	Image string
	Env   []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	LivenessProbe  probe `yaml:"livenessProbe"`
	ReadinessProbe probe `yaml:"readinessProbe"`
	VolumeMounts   []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type probe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

// release holds the rendered objects by kind and name.
type release map[string]map[string]object

func render(t *testing.T, values string) release {
	t.Helper()
	text := check.Output(t, "", harness.Need(t, "helm", helmInstall), "template", "prod", chart, "--namespace", "streams", "--set", values)
	r := make(release)
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		if err := documents.Decode(&o); errors.Is(err, io.EOF) {
			return r
		} else if check.NoError(t, err); r[o.Kind] == nil {
			r[o.Kind] = make(map[string]object)
		}
		r[o.Kind][o.Metadata.Name] = o
	}
}

// pod is a container of a StatefulSet.
type pod struct {
	*container
	spec   containerSpec
	labels map[string]string
}

// createPod prepares a pod as Kubernetes does.
func (r release) createPod(e *engine, set object, index int) pod {
	name, spec := fmt.Sprint(set.Metadata.Name, "-", index), set.Spec.Template.Spec
	p := pod{spec: spec.Containers[0], labels: set.Spec.Template.Metadata.Labels}
	fields := map[string]string{"metadata.name": name, "metadata.labels['apps.kubernetes.io/pod-index']": strconv.Itoa(index)}
	var env, references []string
	for _, v := range p.spec.Env {
		value := strings.NewReplacer(references...).Replace(v.Value) + fields[v.ValueFrom.FieldRef.FieldPath]
		env, references = append(env, v.Name+"="+value), append(references, "$("+v.Name+")", value)
	}
	names := []string{name}
	// Otherwise the name would appear only once the pod is ready.
	if service := r["Service"][set.Spec.ServiceName]; service.Spec.PublishNotReadyAddresses && p.selectedBy(service) {
		names = append(names, name+"."+set.Spec.ServiceName+".streams.svc.cluster.local")
	}
	p.container = e.create(p.spec.Image, names, env...)
	for _, mount := range p.spec.VolumeMounts {
		dir := p.path(mount.MountPath)
		if mount.Name == "data" { // a new ext4 volume
			check.NoError(e.t, errors.Join(os.Chown(dir, 0, spec.SecurityContext.FSGroup), os.Chmod(dir, 0o775|os.ModeSetgid), os.Mkdir(dir+"/lost+found", 0o700)))
		}
		for _, volume := range spec.Volumes {
			if volume.Name == mount.Name {
				for file, text := range r["ConfigMap"][volume.ConfigMap.Name].Data {
					writeFile(e.t, dir+"/"+file, text)
				}
			}
		}
	}
	return p
}

func (p pod) selectedBy(service object) bool {
	for label, value := range service.Spec.Selector {
		if p.labels[label] != value {
			return false
		}
	}
	return true
}

// status returns the HTTP status of a probe as the kubelet sends it.
func (p pod) status(probe probe) int {
	p.t.Helper()
	for _, port := range p.spec.Ports {
		if port.Name == probe.HTTPGet.Port {
			resp, err := http.Get(fmt.Sprint("http://", p.address, ":", port.ContainerPort, probe.HTTPGet.Path))
			check.NoError(p.t, err)
			resp.Body.Close()
			return resp.StatusCode
		}
	}
	return 0
}

func TestHelmChart(t *testing.T) {
	for _, test := range []struct {
		values        string
		pods, brokers int
	}{
		{"quorum=combined", 3, 3},
		{"quorum=combined,brokers.replicas=1", 4, 4},
		{`quorum=split,config.log\.retention\.ms=604800000`, 6, 3},
	} {
		t.Run(test.values, func(t *testing.T) {
			e := newEngine(t)
			r := render(t, test.values)
			var pods []pod
			var bootstrap []string
			for _, set := range r["StatefulSet"] {
				if set.Spec.PodManagementPolicy != "Parallel" {
					t.Fatalf("%s would wait for its first pod to be ready", set.Metadata.Name)
				}
				for i := range set.Spec.Replicas {
					p := r.createPod(e, set, i)
					if pods = append(pods, p); p.selectedBy(r["Service"]["prod-klamm"]) {
						bootstrap = append(bootstrap, p.address+":9092")
					}
				}
			}
			if len(pods) != test.pods || len(bootstrap) != test.brokers {
				t.Fatalf("%d pods, of which the Service selects %d", len(pods), len(bootstrap))
			}

			// Kubernetes must neither restart nor use the first pod while it waits for the others.
			first := pods[0]
			first.launch()
			first.run("probe", "--live", "--wait", patience.String())
			if live, ready := first.status(first.spec.LivenessProbe), first.status(first.spec.ReadinessProbe); live != 200 || ready != 503 {
				t.Fatalf("without a quorum, liveness is %d and readiness %d", live, ready)
			}
			for _, p := range pods[1:] {
				p.launch()
			}
			for _, p := range pods {
				if p.awaitReady(); p.status(p.spec.ReadinessProbe) != 200 {
					t.Fatalf("%s fails its readiness probe", p.names[0])
				}
			}
			e.expectRollingUpdateToKeepRecords(first.cli, strings.Join(bootstrap, ","))
		})
	}
}

func TestHelmChartRefusesInvalidValues(t *testing.T) {
	harness.Soak(t)
	helm := harness.Need(t, "helm", helmInstall)
	check.Output(t, "", helm, "lint", "--strict", chart)
	for values, want := range map[string]string{
		"quorum=both":                     "quorum",
		"qourum=split":                    "qourum",
		"controllers.replicas=2":          "replicas",
		"quorum=split,brokers.replicas=0": "needs brokers",
		`config.node\.id=1`:               "node.id",
	} {
		if out, err := check.Command(t, helm, "template", chart, "--set", values).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%.500s", values, err, out)
		}
	}
}
