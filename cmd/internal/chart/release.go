package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// Policy says when a ready pod may be stopped.
type Policy string

// The values of rollout.policy.
const (
	CanStop    Policy = "can-stop"
	OneAtATime Policy = "one-at-a-time"
	AllAtOnce  Policy = "all-at-once" // only for a change that needs it, and otherwise CanStop
)

// Release is the state that the values ask for. The chart passes it to the hooks as JSON.
type Release struct {
	Name      string // the prefix of all objects' names
	Instance  string // the name of the Helm release
	Namespace string
	Domain    string // of the pods' DNS names

	Combined             bool // the controllers are brokers too
	Controllers, Brokers int  // the replicas of the two StatefulSets

	// Fixed holds the values that cannot change, as the chart compares them.
	Fixed string
	// Storage holds the storage values of each StatefulSet that the release has, by role.
	Storage map[string]Storage
	// Revision is the checksum that the StatefulSets carry once they have been applied.
	Revision string
	// MinISR is min.insync.replicas if the values set it.
	MinISR string
	// ClusterConfigs are the dynamic configs for all brokers that the values of policy and balancer set.
	ClusterConfigs map[string]string

	Rollback                      bool // set for Check only
	Policy                        Policy
	SettleSeconds, TimeoutSeconds int

	// Users maps the name of each SCRAM user to the file with its password.
	Users map[string]string
	// Inputs maps each Secret or ConfigMap that the pods need, or a key in one, to a directory that
	// has no file while it is missing. It is set for Check only.
	Inputs map[string]string
	// ControllerEnv holds the variables, as NAME=VALUE, in which a controller differs from a broker.
	// A hook has the environment of a broker.
	ControllerEnv []string
}

// Storage describes the claim templates of a StatefulSet.
type Storage struct {
	Text    string // as in the StatefulSet's annotation
	Volumes int
}

// Hook is what Check and Rollout work with.
type Hook struct {
	Release
	API *kubeapi.Client
	// Node is the configuration of a broker of the new revision. It is nil if Missing or Invalid is set.
	Node *config.Config
	// Missing is the result of MissingInputs.
	Missing []string
	// Invalid says why the configuration or the certificate is not valid. It is set for Check only.
	Invalid   error
	KafkaOpts string
	Log       zerolog.Logger
}

const (
	pollInterval   = 500 * time.Millisecond
	maxControllers = 7 // in values.schema.json
)

// member is a place in one of the two StatefulSets.
type member struct {
	controller bool
	index      int
}

func (m member) role() string {
	if m.controller {
		return "controller"
	}
	return "broker"
}

// id returns the node ID: a controller's index, or "10" followed by a broker's.
func (m member) id() int32 {
	if m.controller {
		return int32(m.index)
	}
	id, _ := strconv.ParseInt(fmt.Sprint("10", m.index), 10, 32)
	return int32(id)
}

// memberOf is the inverse of id. It reports false for a node that the chart cannot have started.
func memberOf(id int32) (member, bool) {
	if id >= 0 && id < maxControllers {
		return member{controller: true, index: int(id)}, true
	}
	index, err := strconv.Atoi(strings.TrimPrefix(fmt.Sprint(id), "10"))
	m := member{index: index}
	return m, err == nil && m.id() == id
}

func (r Release) podName(m member) string { return fmt.Sprintf("%s-%s-%d", r.Name, m.role(), m.index) }

func (r Release) host(m member) string { return r.podName(m) + "." + r.Domain }

func (r Release) isBroker(m member) bool { return r.Combined || !m.controller }

// wants reports whether the release has that member.
func (r Release) wants(m member) bool {
	return (m.controller && m.index < r.Controllers) || (!m.controller && m.index < r.Brokers)
}

// members returns the members of StatefulSets with those sizes.
func members(controllers, brokers int) (all []member) {
	for i := range controllers + brokers {
		if i < controllers {
			all = append(all, member{controller: true, index: i})
		} else {
			all = append(all, member{index: i - controllers})
		}
	}
	return all
}

// pod is the state of a member that exists or should exist.
type pod struct {
	member
	name, uid  string
	phase      string // "missing", "terminating", "paused", or else the pod's phase
	ready      bool
	outdated   bool // its StatefulSet has a newer revision, and it is not terminating
	lacksClaim bool // its StatefulSet has a claim template for which it has no volume
	restarts   int
}

