//go:build integration

package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/integration/internal/topicctltest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// topicctlImage stands in for the published image, which also contains only the static binary.
func topicctlImage(t *testing.T) harness.Image {
	program := topicctltest.Program(t)
	image := harness.Image{Name: "docker.io/segment/topicctl:" + topicctltest.Version, Root: t.TempDir() + "/root"}
	image.Config.Entrypoint = []string{"/bin/topicctl"}
	check.Output(t, "", "install", "-D", program, image.Root+"/bin/topicctl")
	check.NoError(t, os.Mkdir(image.Root+"/etc", 0o755)) // for the kubelet's resolv.conf
	return image
}

func TestTopicctlJobAppliesTheManualsFiles(t *testing.T) {
	image := topicctlImage(t)
	r, page, dir := newRelease(t), topicctltest.Page(t), t.TempDir()
	r.AddImage(image)
	repository := topicctltest.NewRepository(t, dir)
	repository.Edit("cluster.yaml", "node1:9092", "klamm:9092")
	check.NoError(t, os.CopyFS(filepath.Join(dir, "deploy/topicctl"), os.DirFS(checkout+"/deploy/topicctl")))
	scripts := regexp.MustCompile("(?s)```sh\n(kubectl .*?)```").FindAllStringSubmatch(page, -1)
	check.Equal(t, "the page's scripts with kubectl", len(scripts), 2)
	createSecret, runJob := scripts[0][1], scripts[1][1]
	run := func(script string) {
		t.Helper()
		check.Output(t, "", r.Command("env", "-C", dir, "bash", "-eo", "pipefail", "-c", script)...)
	}

	r.issue(certstest.NewCA(t, "ca"), "klamm", "*."+nodesDomain, "klamm", "klamm."+kubetest.Namespace+".svc", "*.kafka.example.com")
	r.Create(monitoringCRDs())
	r.Kubectl("create", "secret", "generic", "klamm-admin", "--from-literal=password=first")
	r.apply("--values="+r.chart+"/examples/secured.yaml", noSettling)
	run(createSecret)
	r.apply("sasl.users[1].name=topicctl,sasl.users[1].secretName=klamm-topicctl")
	for _, command := range regexp.MustCompile(`(?m)^klamm acl add .*`).FindAllString(page, -1) {
		r.klamm(strings.Fields(command)[1:]...)
	}

	run(runJob)
	check.Contains(t, r.klamm("metadata", "history", "shop.orders"), "by User:topicctl", "259200000")
	check.Contains(t, r.klamm("acl", "list", "User:alice"), "shop.orders", "billing")

	repository.Edit("topics.yaml", "4320", "1440")
	repository.Edit("topics.yaml", "partitions: 6", "partitions: 9")
	run(runJob)
	check.Contains(t, r.klamm("metadata", "history", "shop.orders"), "86400000", "CreatePartitions by User:topicctl")
	check.Contains(t, r.Kubectl("logs", "job/klamm-topicctl", "--all-containers"), "No ACLs to create", "Updating existing topic")
}
