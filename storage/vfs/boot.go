package vfs

// BootID identifies the page cache behind OS: two processes with the same ID see each other's
// unsynced writes. It is empty if that is unknown.
func BootID() string {
	if _, real := OS().(osFS); !real {
		return "" // the unsynced writes of a powercut build end with the process
	}
	return kernelBootID()
}
