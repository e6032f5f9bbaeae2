package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

func anyKey[V any](rng *rand.Rand, m map[string]V) string {
	return oneOf(rng, slices.Sorted(maps.Keys(m))...)
}

func wantCode(got int16, want protocol.Error) error {
	if protocol.Error(got) != want {
		return fmt.Errorf("it has the error code %d instead of %d", got, want)
	}
	return nil
}

func handshakeProbe(version int16, mechanism string, want protocol.Error) probe {
	return probe{&kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism}, func(resp kmsg.Response) error {
		return wantCode(resp.(*kmsg.SASLHandshakeResponse).ErrorCode, want)
	}}
}

func plainToken(user, password string) []byte { return []byte("\x00" + user + "\x00" + password) }

func authenticateProbe(token []byte, want protocol.Error) probe {
	return probe{&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: token}, func(resp kmsg.Response) error {
		return wantCode(resp.(*kmsg.SASLAuthenticateResponse).ErrorCode, want)
	}}
}

// failedLogin is what a client sends instead of a login: requests that get responses, and then bytes that get none.
type failedLogin struct {
	probes []probe
	tail   []byte
}

func (v *visitor) failedLogins() map[string]failedLogin {
	handshake := handshakeProbe(1, "PLAIN", protocol.None)
	return map[string]failedLogin{
		"a request before the login": {probes: []probe{v.apiVersions()}},
		"a request during the login": {probes: []probe{handshake}},
		"a second handshake":         {probes: []probe{handshake, handshakeProbe(1, "PLAIN", protocol.ErrIllegalSASLState)}},
		"an unknown mechanism":       {probes: []probe{handshakeProbe(1, "NONE", protocol.ErrUnsupportedSASLMechanism)}},
		"a wrong password":           {probes: []probe{handshake, authenticateProbe(plainToken(superUser, "wrong"), protocol.ErrSASLAuthenticationFailed)}},
		"a malformed token":          {probes: []probe{handshake, authenticateProbe(noise()[:8<<10], protocol.ErrSASLAuthenticationFailed)}},
		"a wrong bare token":         {[]probe{handshakeProbe(0, "PLAIN", protocol.None)}, sized(plainToken(superUser, "wrong"))},
		"an oversized login":         {[]probe{handshake}, binary.BigEndian.AppendUint32(nil, maxLoginFrame+1)},
		"a login without a header":   {[]probe{handshake}, sized([]byte{1, 2, 3})},
	}
}

// failLogin sends a request behind a login that must fail.
func (v *visitor) failLogin() {
	v.port, v.user = securePort, ""
	switch v.rng.IntN(6) {
	case 0:
		v.dialWithWrongPassword()
	case 1: // With TLS, the request takes the place of the handshake.
		if nc, err := v.dialSocket(v.run.w.done); err == nil {
			_, _ = nc.Write(v.forbiddenFrame()) // The server may have refused the connection.
		}
	default:
		logins := v.failedLogins()
		what := anyKey(v.rng, logins)
		if c := v.openChecked(); c != nil && c.exchange(logins[what].probes, append(logins[what].tail, v.forbiddenFrame()...)) {
			c.awaitEnd(what)
		}
	}
}

func (v *visitor) dialWithWrongPassword() {
	ctx, cancel := context.WithTimeout(v.run.w.done, patience)
	defer cancel()
	cfg, e := v.config(), exposure{began: time.Now()}
	cfg.SASL = plain.Auth{User: superUser, Pass: "wrong"}.AsMechanism()
	switch conn, err := client.Dial(ctx, addressOfPort(v.node.id, v.port), cfg); {
	case err == nil:
		_ = conn.Close()
		v.run.w.failf("invariant 13: %s logs in with a wrong password", v.name)
	case !client.IsAuthenticationFailure(err):
		v.checkFailure(e, err)
	}
}

// outliveSession sends a request after the end of its SASL session, or first tries to become another user (KIP-368).
func (v *visitor) outliveSession() {
	session := v.run.limits.session
	if session == 0 {
		return
	}
	v.port, v.user = securePort, deniedUser
	c := v.openChecked()
	if c == nil {
		return
	}
	loggedIn := time.Now()
	v.pause(session/4, session/2)
	what, probes := "the end of its session", []probe{v.apiVersions()}
	changesUser := v.rng.IntN(2) == 0
	if changesUser {
		what = "a change of its user"
		probes = append(probes, handshakeProbe(1, "PLAIN", protocol.None), authenticateProbe(plainToken(superUser, superUser), protocol.ErrSASLAuthenticationFailed))
	}
	if !c.exchange(probes, nil) {
		return
	}
	if !changesUser {
		v.pause(session-time.Since(loggedIn), session-time.Since(loggedIn)+time.Second)
	}
	c.send(v.forbiddenFrame())
	c.awaitEnd(what)
}

// sendUnauthorized must get an error for each request, and keep its connection.
func (v *visitor) sendUnauthorized() {
	v.port, v.user = securePort, deniedUser
	c := v.openChecked()
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	produce := probe{v.produceRequest(forbidden+v.anyValue(), -1), func(resp kmsg.Response) error {
		return wantCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, protocol.ErrTopicAuthorizationFailed)
	}}
	fetch := probe{v.fetch(0, 8<<10).req, func(resp kmsg.Response) error {
		result := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if len(result.RecordBatches) > 0 {
			return fmt.Errorf("it has %d bytes of records", len(result.RecordBatches))
		}
		return wantCode(result.ErrorCode, protocol.ErrTopicAuthorizationFailed)
	}}
	list := probe{v.listTopics().req, func(resp kmsg.Response) error {
		if names := topicNames(resp); len(names) > 0 {
			return fmt.Errorf("it lists %q", names)
		}
		return nil
	}}
	// A producer with acks=0 can learn of an error only by losing its connection.
	if c.exchange([]probe{produce, produce, fetch, list, produce}, v.produce(forbidden+v.uniqueName(), 0).frame(0, v.name)) {
		c.awaitEnd("an unauthorized batch with acks=0")
	}
}

// sendCorrupted changes bytes in the bodies of valid requests. Each must get its own response, or end the connection.
// The user may do nothing, because a changed request can still be valid.
func (v *visitor) sendCorrupted() {
	v.port, v.user = securePort, deniedUser
	for range 1 + v.rng.IntN(4) {
		c, err := v.open()
		if err != nil {
			return
		}
		for err == nil && c.sent < 8 {
			p := oneOf(v.rng, probe{req: v.produceRequest(forbidden+v.uniqueName(), -1)}, v.fetch(0, 1), v.unknownTopics(oneOf(v.rng, 1, 30)), v.apiVersions())
			frame := c.frames(p)
			body := frame[len(frame)-len(p.req.AppendTo(nil)):]
			for i := 0; i < 3 && len(body) > 0; i++ {
				body[v.rng.IntN(min(len(body), 64))] = oneOf(v.rng, 0, 0x7f, 0x80, 0xff, byte(v.rng.Uint32()))
			}
			c.send(frame)
			if frame, err = c.readFrame(); err == nil && int32(binary.BigEndian.Uint32(frame)) != c.sent {
				v.run.w.failf("%s gets a response out of order: it is not for request %d", v.name, c.sent)
			}
		}
		if isTimeout(err) {
			v.checkFailure(c.exposure, err)
		}
		_ = c.Close()
	}
}
