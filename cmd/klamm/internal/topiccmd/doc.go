// Package topiccmd has klamm topic: the commands that manage topics, and that produce and consume
// records. The files whose names start with "record" have the input and output formats of those
// commands.
package topiccmd
