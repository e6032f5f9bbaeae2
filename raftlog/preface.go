package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// Preface starts every connection from a Raft peer, so that one listener can serve both Kafka's
// protocol and Raft. Read as the size of a Kafka frame, it is negative.
const Preface = "\xcbKLM"

// prefaceVersion is the version of the rest of the stream, including the hashicorp/raft RPCs.
const prefaceVersion = 2

// maxPrefaceBytes bounds what an unknown peer can make this node read. It fits the fields below
// with the longest strings.
const maxPrefaceBytes = 1024

const maxReasonBytes = maxPrefaceBytes / 2

// peerID identifies a Raft server. A wiped disk comes back with another directory ID, and must not
// be mistaken for the voter whose votes and entries it has lost.
type peerID struct {
	Node      protocol.NodeID
	Directory protocol.UUID // in hello.Want, zero matches any directory
}

func (p peerID) String() string {
	if p.Directory == protocol.ZeroUUID {
		return fmt.Sprintf("node %d", p.Node)
	}
	return fmt.Sprintf("node %d (directory %s)", p.Node, p.Directory)
}

// hello is the preface that the dialing side sends.
//
//	magic            4  Preface
//	version          1
//	length           2  of all that follows
//	cluster id       1 + n
//	caller           4 + 16  node id, directory id
//	wanted           4 + 16  the server that the caller expects
//	by directory     1  the caller's server id: 0 = its node id, 1 = that and its directory id
//	store            16  the caller's raft.db
//	inquiry          1  optional, 1 = the caller only asks for its standing (founding.go)
type hello struct {
	Cluster     string
	Caller      peerID
	Want        peerID
	ByDirectory bool
	Store       protocol.UUID
	Inquiry     bool
}

// server returns the caller's server ID.
func (h hello) server() raft.ServerID {
	if h.ByDirectory {
		return h.Caller.server()
	}
	return serverID(h.Caller.Node)
}

// welcome is the accepting side's response to a hello.
//
//	magic            4
//	version          1
//	length           2
//	code             1  0 = welcome, else refused
//	responder        4 + 16
//	store            16  its raft.db
//	reason           2 + n  for the caller's log, or the standing that an inquiry asked for
type welcome struct {
	Refused bool
	Who     peerID
	Store   protocol.UUID
	Reason  string
}

var errPreface = errors.New("malformed Raft preface")

// versionError is the error for a preface of another version, whose body is not parsed.
type versionError uint8

func (v versionError) Error() string {
	return fmt.Sprintf("the peer speaks version %d of the Raft preface, this node version %d", uint8(v), prefaceVersion)
}

func appendPeer(b []byte, p peerID) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(p.Node))
	return append(b, p.Directory[:]...)
}

// framed prefixes body with the magic, version and length.
func framed(body []byte) []byte {
	b := append([]byte(Preface), prefaceVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...)
}

func (h hello) encode() []byte {
	body := append([]byte{byte(len(h.Cluster))}, h.Cluster...)
	body = appendPeer(appendPeer(body, h.Caller), h.Want)
	var by byte
	if h.ByDirectory {
		by = 1
	}
	body = append(append(body, by), h.Store[:]...)
	if h.Inquiry {
		body = append(body, 1)
	}
	return framed(body)
}

func (w welcome) encode() []byte {
	reason := w.Reason[:min(len(w.Reason), maxReasonBytes)]
	var code byte
	if w.Refused {
		code = 1
	}
	body := append(appendPeer([]byte{code}, w.Who), w.Store[:]...)
	body = binary.BigEndian.AppendUint16(body, uint16(len(reason)))
	return framed(append(body, reason...))
}

// readMagic reads the start of a preface.
func readMagic(r io.Reader) error {
	var magic [len(Preface)]byte
	if _, err := io.ReadFull(r, magic[:]); err != nil {
		return fmt.Errorf("read the Raft preface: %w", err)
	}
	if string(magic[:]) != Preface {
		return fmt.Errorf("%w: it starts with %x", errPreface, magic)
	}
	return nil
}

// readBody reads the rest of the preface after the magic. It reads no further, because Raft's RPCs
// follow.
func readBody(r io.Reader) ([]byte, error) {
	var head [3]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, fmt.Errorf("read the Raft preface: %w", err)
	}
	n := binary.BigEndian.Uint16(head[1:])
	if n > maxPrefaceBytes {
		return nil, fmt.Errorf("%w: %d bytes", errPreface, n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, fmt.Errorf("read the Raft preface: %w", err)
	}
	if head[0] != prefaceVersion {
		return nil, versionError(head[0])
	}
	return body, nil
}

// cursor reads a preface's body. The first short read sets bad.
type cursor struct {
	b   []byte
	bad bool
}

func (c *cursor) next(n int) []byte {
	if len(c.b) < n {
		c.bad = true
		return make([]byte, n)
	}
	out := c.b[:n]
	c.b = c.b[n:]
	return out
}

func (c *cursor) peer() peerID {
	p := peerID{Node: protocol.NodeID(binary.BigEndian.Uint32(c.next(4)))}
	copy(p.Directory[:], c.next(16))
	return p
}

// readHello reads a hello whose magic has been read.
func readHello(r io.Reader) (hello, error) {
	body, err := readBody(r)
	if err != nil {
		return hello{}, err
	}
	c := cursor{b: body}
	var h hello
	h.Cluster = string(c.next(int(c.next(1)[0])))
	h.Caller = c.peer()
	h.Want = c.peer()
	h.ByDirectory = c.next(1)[0] != 0
	copy(h.Store[:], c.next(16))
	if h.Inquiry = len(c.b) == 1 && c.b[0] == 1; h.Inquiry {
		c.next(1)
	}
	if c.bad || len(c.b) > 0 {
		return hello{}, errPreface
	}
	return h, nil
}

// readWelcome reads a whole welcome.
func readWelcome(r io.Reader) (welcome, error) {
	if err := readMagic(r); err != nil {
		return welcome{}, err
	}
	body, err := readBody(r)
	if err != nil {
		return welcome{}, err
	}
	c := cursor{b: body}
	var w welcome
	w.Refused = c.next(1)[0] != 0
	w.Who = c.peer()
	copy(w.Store[:], c.next(16))
	w.Reason = string(c.next(int(binary.BigEndian.Uint16(c.next(2)))))
	if c.bad || len(c.b) > 0 {
		return welcome{}, errPreface
	}
	return w, nil
}
