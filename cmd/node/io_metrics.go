package node

import (
	"github.com/prometheus/procfs"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	connectionCount = host.Gauge("kafka_server_socket_server_metrics_connection_count", "Open connections of a listener, except those of Raft.")
	diskRead        = host.Gauge("kafka_server_kafkaserver_linux_disk_read_bytes", "Bytes that the process has read from disks, not from the page cache.")
	diskWritten     = host.Gauge("kafka_server_kafkaserver_linux_disk_write_bytes", "Bytes that the process has sent to disks.")
)

// registerIO registers the metrics of connections and disks.
func (n *node) registerIO(m *telemetry.Metrics) {
	m.Collect(func(emit telemetry.Emit) {
		for _, connections := range n.connections {
			for listener, open := range connections.ByListener() {
				emit(connectionCount, float64(open), "listener", listener)
			}
		}
	}, connectionCount)
	m.Collect(emitDiskIO, diskRead, diskWritten)
}

// emitDiskIO emits nothing on a system without /proc/self/io, as in Kafka.
func emitDiskIO(emit telemetry.Emit) {
	self, err := procfs.Self()
	if err != nil {
		return
	}
	if io, err := self.IO(); err == nil {
		emit(diskRead, float64(io.ReadBytes))
		emit(diskWritten, float64(io.WriteBytes))
	}
}
