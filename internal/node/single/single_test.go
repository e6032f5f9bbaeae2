package single

import (
	"net"
	"strings"
	"testing"

	"github.com/klamm/klamm/config/properties"
)

func TestConfigureBindsWhatItAdvertises(t *testing.T) {
	s, err := Configure(Spec{Dir: "/da ta", Listen: "0.0.0.0:0", Settings: []properties.Property{{Key: "num.partitions", Value: "3"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c := s.Config
	if c.Topics.NumPartitions != 3 || c.Dirs.Metadata != "/da ta" || len(c.Unknown) > 0 {
		t.Errorf("%+v %+v, unknown %v", c.Topics, c.Dirs, c.Unknown)
	}
	advertised, bound := c.Listeners.Advertised[0], s.Bound[c.Listeners.Broker[0].Address()]
	if advertised.Host == "0.0.0.0" || advertised.Host == "" || bound == nil || bound.Addr().(*net.TCPAddr).Port != advertised.Port {
		t.Errorf("%+v, bound %v", c.Listeners, s.Bound)
	}
	if _, err := Configure(Spec{Dir: "/data", Listen: c.Listeners.Broker[0].Address()}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("on a bound port: %v", err)
	}
}

func TestConfigureRefusesWrongInput(t *testing.T) {
	if _, err := Configure(Spec{Dir: "/data,2", Listen: "localhost:0"}); err == nil {
		t.Error("a directory with a comma is taken for two")
	}
	for _, listen := range []string{"", "localhost", "localhost:x", "localhost:70000", "a:b:c"} {
		if _, err := Configure(Spec{Dir: "/data", Listen: listen}); err == nil {
			t.Errorf("%q is accepted", listen)
		}
	}
}
