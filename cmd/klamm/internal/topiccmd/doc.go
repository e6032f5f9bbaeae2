// Package topiccmd has klamm topic: the commands that manage topics, and that produce and consume
// records. The files named record have the formats of their input and output.
package topiccmd
