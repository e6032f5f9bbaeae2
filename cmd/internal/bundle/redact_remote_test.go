package bundle

import (
	"strings"
	"testing"
)

func TestKeysOfTheRemoteStoreAreHidden(t *testing.T) {
	for _, text := range []string{
		setting("klamm.remote.s3.access.key.id", "HUSH"),
		setting("klamm.remote.s3.secret.access.key", "HUSH"),
		setting("klamm.remote.source.s3.access.key.id", "HUSH"),
		setting("klamm.remote.source.s3.secret.access.key", "HUSH"),
		setting("klamm.remote.source.s3.endpoint", "https://id:a/HUSH@host"),
		"KAFKA_KLAMM_REMOTE_SOURCE_S3_ACCESS_KEY_ID=HUSH",
		setting("rsm.config.storage.aws.access.key.id", "HUSH"),
		setting("rsm.config.storage.azure.sas.token", "HUSH"),
		setting("rsm.config.storage.s3.endpoint.url", "https://id:a/HUSH@host"),
		"--override klamm.remote.s3.access.key.id=HUSH",
		"KAFKA_KLAMM_REMOTE_S3_SECRET_ACCESS_KEY=HUSH",
	} {
		if got := string(redact([]byte(text))); strings.Contains(got, "HUSH") {
			t.Errorf("the bundle has %s", got)
		}
	}
}
