package kerberos

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/jcmturner/gokrb5/v8/messages"
)

// receiveRequest accepts one request as a KDC, and closes the connection. It returns nil if none arrives.
func receiveRequest(listener net.Listener) []byte {
	conn, err := listener.Accept()
	if err != nil {
		return nil
	}
	defer conn.Close()
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil
	}
	request, _ := io.ReadAll(io.LimitReader(conn, int64(size)))
	return request
}

func TestLoginOmitsEmptyPreauthenticationData(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()
	r := newRealm(t)
	const profile = "[libdefaults]\ndefault_realm = A.TEST\nudp_preference_limit = 1\n[realms]\nA.TEST = {\nkdc = %s\n}\n"
	r.Properties["java.security.krb5.conf"] = write(t, t.TempDir(), "krb5.conf", fmt.Sprintf(profile, listener.Addr()))
	source, err := newTicketSource(r.Config)
	check(t, err)

	received := make(chan []byte, 1)
	go func() { received <- receiveRequest(listener) }()
	_, err = source.grantingTicket()
	expectError(t, err, "log in as kafka/host")
	listener.Close()

	var request messages.ASReq
	check(t, request.Unmarshal(<-received))
	if request.PAData != nil {
		t.Errorf("the first AS-REQ has the field padata with %d entries, want no such field", len(request.PAData))
	}
}
