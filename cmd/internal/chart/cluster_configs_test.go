package chart

import (
	"context"
	"encoding/json"
	"maps"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// fakeConfigs are the dynamic configs of all brokers.
type fakeConfigs map[string]string

func (f fakeConfigs) Configs(context.Context, admin.ConfigResource) (entries []admin.ConfigEntry, _ error) {
	for name, value := range f {
		entries = append(entries, admin.ConfigEntry{Name: name, Value: &value})
	}
	return entries, nil
}

func (f fakeConfigs) AlterConfigs(_ context.Context, _ admin.ConfigResource, changes admin.ConfigChanges) error {
	for name, value := range changes {
		if delete(f, name); value != nil {
			f[name] = *value
		}
	}
	return nil
}

func TestRolloutUnsetsOnlyTheConfigsThatItHasSet(t *testing.T) {
	const mode, protected = "klamm.balancer.mode", "klamm.policy.protected.topics"
	type values = map[string]string
	for _, test := range []struct {
		name                          string
		applied                       string
		cluster, values, wantedResult values
	}{
		{"no values", "", values{mode: "full"}, nil, values{mode: "full"}},
		{"new values", "", values{mode: "full"}, values{protected: `a\..*`}, values{mode: "full", protected: `a\..*`}},
		{"an operator's change", `{"` + mode + `":"full"}`, values{mode: "off"}, values{mode: "full"}, values{mode: "full"}},
		{"a removed value", `{"` + mode + `":"full"}`, values{mode: "full", protected: "a"}, nil, values{protected: "a"}},
		{"a removed value that an operator has changed", `{"` + protected + `":"a"}`, values{protected: "a|b"}, nil, values{protected: "a|b"}},
	} {
		hook, api := newHook(t, annotated{"configmaps/k-founded": {clusterConfigsAnnotation: test.applied}})
		hook.ClusterConfigs = test.values
		wantError(t, test.name, hook.applyClusterConfigs(t.Context(), fakeConfigs(test.cluster)), "")
		if !maps.Equal(test.cluster, test.wantedResult) {
			t.Errorf("%s: the cluster has %v, want %v", test.name, test.cluster, test.wantedResult)
		}
		var patch kubeapi.Object
		var recorded values
		api.mu.Lock()
		if test.applied != "" || test.values != nil {
			wantError(t, test.name, json.Unmarshal(api.lastBody, &patch), "")
			wantError(t, test.name, json.Unmarshal([]byte(patch.Metadata.Annotations[clusterConfigsAnnotation]), &recorded), "")
		}
		api.mu.Unlock()
		if !maps.Equal(recorded, test.values) {
			t.Errorf("%s: the annotation has %v, want %v", test.name, recorded, test.values)
		}
	}
}

func TestInvalidClusterConfigsFailTheCheck(t *testing.T) {
	for limits, refusal := range map[string]string{"retention.ms=1h..": "", "retention=1..": "retention is not a topic config"} {
		wantError(t, limits, Release{ClusterConfigs: map[string]string{"klamm.policy.config.limits": limits}}.ValidateClusterConfigs(), refusal)
	}
}
