package live

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
)

// currentTLS implements credentials.TransportCredentials by fetching the TLS config for every connection, so that a
// replaced certificate or authority applies to the next one. crypto/tls does the verification.
type currentTLS struct {
	now  func() *tls.Config
	node *Node
}

var _ credentials.TransportCredentials = currentTLS{}

// ClientHandshake implements credentials.TransportCredentials.
func (c currentTLS) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	config := c.now().Clone()
	conn, info, err := credentials.NewTLS(config).ClientHandshake(ctx, cmp.Or(config.ServerName, authority), raw)
	if err != nil {
		return nil, nil, err
	}
	// A removed node still has a valid certificate. Unlike ServerHandshake, this side has nothing to tell it.
	if bound := c.node.boundTo(info); c.node.checkMember(bound) != nil {
		_ = raw.Close() // nothing was sent
		return nil, nil, fmt.Errorf("the certificate is that of %s, which was removed", bound)
	}
	return c.node.rechecked(raw, conn, info), info, nil
}

// ServerHandshake implements credentials.TransportCredentials. It returns only peers with a verified certificate,
// whatever the config says. A removed node passes, so that its stream can tell it why it is rejected.
func (c currentTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config := c.now().Clone()
	config.ClientAuth = tls.RequireAndVerifyClientCert
	var joining *tls.Config
	if joins := c.node.config.Joins; joins != nil {
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			joining = joins.JoinTLS(hello)
			return joining, nil
		}
	}
	conn, info, err := credentials.NewTLS(config).ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	// This client has shown no certificate, so gRPC must not get its connection. The error makes gRPC close it.
	if joining != nil {
		c.node.config.Joins.ServeJoin(conn)
		return nil, nil, errStray
	}
	return c.node.rechecked(raw, conn, info), info, nil
}

// Info implements credentials.TransportCredentials.
func (c currentTLS) Info() credentials.ProtocolInfo {
	return credentials.NewTLS(c.now().Clone()).Info()
}

// Clone implements credentials.TransportCredentials.
func (c currentTLS) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials. It is unused.
func (c currentTLS) OverrideServerName(string) error { return nil }
