package chart

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// MissingInputs returns the keys of Inputs whose objects do not exist.
func (r Release) MissingInputs() (missing []string, _ error) {
	for _, source := range slices.Sorted(maps.Keys(r.Inputs)) {
		entries, err := os.ReadDir(r.Inputs[source])
		if err != nil {
			return nil, fmt.Errorf("look for %s: %w", source, err)
		}
		// The kubelet's own entries begin with two dots.
		if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") }) {
			missing = append(missing, source)
		}
	}
	return missing, nil
}

// checkInputs accepts missing inputs only while no pod is ready, as in an installation. They may
// come with the release. The checks that need them protect running nodes, and so have nothing to do.
func (h *Hook) checkInputs(pods []pod) error {
	missing := strings.Join(h.Missing, ", ")
	switch {
	case missing == "":
		_, err := h.passwords()
		return err
	case anyReady(pods):
		return fmt.Errorf("cannot check the change against the running nodes without %s. Correct the values, or create what is missing. "+
			"If it is part of the release, deploy it with the present values first. An empty one in extraVolumes needs optional: true", missing)
	}
	h.Log.Warn().Str("missing", missing).Msg("the pods will wait for a Secret or a ConfigMap, and the rollout will check the configuration")
	return nil
}
