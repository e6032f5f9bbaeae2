package config

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/config/properties"
)

const (
	remoteOn  = remoteSystemKey + "=true "
	ownStore  = remoteOn + "klamm.remote.url=s3://b/p "
	fromAiven = remoteOn + remotePluginKey + "=" + aivenPlugin + " rsm.config.storage.s3.bucket.name=aiven rsm.config.key.prefix=x/y/ "
)

func TestRemoteAtTheStart(t *testing.T) {
	for _, test := range []struct{ settings, result, text string }{
		{"", "off", ""},
		{ownStore, "on", "s3://b/p"},
		{remoteOn + "klamm.remote.url=file:///srv/a@b", "on", "file:///srv/a@b"},
		{fromAiven, "on", "s3://aiven/x/y"},
		{fromAiven + "klamm.remote.url=s3://b", "on", "s3://b"},
		{ownStore + S3AccessKeyIDKey + "=HUSH " + S3SecretKey + "=HUSH", "on", ""},
		{remoteOn, "off", "tiered storage is off: it needs klamm.remote.url"},
		{"klamm.remote.url=s3://b", "off", "is not true"},
		{fromAiven + "rsm.config.encryption.enabled=true", "off", "does not encrypt"},
		{fromAiven + "rsm.config.storage.backend.class=Gcs", "off", "cannot load Java classes"},
		{fromAiven + "rsm.config.storage.s3.endpoint.url=http://a:HUSH@h", "off", "credentials"},
		{ownStore + "rsm.config.encryption.enabled=true", "refused", "does not encrypt"},
		{ownStore + remotePluginKey + "=Other", "refused", "cannot load Java classes"},
		{ownStore + S3SecretKey + "=HUSH", "refused", "it needs " + S3AccessKeyIDKey},
		{ownStore + S3AccessKeyIDKey + "=HUSH", "refused", "it needs " + S3SecretKey},
		{ownStore + S3EndpointKey + "=host:9000", "refused", "expected https://"},
		{ownStore + S3EndpointKey + "=http://h:99999", "refused", "expected https://"},
		{ownStore + S3EndpointKey + "=http://h?key=HUSH", "refused", "credentials"},
		{ownStore + S3CAFileKey + "=/ca\\ ssl.key.password=HUSH", "refused", "backslash"},
		{remoteOn + aivenBucketKey + "=aiven " + aivenPrefixKey + "=x\\ ssl.key.password\t=HUSH", "off", "backslash"},
		{ownStore + "klamm.remote.delete.delay.ms=999", "refused", "at least 1000"},
		{ownStore + BackupIntervalKey + "=60000 " + BackupExcludeKey + "=tmp-.*|x{1,2}", "on", ""},
		{BackupIntervalKey + "=60000", "refused", "a backup needs"},
		{remoteOn + BackupIntervalKey + "=60000", "refused", "a backup needs"},
		{ownStore + BackupIntervalKey + "=60", "refused", "0, or at least 100"},
		{ownStore + backupHourlyKey + "=604800000 " + backupDailyKey + "=86400000", "refused", "it is below " + backupHourlyKey},
		{ownStore + backupHourlyKey + "=86400000 " + backupDailyKey + "=86400000", "on", ""},
		{ownStore + backupHourlyKey + "=604800000", "on", ""},
		{ownStore + BackupExcludeKey + "=a,b", "refused", "separate alternatives"},
		{ownStore + BackupExcludeKey + "=*", "refused", "regexp"},
		{ownStore + RemoteSourceURLKey + "=s3://a:HUSH@b", "refused", "credentials"},
		{"klamm.remote.url=s3://a:HUSH/x@b", "refused", "credentials"},
		{ownStore + RemoteSourceURLKey + "=s3://c " + sourceEndpointKey + "=http://h " + sourceAccessKey + "=HUSH " + sourceSecretKey + "=HUSH", "on", ""},
		{ownStore + RemoteSourceURLKey + "=s3://c " + sourceEndpointKey + "=http://a:HUSH@h", "refused", "credentials"},
		{ownStore + sourceEndpointKey + "=http://h", "refused", "it needs " + RemoteSourceURLKey},
		{ownStore + sourceSecretKey + "=HUSH", "refused", "it needs " + sourceAccessKey},
		{ownStore + sourceCAFileKey + "=/ca\\ " + sourceSecretKey + "=HUSH", "refused", "backslash"},
		{ownStore + S3EncryptionKey + "=aws:kms " + S3KMSKey + "=alias/k", "on", ""},
		{ownStore + S3KMSKey + "=alias/k", "refused", "it needs " + S3EncryptionKey},
		{"klamm.remote.url=file://relative", "refused", "expected s3://"},
		{"klamm.remote.url=s3://b/../c", "refused", "the path"},
	} {
		props, err := properties.Parse(strings.NewReader(minimal + strings.ReplaceAll(test.settings, " ", "\n")))
		if err != nil {
			t.Fatal(err)
		}
		c, err := Parse("server.properties", props)
		result, text := "refused", fmt.Sprint(err)
		if err == nil {
			result, text = map[bool]string{true: "on", false: "off"}[c.Remote.Enabled], fmt.Sprintf("%+v %v", c.Remote, c.Warnings)
		}
		if result != test.result || !strings.Contains(text, test.text) || strings.Contains(text, "HUSH") {
			t.Errorf("%s: %s, %s; want %s, %s", test.settings, result, text, test.result, test.text)
		}
	}
}

