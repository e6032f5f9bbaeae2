// Package vfs is the file system interface of storage, with implementations that
// simulate power loss.
//
// OS is the real file system. Mem keeps files in memory and tracks what is durable: a
// file's data after File.Sync, and the name of a file or directory after FS.SyncDir on
// its parent. This is what POSIX guarantees, and less than most file systems provide.
// Volume.Sync makes all data and names durable.
//
// CutPowerAt cuts the power at the n-th change to the file system. Crash returns the synced state
// or, given a random source, also some unsynced changes, as kernel writeback would. Kill keeps
// everything that was written, like a killed process. SetHook makes single calls fail.
//
// Volatile uses real files but holds unsynced changes in the process's memory, so kill
// -9 acts as a power loss. OS returns it under the build tag powercut.
//
// Start reading at vfs.go.
package vfs
