package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/klamm/klamm/internal/base/kubeapi"
	"github.com/klamm/klamm/protocol"
)

// Pod describes a broker's pod. The chart passes it to the init container as JSON.
type Pod struct {
	Name, Namespace string
	Node            string // the Kubernetes node
	// RackLabel is the label of the node whose value is the broker's rack, or empty.
	RackLabel string
	// Advertised holds the listeners inside the Kubernetes cluster. It is empty unless the pod has
	// an external listener too.
	Advertised string
	// The external host is the pod's entry in Addresses, which may have a port, or else its name in
	// Domain, or else that of its Service.
	Addresses map[string]string
	Domain    string
}

// ErrNoAddress is returned by PodSettings until the pod's load balancer has an address.
var ErrNoAddress = errors.New("the load balancer has no address yet")

// PodSettings returns the lines of server.properties that depend on where the pod runs.
func PodSettings(ctx context.Context, api *kubeapi.Client, p Pod) (string, error) {
	var lines strings.Builder
	if p.RackLabel != "" {
		node, err := p.node(ctx, api)
		if err != nil {
			return "", err
		}
		rack := node.Metadata.Labels[p.RackLabel]
		if rack == "" {
			return "", fmt.Errorf("node %s has no label %s; add it, or change rack.label", p.Node, p.RackLabel)
		}
		fmt.Fprintf(&lines, "broker.rack=%s\n", rack)
	}
	if p.Advertised != "" {
		address, err := p.externalAddress(ctx, api)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&lines, "advertised.listeners=%s,EXTERNAL://%s\n", p.Advertised, address)
	}
	return lines.String(), nil
}

func (p Pod) node(ctx context.Context, api *kubeapi.Client) (kubeapi.Node, error) {
	return kubeapi.Get[kubeapi.Node](ctx, api, "/api/v1/nodes/"+p.Node)
}

func (p Pod) externalAddress(ctx context.Context, api *kubeapi.Client) (string, error) {
	host := p.Addresses[p.Name]
	if _, _, err := net.SplitHostPort(host); err == nil {
		return host, nil
	}
	if host == "" && p.Domain != "" {
		host = p.Name + "." + p.Domain
	}
	name := p.Name + "-external"
	service, err := kubeapi.Get[kubeapi.Service](ctx, api, "/api/v1/namespaces/"+p.Namespace+"/services/"+name)
	if err != nil {
		return "", err
	}
	if len(service.Spec.Ports) == 0 {
		return "", fmt.Errorf("the Service %s has no port", name)
	}
	port := service.Spec.Ports[0].Port
	switch ingress := service.Status.LoadBalancer.Ingress; {
	case service.Spec.Type == "NodePort":
		port = service.Spec.Ports[0].NodePort
		if host == "" {
			host, err = p.nodeAddress(ctx, api)
		}
	case host != "":
	case len(ingress) > 0:
		host = cmp.Or(ingress[0].Hostname, ingress[0].IP)
	default:
		err = fmt.Errorf("the Service %s: %w", name, ErrNoAddress)
	}
	return protocol.JoinAddress(host, port), err
}

func (p Pod) nodeAddress(ctx context.Context, api *kubeapi.Client) (string, error) {
	node, err := p.node(ctx, api)
	if err != nil {
		return "", err
	}
	for _, kind := range []string{"ExternalIP", "InternalIP"} {
		for _, a := range node.Status.Addresses {
			if a.Type == kind {
				return a.Address, nil
			}
		}
	}
	return "", fmt.Errorf("node %s has no IP address; set external.addresses", p.Node)
}
