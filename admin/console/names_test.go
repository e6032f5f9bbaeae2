package console

import (
	"strings"
	"testing"
)

func TestNamesBreakOnlyAfterSeparators(t *testing.T) {
	long := strings.Repeat("x", longWord+1)
	for name, want := range map[string]string{
		"orders-0":                            `<span class="whole">orders-0</span>`,
		"prod.payments.transactions-v1":       "prod.<wbr>payments.<wbr>transactions-<wbr>v1",
		"__transaction_state_of__others":      "__transaction_<wbr>state_<wbr>of__<wbr>others",
		"a.b c.d <größe>.<größe>.<größe> e":   "a.b c.d &lt;größe&gt;.<wbr>&lt;größe&gt;.<wbr>&lt;größe&gt; e",
		"at (2026-01-31T12:00:00.250Z):":      `at <span class="whole">(2026-01-31T12:00:00.250Z):</span>`,
		"PaymentsSettlementReconciliationJob": `<span class="anywhere">Payments<wbr>Settlement<wbr>Reconciliation<wbr>Job</span>`,
		"a." + long:                           `a.<wbr><span class="anywhere">` + long + "</span>",
	} {
		if got := markupOf(t, named(name)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