func anyReady(pods []pod) bool {
	return slices.ContainsFunc(pods, func(p pod) bool { return p.ready })
}

func (r Release) anyBrokerReady(pods []pod) bool {
	return slices.ContainsFunc(pods, func(p pod) bool { return p.ready && r.isBroker(p.member) })
}

func (r Release) path(group, resource string) string {
	return group + "/namespaces/" + r.Namespace + "/" + resource
}

// The pods and the claims of a release have these labels.
const nameLabel, instanceLabel = "app.kubernetes.io/name", "app.kubernetes.io/instance"

func (r Release) selector() string {
	return "?labelSelector=" + url.QueryEscape(nameLabel+"=klamm,"+instanceLabel+"="+r.Instance)
}

// statefulSets selects by name, because Argo CD and Kustomize can replace an object's own labels.
func (h *Hook) statefulSets(ctx context.Context) (all []kubeapi.StatefulSet, _ error) {
	for _, role := range []string{"controller", "broker"} {
		query := "?fieldSelector=" + url.QueryEscape("metadata.name="+h.Name+"-"+role)
		sets, err := kubeapi.List[kubeapi.StatefulSet](ctx, h.API, h.path("/apis/apps/v1", "statefulsets")+query)
		if err != nil {
			return nil, err
		}
		all = append(all, sets...)
	}
	return all, nil
}

func (r Release) roleOf(set kubeapi.StatefulSet) string {
	return strings.TrimPrefix(set.Metadata.Name, r.Name+"-")
}

var errNotObserved = errors.New("the StatefulSet controller has not seen the latest change")

// observe returns the StatefulSets, and the pods that exist or that one of them is about to create,
// controllers first.
func (h *Hook) observe(ctx context.Context) ([]kubeapi.StatefulSet, []pod, error) {
	sets, err := h.statefulSets(ctx)
	if err != nil {
		return nil, nil, err
	}
	found, err := kubeapi.List[kubeapi.Pod](ctx, h.API, h.path("/api/v1", "pods")+h.selector())
	if err != nil {
		return nil, nil, err
	}
	pods, err := h.combine(sets, found)
	return sets, pods, err
}

func (r Release) combine(sets []kubeapi.StatefulSet, found []kubeapi.Pod) ([]pod, error) {
	const component = "app.kubernetes.io/component"
	byRole := make(map[string]kubeapi.StatefulSet)
	for _, set := range sets {
		if set.Status.ObservedGeneration < set.Metadata.Generation {
			return nil, errNotObserved
		}
		byRole[r.roleOf(set)] = set
	}
	var pods []pod
	for _, p := range found {
		labels := p.Metadata.Labels
		index, err := strconv.Atoi(labels["apps.kubernetes.io/pod-index"])
		m := member{controller: labels[component] == "controller", index: index}
		if err != nil || r.podName(m) != p.Metadata.Name {
			continue // such as a copy that kubectl debug has made
		}
		state := pod{member: m, name: p.Metadata.Name, uid: p.Metadata.UID, phase: p.Status.Phase, ready: p.Ready()}
		if p.Metadata.DeletionTimestamp != "" {
			state.phase = "terminating"
		} else if revision := byRole[m.role()].Status.UpdateRevision; revision != "" && r.wants(m) {
			state.outdated = labels["controller-revision-hash"] != revision
		}
		for _, claim := range byRole[m.role()].Spec.VolumeClaimTemplates {
			state.lacksClaim = state.lacksClaim || !slices.ContainsFunc(p.Spec.Volumes, func(v struct{ Name string }) bool { return v.Name == claim.Metadata.Name })
		}
		for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
			state.restarts += c.RestartCount
		}
		pods = append(pods, state)
	}
	for _, m := range members(byRole["controller"].Spec.Replicas, byRole["broker"].Spec.Replicas) {
		if !slices.ContainsFunc(pods, func(p pod) bool { return p.member == m }) {
			pods = append(pods, pod{member: m, name: r.podName(m), phase: "missing"})
		}
	}
	slices.SortFunc(pods, func(a, b pod) int { return cmp.Compare(a.id(), b.id()) })
	return pods, nil
}
