package config

import "github.com/klamm/klamm/internal/node/starttopics"

// Startup are the settings that matter only while a node starts.
type Startup struct {
	// CreateTopics is the value of klamm.create.topics. Default: none.
	CreateTopics string
	// FormatEmptyDirs (klamm.format.empty.dirs) lets CLUSTER_ID format an empty directory beside used
	// ones. Default false.
	FormatEmptyDirs bool
	// ImageDefaults (klamm.image.defaults) is set in the container image's own files.
	ImageDefaults bool
	// AllowUnsupported (klamm.allow.unsupported) lists the keys whose guards do not stop the start.
	AllowUnsupported []string
}

func (r *reader) startup() Startup {
	return Startup{
		CreateTopics:     r.text(starttopics.Key),
		FormatEmptyDirs:  r.flag("klamm.format.empty.dirs"),
		ImageDefaults:    r.flag(imageDefaultsKey),
		AllowUnsupported: r.list(allowKey),
	}
}

// topicList is a list of topics to create.
type topicList struct{}

func (topicList) check(_ string, v Value) error {
	if _, err := starttopics.Parse(v.Text); err != nil {
		return errorf("%v", err)
	}
	return nil
}

func (topicList) String() string { return "with " + starttopics.Syntax + " for each topic" }
