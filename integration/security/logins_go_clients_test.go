//go:build integration

package security

import (
	"context"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	franzoauth "github.com/twmb/franz-go/pkg/sasl/oauth"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/sasl"
)

// franzLogin uses klamm's own GSSAPI client, since franz-go's is a separate module.
func (s *site) franzLogin(a attempt) franzsasl.Mechanism {
	switch a.mechanism {
	case plain:
		return franzplain.Auth{User: "alice", Pass: password}.AsMechanism()
	case scram256:
		return franzscram.Auth{User: "alice", Pass: password}.AsSha256Mechanism()
	case scram512:
		return franzscram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()
	case oauth:
		return franzoauth.Oauth(func(context.Context) (franzoauth.Auth, error) {
			return franzoauth.Auth{Token: s.provider.Token("alice", nil)}, nil
		})
	}
	return s.klammLogin(s.properties(a))
}

func (s *site) klammLogin(properties map[string]string) franzsasl.Mechanism {
	login, err := sasl.NewClient(sasl.ClientConfig{
		Mechanism: properties["sasl.mechanism"], Get: config.FromMap(properties),
		Properties: sasl.Properties{"java.security.krb5.conf": s.kdc.path("krb5.conf")},
	})
	check.NoError(s.t, err)
	return login
}

func (s *site) franz(a attempt, opts ...kgo.Opt) *kgo.Client {
	all := []kgo.Opt{kgo.SeedBrokers(s.addresses[a.listener])}
	if a.usesTLS() {
		all = append(all, kgo.DialTLSConfig(s.tls(a)))
	}
	if a.mechanism != "" {
		all = append(all, kgo.SASL(s.franzLogin(a)))
	}
	client, err := kgo.NewClient(append(all, opts...)...)
	check.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// ping logs in on a new connection.
func (s *site) ping(login franzsasl.Mechanism) error {
	client := s.franz(attempt{listener: saslSSL}, kgo.SASL(login))
	defer client.Close()
	return client.Ping(s.Within())
}

func withFranz(s *site, a attempt) string {
	client := s.franz(a, kgo.ConsumeTopics(a.topic()), kgo.FetchMaxWait(50*time.Millisecond))
	defer client.Close()
	check.NoError(s.t, client.ProduceSync(s.Within(), &kgo.Record{Topic: a.topic(), Value: []byte(a.topic())}).FirstErr())
	fetches := client.PollRecords(s.Within(), 1)
	check.NoError(s.t, fetches.Err())
	return string(fetches.Records()[0].Value)
}

// withSarama sends passwords in bare frames after SaslHandshake v0 on the listener without TLS.
// It cannot do so for GSSAPI: it would omit the handshake, which Kafka 4 requires.
func withSarama(s *site, a attempt) string {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes, cfg.Consumer.MaxWaitTime = true, 100*time.Millisecond
	if cfg.Net.TLS.Enable = a.usesTLS(); a.usesTLS() {
		cfg.Net.TLS.Config = s.tls(a)
	}
	login := &cfg.Net.SASL
	login.Enable, login.Mechanism, login.User, login.Password = a.mechanism != "", sarama.SASLMechanism(a.mechanism), "alice", password
	if !a.usesTLS() && a.mechanism != oauth && a.mechanism != gssapi {
		login.Version, cfg.ApiVersionsRequest = sarama.SASLHandshakeV0, false
	}
	login.TokenProvider = saramaToken(s.provider.Token("alice", nil))
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &saramaScram{hash: map[string]xdg.HashGeneratorFcn{scram256: xdg.SHA256, scram512: xdg.SHA512}[a.mechanism]}
	}
	login.GSSAPI = sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: s.kdc.keytab("alice"), KerberosConfigPath: s.kdc.path("krb5.conf"),
		ServiceName: "kafka", Username: "alice", Realm: realm, DisablePAFXFAST: true,
	}
	client, err := sarama.NewClient([]string{s.addresses[a.listener]}, cfg)
	if err != nil {
		s.t.Fatalf("%s: %v", a.topic(), err)
	}
	defer client.Close()
	producer, err := sarama.NewSyncProducerFromClient(client)
	check.NoError(s.t, err)
	defer producer.Close()
	_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: a.topic(), Value: sarama.StringEncoder(a.topic())})
	check.NoError(s.t, err)
	consumer, err := sarama.NewConsumerFromClient(client)
	check.NoError(s.t, err)
	partition, err := consumer.ConsumePartition(a.topic(), 0, sarama.OffsetOldest)
	check.NoError(s.t, err)
	defer partition.Close()
	select {
	case message := <-partition.Messages():
		return string(message.Value)
	case <-s.Within().Done():
		return "nothing"
	}
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t), Extensions: map[string]string{"trace": "1"}}, nil
}

type saramaScram struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

func (c *saramaScram) Begin(user, password, authorizationID string) error {
	client, err := c.hash.NewClient(user, password, authorizationID)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
