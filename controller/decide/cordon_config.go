package decide

import (
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// checkCordonConfig checks a new value of cordoned.log.dirs. Only a broker knows its paths, so a
// request that bypasses it may keep or remove paths, but add none. Unlike Kafka, it accepts "*"
// and a deletion, which need no such knowledge.
func checkCordonConfig(img *metadata.Image, res metadata.Resource, c *record.Config, env Env) error {
	switch {
	case res.Type != metadata.ResourceBroker || c.Name != "cordoned.log.dirs" || c.Value == nil:
		return nil
	case !img.Level().HasCordonedDirs():
		return protocol.Errorf(protocol.ErrInvalidConfig, "cordoned.log.dirs requires metadata.version 4.3-IV0 or later.")
	case !env.Direct:
		return nil
	}
	allowed := map[string]bool{"": true, "*": true}
	stored, _ := img.Config(res, c.Name)
	for path := range strings.SplitSeq(stored, ",") {
		allowed[strings.TrimSpace(path)] = true
	}
	for path := range strings.SplitSeq(*c.Value, ",") {
		if !allowed[strings.TrimSpace(path)] {
			return protocol.Errorf(protocol.ErrInvalidConfig,
				"A controller cannot check the new entry %s of cordoned.log.dirs. Send the request to the broker.", quotable(path))
		}
	}
	return nil
}
