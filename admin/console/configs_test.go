package console

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestConfigsShowNoSecretsOfURLs(t *testing.T) {
	var page strings.Builder
	entry := admin.ConfigEntry{Name: "sasl.oauthbearer.jwks.endpoint.url", Value: new("https://u:a/HUSH@host/keys?token=HUSH")}
	if err := configValue(entry).Render(&page); err != nil || strings.Contains(wordsOf(page.String()), "HUSH") || !strings.Contains(wordsOf(page.String()), "@host/keys") {
		t.Errorf("the page has %s, with the error %v", &page, err)
	}
}

func TestConfigsHaveTheirUnits(t *testing.T) {
	var page strings.Builder
	err := configValue(admin.ConfigEntry{Name: "retention.ms", Value: new("604800000")}).Render(&page)
	if err != nil || !strings.Contains(wordsOf(page.String()), "604800000 (7d)") {
		t.Errorf("the page has %s, with the error %v", &page, err)
	}
}
