package single

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/internal/node/starttopics"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const nodeID = 1

// Spec describes the node.
type Spec struct {
	Dir string
	// Listen is HOST:PORT for clients. Port 0 takes a free one.
	Listen string
	// AdjacentController gives the controller the port after a given one, if that is free.
	AdjacentController bool
	// Settings override the defaults, and Env is for config providers.
	Settings []properties.Property
	Env      []string
	// Name, DirName and ListenName are what messages call the configuration, Dir and Listen.
	Name, DirName, ListenName string
}

// Setup is a node that is about to start.
type Setup struct {
	Config *config.Config
	// Bound holds the ports that Configure has chosen, so that no other process takes them.
	Bound map[string]net.Listener

	dirName string
}

// Configure binds the ports and builds the configuration. It changes no file.
func Configure(spec Spec) (_ *Setup, err error) {
	if strings.Contains(spec.Dir, ",") {
		return nil, fmt.Errorf("%s %q: a comma separates directories in log.dirs; expected a path without one", spec.DirName, spec.Dir)
	}
	s := &Setup{Bound: make(map[string]net.Listener), dirName: spec.DirName}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	broker, controller, err := s.choosePorts(spec)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w", spec.ListenName, spec.Listen, err)
	}
	advertised := broker
	if broker.Host == "" || net.ParseIP(broker.Host).IsUnspecified() {
		earlier := ownname.OfBroker(nodeID, metadata.Empty(), filepath.Join(spec.Dir, offline.MetadataLogDir))
		if advertised.Host, err = ownname.Find(earlier, zerolog.Nop()); err != nil {
			return nil, fmt.Errorf("%s %s listens on every address, and this machine's name is not known: %w; give the name or address that clients use", spec.ListenName, spec.Listen, err)
		}
	}
	var props []properties.Property
	for _, p := range [][2]string{
		{"process.roles", "broker,controller"},
		{"node.id", strconv.Itoa(nodeID)},
		{"log.dirs", spec.Dir},
		{"controller.quorum.voters", fmt.Sprintf("%d@%s", nodeID, controller.Address())},
		{"listeners", broker.String() + "," + controller.String()},
		{"advertised.listeners", advertised.String()},
		{"controller.listener.names", controller.Name},
		// No follower needs no-op records, and their syncs would keep a laptop's disk awake.
		{"metadata.max.idle.interval.ms", "0"},
		// No other broker can hold a replica.
		{"offsets.topic.replication.factor", "1"},
		{"transaction.state.log.replication.factor", "1"},
		{"transaction.state.log.min.isr", "1"},
		{"share.coordinator.state.topic.replication.factor", "1"},
		{"share.coordinator.state.topic.min.isr", "1"},
	} {
		props = append(props, properties.Property{Key: p[0], Value: p[1], Line: properties.LineProgram})
	}
	if s.Config, err = config.ParseWithEnv(spec.Name, append(props, spec.Settings...), spec.Env); err != nil {
		return nil, err
	}
	if err := checkReplicas(s.Config); err != nil {
		return nil, err
	}
	return s, nil
}

// checkReplicas refuses a topic for which the node would wait forever.
func checkReplicas(cfg *config.Config) error {
	topics, err := starttopics.Parse(cfg.Startup.CreateTopics)
	for _, topic := range topics {
		if topic.Replicas > 1 {
			return fmt.Errorf("topic %q needs %d brokers, and this node is the only one; give it 1 replica", topic, topic.Replicas)
		}
	}
	return err
}

// choosePorts returns the two listeners.
func (s *Setup) choosePorts(spec Spec) (broker, controller config.Listener, err error) {
	host, text, err := net.SplitHostPort(spec.Listen)
	port, portErr := strconv.ParseUint(text, 10, 16)
	if err != nil || portErr != nil {
		return broker, controller, errors.New("expected HOST:PORT, such as localhost:9092")
	}
	if port == 0 {
		broker, err = s.bind("PLAINTEXT", host, 0)
	} else {
		// Scripts wait for a known port to accept, so the broker opens it only once it serves.
		broker = config.Listener{Name: "PLAINTEXT", Host: host, Port: int(port)}
		err = checkPort(broker)
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return broker, controller, errors.New("the port is in use; give another one, or 0 for any")
	} else if err != nil {
		return broker, controller, err
	}
	if port != 0 && spec.AdjacentController {
		if controller, err = s.bind("CONTROLLER", "localhost", int(port)+1); err == nil {
			return broker, controller, nil
		}
	}
	controller, err = s.bind("CONTROLLER", "localhost", 0)
	return broker, controller, err
}

func (s *Setup) bind(name, host string, port int) (config.Listener, error) {
	l := config.Listener{Name: name, Host: host, Port: port}
	ln, err := net.Listen("tcp", l.Address())
	if err != nil {
		return l, err
	}
	l.Port = ln.Addr().(*net.TCPAddr).Port
	s.Bound[l.Address()] = ln
	return l, nil
}

// Close releases the ports, unless a node has done so.
func (s *Setup) Close() {
	for _, ln := range s.Bound {
		_ = ln.Close() // it may be closed already
	}
	clear(s.Bound)
}

// Format formats the directories that are empty, and refuses those with the data of another
// kind of node. It reports whether it formatted any.
func (s *Setup) Format() (bool, error) {
	empty := false
	for _, dir := range s.Config.Dirs.All() {
		state, err := offline.InspectDir(dir)
		switch {
		case err != nil:
			return false, err
		case state.Kind == offline.DirForeign:
			return false, fmt.Errorf("%s holds %s, not the data of a klamm node: give %s an empty or new directory", dir, state.Sample, s.dirName)
		case state.Kind == offline.DirEmpty:
			empty = true
		case state.Meta.NodeID != nodeID:
			return false, fmt.Errorf("%s belongs to node %d of cluster %s, which is not a development node: give %s another directory, or start it with its own server.properties",
				dir, state.Meta.NodeID, state.Meta.ClusterID, s.dirName)
		case state.NoRaftStore:
			return false, fmt.Errorf("%s has a metadata log without raft.db: either Apache Kafka wrote it, or raft.db is lost. Give %s another directory, or restore %s from a copy",
				dir, s.dirName, offline.MetadataLogDir)
		}
	}
	if !empty {
		return false, nil
	}
	// An empty directory beside a formatted one may be an unmounted disk, which Format refuses.
	_, err := offline.Format(s.Config, offline.FormatOptions{ClusterID: protocol.NewUUID().String(), IgnoreFormatted: true})
	return err == nil, err
}
