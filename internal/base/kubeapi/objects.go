package kubeapi

import "slices"

// The types in this file have only the fields that klamm uses.

// Metadata is what all objects have.
type Metadata struct {
	Name              string            `json:"name"`
	Namespace         string            `json:"namespace,omitempty"`
	UID               string            `json:"uid,omitempty"`
	Generation        int64             `json:"generation,omitempty"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
	OwnerReferences   []OwnerReference  `json:"ownerReferences,omitempty"`
}

// OwnerReference names an owner. Kubernetes deletes an object once all its owners are gone.
type OwnerReference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	UID        string `json:"uid"`
}

// Object is a ConfigMap, an Eviction, or any object of which only the metadata matters.
type Object struct {
	APIVersion    string            `json:"apiVersion"`
	Kind          string            `json:"kind"`
	Metadata      Metadata          `json:"metadata"`
	Data          map[string]string `json:"data,omitempty"`
	DeleteOptions *DeleteOptions    `json:"deleteOptions,omitempty"`
}

// DeleteOptions is the body of a DELETE.
type DeleteOptions struct {
	Preconditions     Preconditions `json:"preconditions,omitzero"`
	PropagationPolicy string        `json:"propagationPolicy,omitempty"`
}

// Preconditions keep a request from deleting a newer object with the same name.
type Preconditions struct {
	UID string `json:"uid"`
}

// StatefulSet is apps/v1's.
type StatefulSet struct {
	Metadata Metadata
	Spec     struct {
		Replicas             int
		UpdateStrategy       struct{ Type string }
		VolumeClaimTemplates []struct{ Metadata Metadata }
	}
	Status struct {
		ObservedGeneration int64
		UpdateRevision     string
	}
}

// Pod is v1's.
type Pod struct {
	Metadata Metadata
	Spec     struct{ Volumes []struct{ Name string } }
	Status   struct {
		Phase                                    string
		Conditions                               []Condition
		InitContainerStatuses, ContainerStatuses []struct{ RestartCount int }
	}
}

// Condition is an entry of an object's status.
type Condition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
}

// Ready reports whether the pod passes its readiness probe, and is not being deleted.
func (p Pod) Ready() bool {
	return p.Metadata.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, Condition{"Ready", "True"})
}

// Node is v1's.
type Node struct {
	Metadata Metadata
	Status   struct {
		Addresses []struct{ Type, Address string }
	}
}

// Service is v1's.
type Service struct {
	Spec struct {
		Type  string
		Ports []struct{ Port, NodePort int }
	}
	Status struct {
		LoadBalancer struct {
			Ingress []struct{ Hostname, IP string }
		}
	}
}
