// Package role assembles and runs the broker role of a node. It is for klamm's own commands:
// Run's parameter is an internal type. To embed klamm, use the root package.
//
// The assembly has two steps. Run builds what a broker needs in order to register: its controller
// clients, and the lifecycle in package broker. Once the broker has caught up with the metadata,
// load opens the logs and builds everything that needs them: the replicas, fetchers, cleaner and
// coordinators. The listeners open when the broker is unfenced, and the broker is ready once it has
// tried to create the topics that its configuration lists (start_topics.go).
//
// The file system, the wall clock, connections to other nodes and the buckets come from a
// host.Platform, so integration/sim and this package's tests run the broker that users run.
//
// The package reads the broker's settings, applies their dynamic changes (configs.go), lists
// the APIs that a broker serves (apis.go), and reports its problems and metrics.
//
// Goroutines: those of broker.Run, one per background task (services.go), and one per listener.
// Run returns after all of them.
//
// Start reading at Run.
package role
