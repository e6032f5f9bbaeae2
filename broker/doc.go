// Package broker runs a broker's lifecycle: registration, heartbeats, applying metadata to the
// replicas, and controlled shutdown.
//
// It owns the broker's state and epoch, and the image that the replicas have applied.
// broker/replica has the partitions, broker/api the handlers, and broker/role assembles them.
// Requests to the controller go through broker/controllerclient, even within one process.
//
//	b := broker.New(cfg, log)
//	go b.Run(ctx) // register, catch up, load, lead and follow, unfence
//	<-b.Serving() // now a client port may accept, serving b.APIs(…)
//
// Serving is closed once the replicas have applied an image in which the broker is unfenced.
// Startup waits for no timer: a heartbeat is sent as soon as it has a change to report.
//
// When Run's context ends, the broker requests a controlled shutdown and waits for the controller
// to move its leaderships. The controller of a combined node must therefore stop after its broker.
// The caller then closes the listeners and logs, and marks the shutdown as clean.
//
// With Config.Detection, the broker pings a few peers and polls its pending writes (monitor.go).
// Its heartbeats report silent peers, and a hanging disk if a peer's writes are clearly faster
// (slow_writes.go). A broker that is cut off, or whose disk hangs, cannot apply the metadata that
// moves its partitions to other brokers. It disconnects its clients instead (release.go). A Kafka
// broker keeps its clients connected.
//
// Goroutines: Run owns the heartbeats, the applier of metadata, the monitor and its pingers,
// producer ID allocation, queries of the controller's high watermark, and Config.Background. All
// mutexes of this package are leaf locks.
//
// Start reading at Run.
package broker
