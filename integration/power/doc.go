// Package power cuts the power of nodes that run on real ext4 and XFS.
//
// Each node has its own loop device and boot ID. A test first makes all earlier writes durable
// (site.rest). It then writes more, writes back some of the logs as the kernel would, and cuts the
// power. So each log goes back to a moment that the test has chosen. An outage may lose records that
// were unsynced when it began, but nothing that is written after it.
//
// The tests run only with KLAMM_SOAK=1, in mount and PID namespaces that end with them. They are
// skipped without root, and a file system is skipped without its mkfs. -run /xfs selects one.
// They need a quiet machine, because a sync(2) by any program makes all logs durable.
//
// The files test:
//
//   - control: that a cut loses exactly the unsynced data, and changes the boot ID.
//   - producers: applications that start again or keep running, after their epochs were forgotten.
//   - markers: transactions that were open at the cut, or have lost their markers.
//   - offsets: groups whose offsets are ahead of their topics, or must survive together with the
//     topics' records.
//   - members: group members that keep running, after their epochs were forgotten.
//   - losses: what health and klamm partition losses report.
//   - flush: turning flush mode on, and its elections while a machine stays off.
//   - streams: an exactly-once Kafka Streams application through ten cuts.
//   - runbook: the entry "After a power loss" of docs/operate/runbook.md.
//
// Start reading at site_test.go, then control_test.go.
package power
