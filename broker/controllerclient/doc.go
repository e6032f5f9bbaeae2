// Package controllerclient sends a broker's requests to the active controller.
//
// It finds the controller, keeps a bounded pool of connections, and retries a request until
// the active controller responds or the caller's deadline passes. It retries on a new
// connection after NOT_CONTROLLER, a connection error or a leader change. The outcome of a
// failed attempt is unknown, so a retry may find that its topic already exists.
//
//	c := controllerclient.New(cfg, log)
//	resp, err := c.Do(ctx, kmsg.NewPtrBrokerHeartbeatRequest())
//	resp, err = c.Forward(ctx, controllerclient.Wrap(req, origin))
//	c.Close()
//
// A combined node also goes through its controller listener, so that all clusters run the
// same code. If Config.Leader is set, a request that is in backoff is retried as soon as a new
// controller is elected.
//
// Heartbeats have their own Client: a large request must not delay them, and the controller
// probes a broker when its heartbeat connection closes.
//
// A Client is safe for concurrent use. A connection carries one request at a time, and the
// mutex is never held during I/O. Do starts one goroutine, which watches the leader and
// ends before Do returns.
//
// Start reading at Do.
package controllerclient
