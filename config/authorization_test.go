package config

import (
	"slices"
	"strings"
	"testing"
)

func TestAuthorizerSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	const enabled = minimal + "authorizer.class.name=" + standardAuthorizer + "\n"
	c, err := loadText(t, enabled+"super.users=User:CN=a,O=b; User:c ;\nallow.everyone.if.no.acl.found=TRUE\nklamm.allow.unsupported=authorizer.class.name", "")
	if err != nil {
		t.Fatal(err)
	}
	if a := c.Authorization; !a.Enabled || !a.AllowIfNoACL || !slices.Equal(a.SuperUsers, []string{"User:CN=a,O=b", "User:c"}) {
		t.Errorf("%+v", a)
	}
	if _, err := loadText(t, enabled+"super.users=admin", ""); err == nil || !strings.Contains(err.Error(), "such as User:admin") {
		t.Errorf("a name without a type: %v", err)
	}
	for text, want := range map[string]string{
		enabled + "super.users=User:a,User:b": "separate principals by semicolons",
		minimal + "super.users=User:a":        "every client has full access",
	} {
		c, err := loadText(t, text, "")
		if err != nil || !slices.ContainsFunc(c.Warnings, func(w Warning) bool { return strings.Contains(w.Text, want) }) {
			t.Errorf("no warning %q: %v", want, err)
		}
	}
}

func TestUnusedSecuritySettingsOnlyWarn(t *testing.T) {
	t.Chdir(t.TempDir())
	const secured = "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT\ninter.broker.listener.name=PLAINTEXT\n"
	for _, line := range []string{"ssl.provider=BCJSSE", "listener.name.plaintext.ssl.client.auth=sometimes"} {
		if c, err := loadText(t, minimal+line, ""); err != nil || len(c.Warnings) == 0 {
			t.Errorf("%s without TLS: %v; want a warning", line, err)
		}
		key, _, _ := strings.Cut(line, "=")
		if _, err := loadText(t, minimal+secured+line, ""); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s with TLS: %v", line, err)
		}
	}
}

func TestControllerListenerOfASecuredNodeNeedsItsProtocol(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := loadText(t, minimal+"listeners=SSL://localhost:9092,CONTROLLER://localhost:9093\ninter.broker.listener.name=SSL", "")
	if err == nil || !strings.Contains(err.Error(), "no security protocol defined for listener CONTROLLER") {
		t.Errorf("got %v", err)
	}
}

func TestZooKeepersAuthorizerIsNeverDropped(t *testing.T) {
	const (
		path       = "../deploy/image/standalone.properties"
		zooKeeper  = "KAFKA_ZOOKEEPER_CONNECT=zk:2181 "
		authorizer = "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer "
	)
	file, err := readProperties(path)
	if err != nil {
		t.Fatal(err)
	}
	load := func(variables string) (*Config, error) {
		env := strings.Fields(variables)
		return loadImage(t.TempDir(), path, file, env, environmentFor(nil, env, nil))
	}
	if c, err := load(zooKeeper + authorizer); err != nil || !c.Authorization.Enabled || c.Authorization.AllowIfNoACL {
		t.Errorf("a node that replaces one for ZooKeeper does not enforce ACLs: %v", err)
	}
	restarted := describeContainer(t, zooKeeper+authorizer, map[string]string{earlierData: "node.id=1\n"})
	if !strings.Contains(restarted, "using the built-in") || !strings.Contains(restarted, "User:ANONYMOUS") {
		t.Errorf("after a restart: %s", restarted)
	}
	if c, err := load(zooKeeper + authorizer + "KAFKA_KLAMM_ALLOW_UNSUPPORTED=authorizer.class.name"); err != nil || c.Authorization.Enabled {
		t.Errorf("a node that may run without an authorizer no longer does: %v", err)
	}
	if _, err := load(zooKeeper + "KAFKA_AUTHORIZER_CLASS_NAME=com.example.AclAuthorizer"); err == nil {
		t.Error("a custom authorizer was accepted")
	}
	_, err = load(authorizer)
	if err == nil || !strings.Contains(err.Error(), "Name the built-in "+standardAuthorizer) || strings.Contains(err.Error(), allowKey) {
		t.Errorf("without ZooKeeper: %v", err)
	}
}
