package live

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"
)

// currentTLS implements credentials.TransportCredentials by fetching the TLS config for every connection, so that a
// replaced certificate or authority applies to the next one. crypto/tls does the verification.
type currentTLS struct{ now func() *tls.Config }

var _ credentials.TransportCredentials = currentTLS{}

// ClientHandshake implements credentials.TransportCredentials.
func (c currentTLS) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(c.now().Clone()).ClientHandshake(ctx, authority, raw)
}

// ServerHandshake implements credentials.TransportCredentials. It always requires a verified client certificate,
// whatever the config says.
func (c currentTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := c.now().Clone()
	config.ClientAuth = tls.RequireAndVerifyClientCert
	return credentials.NewTLS(config).ServerHandshake(raw)
}

// Info implements credentials.TransportCredentials.
func (c currentTLS) Info() credentials.ProtocolInfo {
	return credentials.NewTLS(c.now().Clone()).Info()
}

// Clone implements credentials.TransportCredentials.
func (c currentTLS) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials. It is unused.
func (c currentTLS) OverrideServerName(string) error { return nil }
