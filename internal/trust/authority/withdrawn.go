package authority

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/services"
	"tiercel/messages"
)

// withdrawnService succeeds if the node has stored the withdrawal of the authority whose fingerprint is the request.
const withdrawnService = "certificate.withdrawn"

func fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

func (s *state) withdrew(der []byte) bool { return slices.Contains(s.Withdrawn, fingerprint(der)) }

// split separates the rows of trusted authorities from those whose withdrawal the catalog has lost.
func (s *state) split(rows []*messages.AccessRow) (trusted, revived []*messages.AccessRow) {
	for _, row := range rows {
		if s.withdrew(row.GetAuthority().CertificateDer) {
			revived = append(revived, row)
		} else {
			trusted = append(trusted, row)
		}
	}
	return trusted, revived
}

// noteWithdrawals records the roots that the table lacks. A root that is newer than the signer was not withdrawn: the
// catalog has lost its rotation.
// Without a trusted signer, as after a restore, it records nothing.
func (s *state) noteWithdrawals(table *access.Table) {
	rows, _ := s.split(authoritiesOf(table))
	signer := signerOf(rows)
	if signer == nil {
		return
	}
	index := func(roots [][]byte, der []byte) int {
		return slices.IndexFunc(roots, func(root []byte) bool { return bytes.Equal(root, der) })
	}
	// Roots has the newest first, so those after the signer are older. If the node does not know the signer yet, the
	// index is -1, and all its roots count as older.
	for _, root := range s.Roots[index(s.Roots, signer.GetAuthority().CertificateDer)+1:] {
		if index(rootsOf(rows), root) < 0 && !s.withdrew(root) {
			// s is a copy that shares this slice with the state in force. Clip makes append copy it.
			s.Withdrawn = append(slices.Clip(s.Withdrawn), fingerprint(root))
		}
	}
}

// accept takes the certificate of a join. It keeps the known withdrawals, so that the node repeats them in a cluster
// that has lost them. It returns an error if that cluster has no other authority.
func (s *state) accept(granted response) error {
	s.Chain = granted.Chain
	s.Roots = slices.DeleteFunc(granted.Roots, s.withdrew)
	s.Withdrawn = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Withdrawn, granted.Withdrawn))))
	if len(s.Roots) == 0 {
		return model.Errorf(model.CodeConflict, "join", "the cluster has lost the withdrawal of its CA, and trusts "+
			"it again; run 'tiercel access ca rotate --withdraw' there, and create a new join token")
	}
	return nil
}

// trusted returns the rows of the authorities that this node does not know to be withdrawn, newest first.
func (n *Node) trusted(table *access.Table) []*messages.AccessRow {
	rows, _ := n.state.Load().split(authoritiesOf(table))
	return rows
}

// isWithdrawn reads the table itself, so a withdrawal takes effect even while Run fails or waits for the disk.
func (n *Node) isWithdrawn(root *x509.Certificate) bool {
	s := *n.state.Load()
	if table := n.lastTable.Load(); table != nil {
		s.noteWithdrawals((*table)())
	}
	return s.withdrew(root.Raw)
}

// withdrawAgain repeats the withdrawals that the catalog has lost. The table must have a trusted signer.
func (n *Node) withdrawAgain(ctx context.Context, table *access.Table) error {
	trusted, revived := n.state.Load().split(authoritiesOf(table))
	if len(revived) == 0 {
		return nil
	}
	// Require makes the deletion fail if the trusted rows have changed since this table was read.
	return n.cluster.Rows.Change(ctx, &messages.ChangeAccess{Require: trusted, Delete: revived})
}

// AwaitWithdrawal implements backend.Authority.
func (n *Node) AwaitWithdrawal(ctx context.Context, authority *messages.AuthorityRow) error {
	request := []byte(fingerprint(authority.GetCertificateDer()))
	status, err := n.cluster.Nodes.Cluster(ctx)
	if err == nil {
		err = services.Confirm(ctx, n.cfg.Env, status, func(ctx context.Context, node model.NodeID) error {
			_, err := n.cluster.Nodes.CallNode(ctx, node, withdrawnService, request)
			return err
		})
	}
	if err != nil {
		n.cfg.Log.Warn("not all nodes have stored the withdrawal yet", "error", err)
	}
	return err
}

func (n *Node) serveWithdrawn(_ context.Context, _ model.NodeID, request []byte) ([]byte, error) {
	s, err := readState(n.cfg.DataDir)
	if err == nil && !slices.Contains(s.Withdrawn, string(request)) {
		err = model.Errorf(model.CodeUnavailable, "", "the withdrawal is not stored yet")
	}
	return nil, err
}
