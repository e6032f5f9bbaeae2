// Package codepages keeps code that a server never runs out of its resident memory.
//
// Go initializes every package of the binary at the start, including those that only the commands
// use, such as the record decoders. Linux maps at least 64 KiB around each page that this touches,
// which adds up to several MiB.
package codepages
