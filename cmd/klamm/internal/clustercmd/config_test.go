package clustercmd

import "testing"

func TestConfigResourceForms(t *testing.T) {
	for text, want := range map[string]string{
		"orders": "topics/orders", "orders-0": "topics/orders-0", "/topics/orders": "topics/orders", "/configs/topics/orders": "topics/orders",
		"configs/brokers/<default>": "brokers", "brokers": "brokers", "configs/groups/a%2Fb": "groups/a/b", "groups/a%2Fb": "groups/a%2Fb",
		"": "", "1": "", "topics": "", "group": "", "a=1": "", "orders/0": "",
	} {
		if got, err := parseConfigResource(text); (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%q is %v, %v; want %q", text, got, err, want)
		}
	}
}
