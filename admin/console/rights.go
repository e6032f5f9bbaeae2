package console

import (
	"errors"
	"net/http"

	g "maragu.dev/gomponents"
)

// The permissions that several pages need. Kafka's errors do not name them.
const (
	describeCluster = "Describe on the cluster"
	readTopic       = "Read on the topic"
)

func (v *viewer) principal() string {
	return choose(v.user == "", "the console's principal", "the user "+v.user)
}

// isDenial reports whether an error is the cluster's denial, and has not been explained yet.
func isDenial(err error) bool {
	_, isExplained := errors.AsType[failure](err)
	return err != nil && !isExplained && failureOf(err).status == http.StatusForbidden
}

// needs adds the missing permission to a denial, and returns other errors as they are.
func (v *viewer) needs(rights string, err error) error {
	if !isDenial(err) || rights == "" {
		return err
	}
	f := failureOf(err)
	f.message = "For this, " + v.principal() + " needs " + rights + ".\n" + f.message
	return f
}

// reason says why a part of a page is missing.
func (v *viewer) reason(rights string, err error) string {
	return choose(isDenial(err), v.principal()+" needs "+rights+".", err.Error())
}

// onlyPermitted ends a page from which the cluster may have left things out without saying so.
func (v *viewer) onlyPermitted(p page) g.Node {
	return g.If(v.user != "" && p.isFiltered, el("small", "Figures cover only the topics and groups on which you have Describe. Others may not be listed."))
}
