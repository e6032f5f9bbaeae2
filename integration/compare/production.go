package main

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The load that production runs: clients and replication use TLS and SCRAM, and ACLs apply. The
// suite itself uses the plain text listener, as a super user.
const (
	productionPartitions = 100
	productionGroups     = 3
	clientConfigFile     = "client.properties"

	brokerUser, clientUser = "broker", "application"
	password               = "not a secret"
	scramIterations        = 4096
)

// productionRates begin with a rate that Kafka sustains, because it is warmed up with the first.
var productionRates = []int{1000, 2500, 5000, 10_000, 20_000}

func production(on *setup, d *driver) caseGroup {
	g := clientGroup("production", d)
	g.curve = true
	for _, rate := range productionRates {
		load := clientLoad{driver: d, topics: g.topics, producers: 1, rate: rate, production: true}
		g.cases = append(g.cases, suiteCase{
			name: fmt.Sprintf("Secured, %s records/s", thousands(rate)), setup: on, run: load.run, offered: rate,
			duration: 10 * time.Second, warmup: 6 * time.Second, cost: cpuPerRecord,
			measures: []measure{recordCost, {metric: endToEnd.metric, label: endToEnd.label, latency: true, withoutRatio: true}},
		})
	}
	return g
}

func scramLogin(user string) string {
	return fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";`, user, password)
}

// securedSettings add a listener to each node. The launchers replace @INDEX@, so port must end in 0.
func securedSettings(dir string, port int) []string {
	address := func(offset int) string { return fmt.Sprintf("localhost:%d@INDEX@", (port+offset)/10) }
	brokers := "PLAINTEXT://" + address(0) + ",SECURED://" + address(tlsPortOffset)
	return []string{
		"listeners=" + brokers + ",CONTROLLER://" + address(100), "advertised.listeners=" + brokers,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURED:SASL_SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=SECURED",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + filepath.Join(dir, keyStoreFile),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + filepath.Join(dir, caFile), "ssl.cipher.suites=" + cipherSuite,
		"sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
		"listener.name.secured.scram-sha-256.sasl.jaas.config=" + scramLogin(brokerUser),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:" + brokerUser,
	}
}

// secure creates the users and ACLs of a cluster with securedSettings, and its clients' configuration.
func (tg *target) secure(dir string) error {
	config := strings.Join([]string{
		"bootstrap.servers=localhost:" + strconv.Itoa(portOf(tg.boot[0])+tlsPortOffset),
		"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256", "sasl.jaas.config=" + scramLogin(clientUser),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + filepath.Join(dir, caFile),
	}, "\n")
	if err := os.WriteFile(filepath.Join(tg.dir, clientConfigFile), []byte(config), 0o600); err != nil {
		return err
	}
	c, err := dialAny(tg.boot, suiteTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.createUsers(brokerUser, clientUser); err != nil {
		return err
	}
	return c.allowClients()
}

func (c *conn) createUsers(names ...string) error {
	const scramSHA256 = 1
	salt := []byte("compare")
	salted, err := pbkdf2.Key(sha256.New, password, salt, scramIterations, sha256.Size)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, name := range names {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: scramSHA256, Iterations: scramIterations, Salt: salt, SaltedPassword: salted,
		})
	}
	resp, err := c.call(req)
	if err != nil {
		return err
	}
	for _, r := range resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("create user %s: %w", r.User, err)
		}
	}
	return nil
}

// allowClients lets the clients' user write and read the suite's topics, in the suite's groups.
func (c *conn) allowClients() error {
	allow := func(resource kmsg.ACLResourceType, operation kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
		return kmsg.CreateACLsRequestCreation{
			ResourceType: resource, ResourceName: namePrefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:" + clientUser, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
	}
	resp, err := c.call(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{
		allow(kmsg.ACLResourceTypeTopic, kmsg.ACLOperationWrite),
		allow(kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead),
		allow(kmsg.ACLResourceTypeGroup, kmsg.ACLOperationRead),
	}})
	if err != nil {
		return err
	}
	for _, r := range resp.(*kmsg.CreateACLsResponse).Results {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("create an ACL: %w", err)
		}
	}
	return nil
}
