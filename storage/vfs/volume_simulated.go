package vfs

// simulatedVolume is the only volume of a Mem or a Volatile.
type simulatedVolume struct {
	fs   FS
	sync func() error
}

func (v simulatedVolume) Contains(path string) bool {
	_, err := v.fs.Stat(path)
	return err == nil
}

func (v simulatedVolume) Sync() error { return v.sync() }
func (simulatedVolume) Close() error  { return nil }

var _ VolumeOpener = (*Mem)(nil)

// OpenVolume implements the function OpenVolume. A sync is one change.
func (m *Mem) OpenVolume(dir string) (Volume, error) {
	return simulatedVolume{m, func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if err := m.changeLocked("syncfs", dir); err != nil {
			return err
		}
		m.root.syncTree()
		return nil
	}}, nil
}

func (n *node) syncTree() {
	n.syncNames()
	n.syncBytes()
	for _, child := range n.entries {
		child.syncTree()
	}
}

var _ VolumeOpener = (*Volatile)(nil)

// OpenVolume implements the function OpenVolume.
func (v *Volatile) OpenVolume(string) (Volume, error) {
	return simulatedVolume{v, func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		return v.root.syncTree()
	}}, nil
}

// syncTree syncs names before data, which is the worse order for a process that is killed meanwhile.
func (n *cached) syncTree() error {
	if !n.isDir {
		return n.syncBytes()
	}
	if err := n.syncNames(); err != nil {
		return err
	}
	for _, child := range n.entries {
		if err := child.syncTree(); err != nil {
			return err
		}
	}
	return nil
}
