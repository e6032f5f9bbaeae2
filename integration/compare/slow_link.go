package main

import (
	"net"
	"time"
)

// startSlowLink forwards connections to an address, and delays each direction by half of the round trip.
// It does not limit the data in transit, as TCP's window would.
func startSlowLink(to string, roundTrip time.Duration) (net.Listener, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return // it has been closed
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close() // as a direct connection would have failed
				continue
			}
			go forwardLater(far, near, roundTrip/2)
			go forwardLater(near, far, roundTrip/2)
		}
	}()
	return listener, nil
}

// forwardLater ends with either connection.
func forwardLater(to, from net.Conn, delay time.Duration) {
	type parcel struct {
		data []byte
		due  time.Time
	}
	const parcels, parcelBytes = 1024, 256 << 10
	transit, free := make(chan parcel, parcels), make(chan []byte, parcels+2)
	defer close(transit)
	go func() {
		defer to.Close()
		for p := range transit {
			time.Sleep(time.Until(p.due))
			if _, err := to.Write(p.data); err != nil {
				from.Close()
			}
			free <- p.data[:parcelBytes]
		}
	}()
	for {
		var buffer []byte
		select {
		case buffer = <-free:
		default:
			buffer = make([]byte, parcelBytes)
		}
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		transit <- parcel{buffer[:n], time.Now().Add(delay)}
	}
}
