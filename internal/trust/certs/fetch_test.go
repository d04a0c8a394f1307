package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFetch_ReturnsOnlyThePinnedRootThatVerifiesTheServer(t *testing.T) {
	var cas [3]*Authority
	for i := range cas {
		var err error
		cas[i], err = NewAuthority()
		require.NoError(t, err)
	}
	old, signer, foreign := cas[0], cas[1], cas[2]
	key, err := NewKey()
	require.NoError(t, err)
	der, err := signer.SignNode("n-0123456789abcdef", key.Public(), nil, time.Now(), time.Hour)
	require.NoError(t, err)
	cross, err := old.CrossSign(signer)
	require.NoError(t, err)
	cert := tls.Certificate{Certificate: [][]byte{der, cross}, PrivateKey: key}
	cert.Leaf, err = x509.ParseCertificate(der)
	require.NoError(t, err)
	live := NewManaged(time.Now)
	require.NoError(t, live.Set(cert, []*x509.Certificate{foreign.Cert, old.Cert, signer.Cert}))

	listener, err := tls.Listen("tcp", "127.0.0.1:0", live.HTTP())
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.(*tls.Conn).Handshake()
			_ = conn.Close()
		}
	}()
	host, port, _ := net.SplitHostPort(listener.Addr().String())
	for pinned, valid := range map[*x509.Certificate]bool{
		old.Cert: true, signer.Cert: true, foreign.Cert: false, cert.Leaf: false, {}: false,
	} {
		root, err := Fetch(t.Context(), host, port, sha256.Sum256(pinned.RawSubjectPublicKeyInfo))
		require.Equal(t, valid, err == nil, err)
		require.Equal(t, valid, pinned.Equal(root))
	}
}
