package main

import (
	"fmt"
	"io"
	"net"
	"sync"
)

const gatePortOffset = 70

// gate forwards connections to a port. While it is locked it forwards nothing, as a firewall that drops packets does.
type gate struct{ sync.RWMutex }

// gatedSettings make the brokers reach each other through their gates. Clients and controllers do not use them.
func gatedSettings(port int) []string {
	listeners := func(offset int) string {
		return fmt.Sprintf("PLAINTEXT://localhost:%d@INDEX@,REPLICATION://localhost:%d@INDEX@", port/10, (port+offset)/10)
	}
	return []string{
		fmt.Sprintf("listeners=%s,CONTROLLER://localhost:%d@INDEX@", listeners(replicationPortOffset), (port+100)/10),
		"advertised.listeners=" + listeners(gatePortOffset),
		"listener.security.protocol.map=REPLICATION:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=REPLICATION",
	}
}

func (s *servers) openGatesLocked(tg *target, port, nodes int) error {
	for i := range nodes {
		listener, err := net.Listen("tcp", fmt.Sprint("localhost:", port+gatePortOffset+i))
		if err != nil {
			return err
		}
		g := new(gate)
		s.stops, tg.gates = append(s.stops, listener.Close), append(tg.gates, g)
		go g.serve(listener, fmt.Sprint("localhost:", port+replicationPortOffset+i))
	}
	return nil
}

func (g *gate) serve(listener net.Listener, to string) {
	for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
		far, err := net.Dial("tcp", to)
		if err != nil {
			near.Close() // as a direct connection would have failed
			continue
		}
		go g.forward(far, near)
		go g.forward(near, far)
	}
}

// forward ends with either connection.
func (g *gate) forward(to, from net.Conn) {
	defer to.Close()
	_, _ = io.Copy(gatedWriter{g, to}, from)
}

type gatedWriter struct {
	gate *gate
	to   io.Writer
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.to.Write(p)
}