func TestRemoteSynonymsAndSecrets(t *testing.T) {
	text := minimal + strings.ReplaceAll(fromAiven, " ", "\n")
	for key, value := range map[string]string{S3EndpointKey: "http://h:1", S3RegionKey: "r", S3AccessKeyIDKey: "id", S3SecretKey: "key"} {
		text += aivenSynonyms[key] + "=" + value + "\n"
		if secret := key == S3AccessKeyIDKey || key == S3SecretKey; IsSecret(key) != secret || IsSecret(aivenSynonyms[key]) != secret {
			t.Errorf("%s and its synonym: want secret %t", key, secret)
		}
		if ValidateDynamic(map[string]string{key: value}, true, Layers{}) == nil {
			t.Errorf("%s can be set dynamically", key)
		}
	}
	want := Remote{
		Enabled: true, URL: "s3://aiven/x/y", Endpoint: "http://h:1", Region: "r", AccessKeyID: "id", SecretAccessKey: "key",
		DeleteDelay: 24 * time.Hour, TaskInterval: 30 * time.Second, AuditBytesPerSecond: 1 << 20, AuditInterval: 7 * 24 * time.Hour,
	}
	if c := parseText(t, text); c.Remote != want || len(c.Warnings) > 0 {
		t.Errorf("%#v, %v", c.Remote, c.Warnings)
	}
}

func TestUploadDue(t *testing.T) {
	for _, test := range []struct {
		configs   string
		age, size int64
		due       bool
	}{
		{"", 0, 0, true},
		{"remote.copy.lag.ms=10", 9, 1 << 40, false},
		{"remote.copy.lag.ms=10", 10, 0, true},
		{"remote.copy.lag.ms=10", -1, 0, true},
		{"remote.copy.lag.ms=10 remote.copy.lag.bytes=0", 0, 0, true},
		{"remote.copy.lag.ms=10 retention.bytes=5", 0, 4, false},
		{"remote.copy.lag.ms=10 retention.bytes=5", 0, 5, true},
		{"remote.copy.lag.ms=-1 local.retention.ms=7", 6, 0, false},
		{"remote.copy.lag.ms=-1 local.retention.ms=7", 7, 0, true},
		{"remote.copy.lag.ms=-1 retention.ms=-1", 1 << 40, 1 << 40, false},
	} {
		configs := make(map[string]string)
		for word := range strings.FieldsSeq(test.configs) {
			key, value, _ := strings.Cut(word, "=")
			configs[key] = value
		}
		if got := ResolveTopic(Layers{Topic: FromMap(configs)}).Remote.UploadDue(test.age, test.size); got != test.due {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestStaticDefaultDoesNotCompactATieredTopic(t *testing.T) {
	topic := ResolveTopic(Layers{
		Topic:  FromMap(map[string]string{"remote.storage.enable": "true"}),
		Static: FromMap(map[string]string{"log.cleanup.policy": "compact"}),
	})
	if topic.Compact || topic.Delete || !topic.Remote.Enabled {
		t.Errorf("%+v", topic)
	}
}

func FuzzStoreAddress(f *testing.F) {
	for _, seed := range []string{"s3://b/p", "file:///a@b", "https://h:1/", "s3://a:b@c"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if checkStoreURL(text) != nil && checkStoreEndpoint(text, S3AccessKeyIDKey, S3SecretKey) != nil {
			return
		}
		if u, err := url.Parse(text); err != nil || u.User != nil || u.RawQuery != "" {
			t.Errorf("%q is accepted", text)
		}
	})
}
