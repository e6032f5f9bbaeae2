package config

import "github.com/klamm/klamm/internal/node/starttopics"

// topicList is a list of topics to create.
type topicList struct{}

func (topicList) check(_ string, v Value) error {
	if _, err := starttopics.Parse(v.Text); err != nil {
		return errorf("%v", err)
	}
	return nil
}

func (topicList) String() string { return "with " + starttopics.Syntax + " for each topic" }
