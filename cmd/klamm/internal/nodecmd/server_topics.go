package nodecmd

import (
	"os"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/node/starttopics"
)

// topicsOverride returns the override that sets klamm.create.topics to the topics of
// KAFKA_CREATE_TOPICS and of --create-topic, or none if there are no topics.
func topicsOverride(flags []string) ([]string, error) {
	topics, err := starttopics.FromEnvironment(os.Environ())
	if err != nil {
		return nil, cli.Usage(err)
	}
	for _, flag := range flags {
		given, err := starttopics.Parse(flag)
		if err == nil && len(given) == 0 {
			return nil, cli.Usagef("--create-topic is empty; expected %s", starttopics.Syntax)
		}
		if err == nil { // it may conflict with an earlier topic
			topics, err = starttopics.Parse(starttopics.Join(append(topics, given...)))
		}
		if err != nil {
			return nil, cli.Usagef("--create-topic: %w; expected %s", err, starttopics.Syntax)
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	return []string{starttopics.Key + "=" + starttopics.Join(topics)}, nil
}
