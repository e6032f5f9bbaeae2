// Package grammar parses what operators type: partitions, objects, times, durations, sizes and
// offsets. The commands and the console share it, so that each accepts what any other prints.
//
// Times without a zone are UTC, because klamm prints all times in UTC. An error names the text
// and gives examples of the accepted forms.
package grammar
