//go:build integration

package security

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/wire/metadatapage"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

func (w *aclNode) metadataAs(user string, args ...string) (output string, ok bool) {
	w.T.Helper()
	stdout, stderr, ok := harness.Run(w.T, slices.Concat([]string{"metadata", "--command-config", w.security.CommandConfig(user, harness.Password(user))}, args)...)
	return stdout + stderr, ok
}

func TestMetadataLogNeedsEveryPermission(t *testing.T) {
	t.Parallel()
	needed := []string{
		"describe cluster kafka-cluster", "describeconfigs cluster kafka-cluster",
		"describe topic *", "describeconfigs topic *", "describe group *", "describeconfigs group *",
	}
	// User lacksN has all permissions but the Nth.
	users, acls := []string{"viewer", "restricted"}, []string{"deny restricted describe topic payroll~"}
	for i := range needed {
		users = append(users, fmt.Sprint("lacks", i))
	}
	for _, user := range users {
		for i, permission := range needed {
			if user != fmt.Sprint("lacks", i) {
				acls = append(acls, "allow "+user+" "+permission)
			}
		}
	}
	w := startACLNode(t, users)
	w.CreateOn("payroll-2026", []int32{1})
	w.grant(acls...)
	for _, user := range users {
		out, ok := w.metadataAs(user, "show", "-b", w.node.Address, "topics")
		if user == "viewer" && (!ok || !strings.Contains(out, "payroll-2026")) ||
			user != "viewer" && (ok || strings.Contains(out, "payroll") || !strings.Contains(out, "needs "+metadatapage.Permissions)) {
			t.Errorf("%s: success %t: %s", user, ok, out)
		}
	}
	if out, ok := w.metadataAs("viewer", "show", "--bootstrap-controller", w.node.Controller); ok || !strings.Contains(out, "CLUSTER_AUTHORIZATION_FAILED") {
		t.Errorf("the controller, which sends secrets: success %t: %s", ok, out)
	}
}

func (w *aclNode) page(conn *client.Conn, asked metadatapage.Request) (*metadatapage.Page, protocol.Error) {
	w.T.Helper()
	req := kmsg.NewPtrDescribeClusterRequest()
	metadatapage.Call.Ask(req, asked)
	resp := askOn[*kmsg.DescribeClusterResponse](w, conn, req)
	page, err := metadatapage.Call.ReadIfAny(resp)
	check.NoError(w.T, err)
	return page, protocol.Error(resp.ErrorCode)
}

// pages returns all bytes that the broker sends of its log or of a checkpoint. It reports
// false if the broker has deleted the checkpoint.
func (w *aclNode) pages(conn *client.Conn, checkpoint *metadatapage.Checkpoint) (sent []byte, ok bool) {
	w.T.Helper()
	for offset := int64(0); ; {
		page, code := w.page(conn, metadatapage.Request{Checkpoint: checkpoint, Offset: &offset})
		if code != protocol.None || len(page.Batches) == 0 {
			return sent, code == protocol.None
		}
		sent = append(sent, page.Batches...)
		must(batch.Whole(page.Batches, func(b batch.Batch) error {
			offset = b.NextOffset()
			return nil
		}))
	}
}

func TestSecretsNeverLeaveTheBroker(t *testing.T) {
	t.Parallel()
	const password = "the-keystore-password"
	w := startACLNode(t, nil, "metadata.log.max.record.bytes.between.snapshots=1000")
	login := []string{"-b", w.node.Address, "--command-config", w.security.CommandConfig("admin", harness.Password("admin"))}
	harness.MustRun(t, append([]string{"config", "set", "brokers/1", "listener.name.other.ssl.keystore.password=" + password}, login...)...)
	harness.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](w.World, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "carol", Mechanism: 1, Iterations: 4096, Salt: []byte("the salt of carol"), SaltedPassword: bytes.Repeat([]byte{7}, 32)},
	}})
	w.CreateOn("padding", slices.Repeat([][]int32{{1}}, 30)...)
	w.awaitBroker()
	credential, ok := must(inspect.Load(w.node.Data(), inspect.At{})).ScramCredential("carol", 1)
	if !ok {
		t.Fatal("carol has no credential")
	}

	conn := w.connect("admin", false)
	log, _ := w.pages(conn, nil)
	var checkpoint []byte
	w.Await("a checkpoint with the credential", func() bool {
		if extent, _ := w.page(conn, metadatapage.Request{}); len(extent.Checkpoints) > 0 {
			checkpoint, ok = w.pages(conn, &extent.Checkpoints[len(extent.Checkpoints)-1])
		}
		return ok && bytes.Contains(checkpoint, []byte("carol"))
	})
	for name, sent := range map[string][]byte{"log": log, "checkpoint": checkpoint} {
		if !bytes.Contains(sent, []byte("carol")) || !bytes.Contains(sent, []byte("ssl.keystore.password")) {
			t.Errorf("the %s lacks the records that have secrets", name)
		}
		for _, secret := range [][]byte{[]byte(password), credential.Salt, credential.StoredKey, credential.ServerKey} {
			if bytes.Contains(sent, secret) {
				t.Errorf("the %s reveals %q", name, secret)
			}
		}
	}
	if out, _ := w.metadataAs("admin", "show", "--bootstrap-controller", w.node.Controller, "--show-secrets", "configs"); !strings.Contains(out, password) {
		t.Errorf("the controller's log lacks the password:\n%s", out)
	}

	for _, offset := range []int64{-1, 1 << 60} {
		if _, code := w.page(conn, metadatapage.Request{Offset: &offset}); code != protocol.ErrOffsetOutOfRange {
			t.Errorf("offset %d: %v", offset, code)
		}
	}
	malformed := kmsg.NewPtrDescribeClusterRequest()
	malformed.UnknownTags.Set(10_000, []byte("{"))
	if code := protocol.Error(askOn[*kmsg.DescribeClusterResponse](w, conn, malformed).ErrorCode); code != protocol.ErrInvalidRequest {
		t.Errorf("a malformed request: %v", code)
	}
}
