package certs_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/internal/trust/certs"
)

func TestLive_RejectsACertificateWithoutTheAdvertisedAddress(t *testing.T) {
	dir := authority(t, "n-1")
	files := filesOf(dir, "n-1")
	files.Advertised = "localhost"
	live := open(t, files)
	_, err := certs.Issue(certs.Request{Dir: dir, Name: "n-1", Names: []string{"x"}, Days: 1, Replace: true},
		time.Now())
	require.NoError(t, err)
	require.ErrorContains(t, live.Reload(), "not the advertised address localhost")
	require.NoError(t, live.Nodes()().Certificates[0].Leaf.VerifyHostname("localhost"))
}

func TestLive_AVerifiedPeerFailsOnceItExpiresOrLosesItsAuthority(t *testing.T) {
	files, now := filesOf(authority(t, "n-1"), "n-1"), time.Now()
	files.Clients = true
	live, err := certs.Open(files, func() time.Time { return now })
	require.NoError(t, err)
	nodes := live.Nodes()()
	chains, err := nodes.Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: nodes.RootCAs})
	require.NoError(t, err)
	state := tls.ConnectionState{PeerCertificates: chains[0], VerifiedChains: chains}
	require.Error(t, open(t, filesOf(authority(t, "n-1"), "n-1")).Nodes()().VerifyConnection(state))
	for _, config := range []*tls.Config{nodes, live.HTTP()} {
		now = chains[0][0].NotAfter
		require.NoError(t, config.VerifyConnection(state))
		now = now.Add(time.Second)
		require.Error(t, config.VerifyConnection(state))
	}
}

func TestLive_AFailedReloadWithdrawsAuthoritiesExceptItsOwn(t *testing.T) {
	files, foreign := filesOf(authority(t, "n-1"), "n-1"), filesOf(authority(t, "n-1"), "n-1")
	peerOf := func(f certs.Files) (tls.ConnectionState, []byte) {
		nodes := open(t, f).Nodes()()
		chains, err := nodes.Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: nodes.RootCAs})
		require.NoError(t, err)
		ca, err := os.ReadFile(f.CA)
		require.NoError(t, err)
		return tls.ConnectionState{PeerCertificates: chains[0], VerifiedChains: chains}, ca
	}
	own, ownCA := peerOf(files)
	other, otherCA := peerOf(foreign)
	require.NoError(t, os.WriteFile(files.CA, slices.Concat(ownCA, otherCA), 0o600))
	now := time.Now()
	live, err := certs.Open(files, func() time.Time { return now })
	require.NoError(t, err)
	nodes := live.Nodes()()
	require.NoError(t, os.Remove(files.Key))

	require.NoError(t, os.WriteFile(files.CA, otherCA, 0o600))
	require.Error(t, live.Reload())
	require.NoError(t, nodes.VerifyConnection(own))
	require.NoError(t, nodes.VerifyConnection(other))

	require.NoError(t, os.WriteFile(files.CA, ownCA, 0o600))
	now = now.AddDate(100, 0, 0) // its own certificate has expired
	require.Error(t, live.Reload())
	now = time.Now()
	require.NoError(t, nodes.VerifyConnection(own))
	require.Error(t, nodes.VerifyConnection(other))
}
