// Package telemetry serves Prometheus metrics, health checks and Go's profiles, and limits the log
// lines that clients can cause.
//
//	m := telemetry.New(version)
//	m.Gauge("kafka_server_kafkaserver_brokerstate", "…", func() float64 { … })
//	err := m.Serve(ctx, ln) // /metrics, /livez and /readyz, until ctx ends
//
//	log = telemetry.LimitRepeats(log)
//
// Metrics have the names that the JMX exporter gives Kafka's beans, so existing
// dashboards work. The gauge in the example is the bean
// kafka.server:type=KafkaServer,name=BrokerState. Metrics without a bean start with klamm_. A gauge
// is a function that runs only during a scrape. cmd/node and the roles register all metrics, so
// other components do not depend on Prometheus. Families that can have many series bypass the
// Prometheus client (exposition.go).
//
// Log messages are constant strings, so LimitRepeats counts them in one logger hook.
//
// Only Serve starts goroutines: those of net/http, and one per collector during a scrape. A
// scrape does not wait for a collector that blocks (collect.go). A gauge must not block.
//
// Start reading at metrics.go and repeats.go.
package telemetry
