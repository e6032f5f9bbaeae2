// Package raftstore is a raftlog.Store on a vfs.FS, which takes Bolt's place in the simulation.
//
// The file is a journal with one line for each write: a checksum in hexadecimal, a space, and JSON. As in Bolt, a
// write is atomic, readers see it only after its sync, and opening the store syncs the file.
package raftstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// Entry is a Raft entry.
type Entry struct {
	raftlog.Entry
	// IsProposal is false for the library's own entries.
	IsProposal bool
	// Voters is the number of voters in a membership, and 0 for other entries.
	Voters int
}

// change is one write.
type change struct {
	Entries              []*raft.Log `json:",omitempty"`
	DeleteFrom, DeleteTo uint64      `json:",omitempty"`
	Key                  string      `json:",omitempty"`
	Value                []byte      `json:",omitempty"`
}

// Store implements raftlog.Store.
type Store struct {
	stored func(Entry)

	// writing serializes the writes, and guards the file and its size.
	writing sync.Mutex
	file    vfs.File
	size    int64

	mu      sync.Mutex
	entries []*raft.Log // by index, possibly with gaps
	values  map[string][]byte
}

var _ raftlog.Store = (*Store)(nil)

// Open opens or creates a store. It calls stored for each entry that is durable: at once for all that the file has
// ever held, and later after each sync.
func Open(fsys vfs.FS, path string, stored func(Entry)) (*Store, error) {
	journal, err := vfs.ReadFile(fsys, path)
	open := fsys.OpenWrite
	if errors.Is(err, fs.ErrNotExist) {
		open = fsys.Create
	} else if err != nil {
		return nil, err
	}
	s := &Store{stored: stored, values: map[string][]byte{}}
	if s.file, err = open(path); err != nil {
		return nil, err
	}
	var changes []change
	for line := range bytes.Lines(journal) {
		c, isIntact := decode(line)
		if !isIntact {
			break // Only the last write can be torn.
		}
		changes, s.size = append(changes, c), s.size+int64(len(line))
	}
	// After a failed sync, only writing the bytes again makes them durable.
	_, err = s.file.WriteAt(journal[:s.size], 0)
	if err := errors.Join(err, s.file.Truncate(s.size), s.file.Sync(), fsys.SyncDir(filepath.Dir(path))); err != nil {
		return nil, errors.Join(err, s.file.Close())
	}
	for _, c := range changes {
		s.apply(c)
	}
	return s, nil
}

func withChecksum(text []byte) []byte {
	return fmt.Appendf(nil, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

func decode(line []byte) (c change, isIntact bool) {
	_, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	return c, bytes.Equal(line, withChecksum(text)) && json.Unmarshal(text, &c) == nil
}

func (s *Store) write(c change) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	line := withChecksum(text)
	s.writing.Lock()
	defer s.writing.Unlock()
	if _, err := s.file.WriteAt(line, s.size); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	s.size += int64(len(line))
	s.apply(c)
	return nil
}

func (s *Store) apply(c change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.Key != "" {
		s.values[c.Key] = bytes.Clone(c.Value)
	}
	s.entries = slices.DeleteFunc(s.entries, func(e *raft.Log) bool { return c.DeleteFrom <= e.Index && e.Index <= c.DeleteTo })
	for _, e := range c.Entries {
		if i, exists := s.findLocked(e.Index); exists {
			s.entries[i] = clone(e)
		} else {
			s.entries = slices.Insert(s.entries, i, clone(e))
		}
		s.stored(describe(e))
	}
}

func describe(e *raft.Log) Entry {
	described := Entry{Entry: raftlog.Entry{Index: e.Index, Term: e.Term, Data: e.Data}, IsProposal: e.Type == raft.LogCommand}
	if e.Type == raft.LogConfiguration {
		for _, member := range raft.DecodeConfiguration(e.Data).Servers {
			if member.Suffrage == raft.Voter {
				described.Voters++
			}
		}
	}
	return described
}

func clone(e *raft.Log) *raft.Log {
	copied := *e
	copied.Data, copied.Extensions = bytes.Clone(e.Data), bytes.Clone(e.Extensions)
	return &copied
}

func (s *Store) findLocked(index uint64) (position int, exists bool) {
	return slices.BinarySearchFunc(s.entries, index, func(e *raft.Log, index uint64) int { return cmp.Compare(e.Index, index) })
}

func (s *Store) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[0].Index, nil
}

func (s *Store) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[len(s.entries)-1].Index, nil
}

func (s *Store) GetLog(index uint64, into *raft.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, exists := s.findLocked(index)
	if !exists {
		return raft.ErrLogNotFound
	}
	*into = *clone(s.entries[i])
	return nil
}

// Corrupt inverts the last byte of each entry's data until the store is opened again, as a faulty memory would.
func (s *Store) Corrupt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		if len(e.Data) > 0 {
			e.Data[len(e.Data)-1] ^= 0xff
		}
	}
}

func (s *Store) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

func (s *Store) StoreLogs(entries []*raft.Log) error { return s.write(change{Entries: entries}) }

func (s *Store) DeleteRange(from, to uint64) error {
	return s.write(change{DeleteFrom: from, DeleteTo: to})
}

func (s *Store) Set(key, value []byte) error { return s.write(change{Key: string(key), Value: value}) }

func (s *Store) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, exists := s.values[string(key)]
	if !exists {
		return nil, errors.New("not found")
	}
	return bytes.Clone(value), nil
}

func (s *Store) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *Store) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

func (s *Store) Close() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.file.Close()
}
