package authority

import (
	"crypto/tls"
	"crypto/x509"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/trust/certs"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// tableOf returns a table of authorities, of which the last one signs.
func tableOf(all ...*certs.Authority) *access.Table {
	var rows []*messages.AccessRow
	for i, a := range all {
		row := &messages.AuthorityRow{CertificateDer: a.Cert.Raw, Signs: i == len(all)-1}
		rows = append(rows, &messages.AccessRow{
			Id: uint64(i + 1), Name: namePrefix + strconv.Itoa(i+1),
			Kind: &messages.AccessRow_Authority{Authority: row},
		})
	}
	return access.TableOf(rows...)
}

func TestNode_RejectsAWithdrawnAuthorityWithoutItsTask(t *testing.T) {
	n := must(Open(t.Context(), Config{
		Env: env.Live{}, DataDir: t.TempDir(), TLSLifetime: time.Hour, Wrappers: func() []model.Key { return nil },
		Identity: datadir.NodeFile{NodeID: "n-0123456789abcdef", ClusterID: "c-0123456789abcdef"},
	}))
	old, next := n.provisional, must(certs.NewAuthority())
	chain, table := []*x509.Certificate{n.state.Load().leaf(), old.Cert}, tableOf(old, next)
	peer := tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}}
	n.lastTable.Store(new(func() *access.Table { return table }))
	require.NoError(t, n.Certs.Nodes()().VerifyConnection(peer))
	table = tableOf(next)
	require.ErrorContains(t, n.Certs.Nodes()().VerifyConnection(peer), "withdrawn")
}

func TestState_KeepsAWithdrawalThatTheCatalogLoses(t *testing.T) {
	old, next := must(certs.NewAuthority()), must(certs.NewAuthority())
	s := state{Roots: rootsOf(authoritiesOf(tableOf(old, next)))}
	s.noteWithdrawals(tableOf(old))
	assert.Empty(t, s.Withdrawn, "a lost rotation withdraws nothing")
	for _, table := range []*access.Table{tableOf(next), tableOf(old, next), tableOf(old), nil} {
		s.noteWithdrawals(table)
		assert.Equal(t, []string{fingerprint(old.Cert.Raw)}, s.Withdrawn)
	}
}

func TestState_AJoinDoesNotReviveAWithdrawnAuthority(t *testing.T) {
	old, next := []byte("old"), []byte("next")
	s := state{Withdrawn: []string{fingerprint(old)}}
	require.ErrorContains(t, s.accept(response{Roots: [][]byte{old}}), "rotate --withdraw")
	require.NoError(t, s.accept(response{Roots: [][]byte{next, old}, Withdrawn: []string{"other"}}))
	assert.Equal(t, [][]byte{next}, s.Roots)
	assert.ElementsMatch(t, []string{fingerprint(old), "other"}, s.Withdrawn)
}
