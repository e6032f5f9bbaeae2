// Package changes tells what has happened to a cluster's metadata, in one line for each cause.
//
// A Reader turns the timeline of package inspect into Changes, for one object or for the whole
// cluster, and continues where it has stopped. Compare finds the Changes between two states.
// Fold joins the changes that have one cause, and a Line puts them into words:
//
//	2026-01-31T12:00:00Z  1201  broker 3 fenced: 85 partitions changed (28 new leaders)  # broker 3: session expired
//
// Only the lines are folded. WriteFields and WriteJSON print every change with all its fields.
//
// Start reading at reader.go, then fold.go.
package changes
