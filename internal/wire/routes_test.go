package wire

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestManualListsTheRoutes(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	table := "| Request | Carrier | Tag | Served by | Needs | Audited |\n|---|---|---|---|---|---|\n"
	for _, r := range Routes {
		node, audited := "Broker", "No"
		if r.OnController {
			node = "Controller"
		}
		if r.Audited {
			audited = "Yes"
		}
		name := strings.ToUpper(r.Name[:1]) + r.Name[1:]
		table += fmt.Sprintf("| %s | %s | %d | %s | %s | %s |\n", name, r.Carrier.Name(), r.Tag, node, r.Needs, audited)
	}
	if !strings.Contains(string(page), table+"\n") {
		t.Errorf("README.md should have this table:\n%s", table)
	}
}
