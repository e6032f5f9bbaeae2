// Package upgrade tests clusters that change their software: from a release of klamm to this build,
// and between Kafka and klamm.
//
// The files test:
//
//   - release: the clusters and directories of each release work with this build. scripts/released
//     builds the releases from the git history. The tests start with TestRelease, and make compat
//     runs them.
//   - mixed: clusters of klamm and Kafka nodes under load, with failover under either kind of
//     controller, and migration of one broker at a time. Every record must be stored once, in order
//     and at its acknowledged offset, and the replicas' files must be identical. Transactions and
//     groups move between both kinds of coordinator, which must write the same records. The tests
//     start with TestMixed. -controllers sets the number of Kafka controllers; the default is one,
//     because JVMs start slowly.
//   - crashed: each release and Kafka open a directory on which this build was killed, and the reverse.
//   - migration: klamm storage migrate. The short tests need no JVM: they revert a klamm cluster to Kafka's
//     state, and migrate it again under kill -9. The soak tests move clusters of Kafka 4.4 and 3.9
//     to klamm and back.
//
// Package clients migrates a secured cluster under a Streams application.
package upgrade
