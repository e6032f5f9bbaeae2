// Package monitoring tests the health checks and metrics of real nodes, and runs the
// dashboard and the alert rules of deploy/monitoring in a real Prometheus. It also
// measures a scrape and an idle node.
package monitoring
