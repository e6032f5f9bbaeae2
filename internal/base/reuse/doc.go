// Package reuse makes the late use of a reused buffer fail in tests.
//
// Code that keeps a buffer for longer than its owner allows usually still reads the right bytes,
// until load makes the owner reuse the buffer sooner. So a build with the race detector overwrites a
// buffer as soon as it is released. A late use then reads Filler, and from another goroutine it is
// also a data race. In other builds Overwrite does nothing, and Pool is sync.Pool.
//
// Use this package for every reused buffer whose contents reach code outside its owner.
package reuse

// Filler is the byte with which released buffers are overwritten. It makes every length negative,
// and no varint ends with it, so that parsers fail at once.
const Filler = 0xDB
