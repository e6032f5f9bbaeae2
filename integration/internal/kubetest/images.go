//go:build integration

package kubetest

import "github.com/klamm/klamm/integration/harness"

// AddImage makes another image available. The test must call it before it creates the first pod.
func (c *Cluster) AddImage(image harness.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.images[image.Name] = image
}
