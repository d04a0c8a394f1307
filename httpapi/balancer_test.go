package httpapi

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/request"
)

var localBalancer = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}

// relayedFor returns the PROXY header of an IPv4 client.
func relayedFor(client string) string {
	return "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c" + string(net.ParseIP(client).To4()) + string(make([]byte, 8))
}

func TestBalancer_EachClientHasItsOwnLimit(t *testing.T) {
	w := overTCP(t, Config{Balancers: localBalancer, MaxConnectionsPerIP: 1, HeaderTimeout: time.Hour})
	w.send("\r\n", false) // an unfinished header delays no other connection
	for i, client := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.1"} {
		_, br := w.send(relayedFor(client)+probe, false)
		assert.Equal(t, 200, readReply(t, br, "GET").status)
		assert.EqualValues(t, i/2, fixtures.ValueOf(w.server.env.Meters.EvictedConnections))
	}
}

func TestBalancer_AnUnfinishedHeaderTimesOut(t *testing.T) {
	w := overTCP(t, Config{Balancers: localBalancer, HeaderTimeout: 10 * time.Millisecond})
	_, br := w.send("", false)
	_, err := io.ReadAll(br)
	assert.NoError(t, err)
}

func TestBalancer_ItsClientsCannotUseTheLocalToken(t *testing.T) {
	w := overTCP(t, Config{Balancers: localBalancer, Tokens: fixtures.Bearers{
		"local": {Name: "node", Role: model.RoleAdmin, Source: model.SourceNode},
	}})
	get := withToken("GET", request.FilesPrefix+"none", "local") + "\r\n"
	assert.Equal(t, 404, w.raw(get).status)
	assert.Equal(t, 401, w.raw(relayedFor("192.0.2.1")+get).status)
}

func TestBalancer_ARefusalArrivesUnderTLS(t *testing.T) {
	w, plain := overTLS(t, Config{Balancers: localBalancer, MaxConnections: 1})
	begun := w.readsBodies()
	w.stall(withToken("PUT", request.FilesPrefix+"a", ""))
	<-begun
	c, err := plain()
	require.NoError(t, err)
	defer c.Close()
	_, err = io.WriteString(c, relayedFor("192.0.2.1"))
	require.NoError(t, err)
	secured := tls.Client(c, &tls.Config{InsecureSkipVerify: true})
	wantError(t, readReply(t, bufio.NewReader(secured), "GET"), 429, "overloaded")
}
