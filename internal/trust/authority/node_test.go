package authority

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/trust/certs"
	"tiercel/store/datadir"
)

func TestOpen_OnlyANewNodeWithoutATokenTurnsToTheInitialAuthority(t *testing.T) {
	initial, err := certs.NewAuthority()
	require.NoError(t, err)
	key, err := x509.MarshalECPrivateKey(initial.Key)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), toPEM("CERTIFICATE", initial.Cert.Raw), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.key"), toPEM("EC PRIVATE KEY", key), 0o600))
	cfg := Config{
		Env: env.Live{}, DataDir: t.TempDir(), CAFile: filepath.Join(t.TempDir(), "ca.crt"), InitialCA: dir,
		TLSLifetime: time.Hour, Identity: datadir.NodeFile{NodeID: "n-0123456789abcdef"},
		Wrappers: func() []model.Key { return nil },
	}
	open := func() *x509.Certificate {
		n, err := Open(t.Context(), cfg)
		require.NoError(t, err)
		return n.state.Load().leaf()
	}
	assert.NoError(t, open().CheckSignatureFrom(initial.Cert))

	withToken := cfg
	withToken.JoinToken = access.JoinToken{}.Text()
	_, err = Open(t.Context(), withToken)
	assert.ErrorContains(t, err, "give --join", "it tries the token")

	cfg.Identity.ClusterID, cfg.Names = "c-0123456789abcdef", []string{"new.example"}
	renewed := open()
	assert.NoError(t, renewed.CheckSignatureFrom(initial.Cert), "a member that crashed before it read the table")
	assert.NoError(t, renewed.VerifyHostname("new.example"))

	require.NoError(t, os.Remove(filepath.Join(cfg.DataDir, StateFile)))
	assert.Error(t, open().CheckSignatureFrom(initial.Cert), "a restored member")

	n, err := Open(t.Context(), cfg)
	require.NoError(t, err)
	s := *n.state.Load()
	s.Withdrawn = []string{fingerprint(initial.Cert.Raw)}
	require.NoError(t, n.save(s))
	cfg.Identity.NodeID = "n-fedcba9876543210"
	n, err = Open(t.Context(), cfg)
	require.NoError(t, err)
	assert.True(t, n.isWithdrawn(initial.Cert), "a new id keeps the withdrawal")
	cfg.Identity.ClusterID = ""
	_, err = Open(t.Context(), cfg)
	assert.ErrorContains(t, err, "--initial-ca was withdrawn")
}
