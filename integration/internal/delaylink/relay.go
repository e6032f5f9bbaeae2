package delaylink

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"
)

// ErrUnavailable means that this process cannot create or configure TUN devices.
var ErrUnavailable = errors.New("delayed links need Linux, root, /dev/net/tun and iproute2")

// Localhost is the near end of the link that AddLoopback creates.
var Localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// A frame is a virtio-net header, which describes the offloads, and then an IP packet.
const (
	packetAt      = 10
	sourceAt      = packetAt + 12
	destinationAt = packetAt + 16
	minFrameBytes = packetAt + 20
	maxFrameBytes = packetAt + 1<<16
)

// queueLength is the number of frames that a device or a direction holds. Further frames are dropped.
// Linux's default limit for a send buffer, 4 MiB, is about 2,900 packets of 1,500 bytes.
const queueLength = 8192

// Relay delays packets between addresses. Its zero value is ready for use. One goroutine at a time
// may call its methods.
type Relay struct {
	devices          map[netip.Addr]*device
	readers, writers sync.WaitGroup

	mu     sync.Mutex
	queues map[direction]*queue
}

type device struct {
	file  *os.File
	name  string
	enter []string // the words that run a command in the device's namespace
}

type direction struct{ source, destination netip.Addr }

// queue holds the frames that are in transit in one direction.
type queue struct {
	delay  time.Duration // guarded by Relay.mu
	frames chan frame
}

type frame struct {
	data []byte
	due  time.Time
}

// AddHost attaches the network namespace of a process. The namespace must already have the address.
// Its packets keep their routes until SetRoundTrip is called.
func (r *Relay) AddHost(address netip.Addr, pid int) error {
	d, err := r.addDevice(address)
	if err != nil {
		return err
	}
	if err := d.ip("link set %s netns %d", d.name, pid); err != nil {
		return err
	}
	d.enter = []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", pid)}
	return r.start(d, false)
}

// AddLoopback makes an address in 127.0.0.0/8 a distant alias of Localhost: a connection to it
// passes the relay, and reaches the listener on the same port of Localhost. The round trip is zero
// until SetRoundTrip is called with the two addresses.
func (r *Relay) AddLoopback(alias netip.Addr) error {
	d, err := r.addDevice(alias)
	if err != nil {
		return err
	}
	// Without these settings, the kernel accepts loopback addresses only on the loopback device.
	for _, setting := range []string{"route_localnet", "accept_local"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+d.name+"/"+setting, []byte("1"), 0); err != nil {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	if err := r.start(d, true); err != nil {
		return err
	}
	r.setDelay(direction{Localhost, alias}, 0)
	return d.ip("route add table local %s dev %s src %s", alias, d.name, Localhost)
}

// SetRoundTrip sets the round trip between two hosts, or between Localhost and its alias, in that
// order. It also applies to open connections.
func (r *Relay) SetRoundTrip(a, b netip.Addr, roundTrip time.Duration) error {
	if r.devices[b] == nil || (r.devices[a] == nil && a != Localhost) {
		return fmt.Errorf("set the round trip between %s and %s: add both to the relay first", a, b)
	}
	if a == Localhost { // Requests and responses both go from Localhost to the alias.
		r.setDelay(direction{a, b}, roundTrip/2)
		return nil
	}
	for _, dir := range []direction{{a, b}, {b, a}} {
		r.setDelay(dir, roundTrip/2)
		d := r.devices[dir.source]
		if err := d.ip("route replace %s dev %s src %s", dir.destination, d.name, dir.source); err != nil {
			return err
		}
	}
	return nil
}

// Close removes the devices and their routes, and waits for the relay's goroutines.
func (r *Relay) Close() (err error) {
	for _, d := range r.devices {
		err = errors.Join(err, d.file.Close())
	}
	r.readers.Wait()
	for _, q := range r.queues {
		close(q.frames)
	}
	r.writers.Wait()
	r.devices, r.queues = nil, nil
	return err
}

func (r *Relay) addDevice(address netip.Addr) (*device, error) {
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	d := &device{name: fmt.Sprintf("delay%x", address.As4())}
	var err error
	if d.file, err = openTUN(d.name); err != nil {
		return nil, fmt.Errorf("%w: create %s: %w", ErrUnavailable, d.name, err)
	}
	if r.devices == nil {
		r.devices, r.queues = make(map[netip.Addr]*device), make(map[direction]*queue)
	}
	r.devices[address] = d
	return d, nil
}

func (r *Relay) start(d *device, swapAddresses bool) error {
	r.readers.Go(func() { r.read(d, swapAddresses) })
	return d.ip("link set %s txqueuelen %d up", d.name, queueLength)
}

func (r *Relay) setDelay(dir direction, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queues[dir] == nil {
		q, to := &queue{frames: make(chan frame, queueLength)}, r.devices[dir.destination]
		r.queues[dir] = q
		r.writers.Go(func() { q.deliver(to) })
	}
	r.queues[dir].delay = delay
}

// read queues the frames that the kernel sends to a device, until the device is closed.
func (r *Relay) read(d *device, swapAddresses bool) {
	buffer := make([]byte, maxFrameBytes)
	for {
		size, err := d.file.Read(buffer)
		if err != nil {
			return
		}
		if size < minFrameBytes || buffer[packetAt]>>4 != 4 {
			continue // not IPv4
		}
		data := slices.Clone(buffer[:size])
		source, destination := [4]byte(data[sourceAt:]), [4]byte(data[destinationAt:])
		if swapAddresses { // The checksums are sums, so they stay valid.
			copy(data[sourceAt:], destination[:])
			copy(data[destinationAt:], source[:])
		}
		r.enqueue(direction{netip.AddrFrom4(source), netip.AddrFrom4(destination)}, data)
	}
}

func (r *Relay) enqueue(dir direction, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.queues[dir]; q != nil {
		select {
		case q.frames <- frame{data, time.Now().Add(q.delay)}:
		default:
		}
	}
}

func (q *queue) deliver(to *device) {
	for f := range q.frames {
		time.Sleep(time.Until(f.due))
		_, _ = to.file.Write(f.data) // a failure is a lost packet
	}
}

// ip runs iproute2's command in the device's namespace.
func (d *device) ip(format string, args ...any) error {
	words := slices.Concat(d.enter, []string{"ip"}, strings.Fields(fmt.Sprintf(format, args...)))
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}
