// Package broker runs a broker's lifecycle: registration, heartbeats, applying metadata
// to the replicas, and controlled shutdown.
//
// It owns the broker's state and epoch, and the image that the replicas have applied.
// broker/replica has the partitions and broker/api the handlers. Requests to the
// controller go through broker/controllerclient, even within one process.
//
//	b := broker.New(cfg, log)
//	go b.Run(ctx)        // register, catch up, load, lead and follow, unfence
//	<-b.Serving()        // now a client port may accept, serving b.APIs(…)
//
// Serving is closed once the replicas have applied an image in which the broker is
// unfenced. Startup waits for no timer: a heartbeat is sent as soon as it has a change
// to report.
//
// When Run's context ends, the broker requests a controlled shutdown and waits for the
// controller to move its leaderships. The controller of a combined node must therefore
// stop after its broker. The caller then closes the listeners and logs, and marks the
// shutdown as clean.
//
// With Config.Detection, the broker pings a few peers and polls its pending writes
// (monitor.go). Its heartbeats report silent peers and a hanging disk.
//
// Goroutines: Run owns heartbeats, the monitor and its pingers, producer ID allocation,
// queries of the controller's high watermark, topic auto-creation and Config.Background,
// which includes Transactions.Run. The metadata goroutine calls Publish, which waits for
// the replicas.
// Broker.mu, heart.mu, Applied.mu, ProducerIDs.mu and catchUp.mu are leaf locks.
//
// Start reading at Run.
package broker
