package authority

import (
	"bytes"
	"context"
	"crypto/x509"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/internal/services"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
)

const (
	maxAuthorities     = 4
	certificateService = "certificate" // returns the stored certificate of a node
	callTimeout        = 3 * time.Second
	maxCalls           = 64
	// switchTimeout is how long a withdrawal waits for the nodes to renew their certificates.
	switchTimeout = 15 * time.Second
)

// addAuthority adds a to change as the signer, and returns its row. The caller retires the previous signer.
func (n *Node) addAuthority(
	ctx context.Context, change *messages.ChangeAccess, rows []*messages.AccessRow, a *certs.Authority,
) (*messages.AccessRow, error) {
	key, err := x509.MarshalECPrivateKey(a.Key)
	if err != nil {
		return nil, err
	}
	added := &messages.AuthorityRow{CertificateDer: a.Cert.Raw, Signs: true}
	if added.SealedKey, err = n.cluster.Sealer.Seal(ctx, sealing.AuthorityPurpose, key); err != nil {
		return nil, err
	}
	last := 0
	// rows has the newest first.
	if len(rows) > 0 {
		last = numberOf(rows[0])
	}
	row := &messages.AccessRow{
		Name: namePrefix + strconv.Itoa(last+1), Kind: &messages.AccessRow_Authority{Authority: added},
	}
	change.Put = append(change.Put, row)
	return row, nil
}

// Pin implements backend.Authority.
func (n *Node) Pin(table *access.Table) (access.Hash, error) {
	if row := signerOf(authoritiesOf(table)); row != nil {
		return pinOf(certificateOf(row)), nil
	}
	return access.Hash{}, errNoAuthority
}

// PlanRotation implements backend.Authority.
func (n *Node) PlanRotation(ctx context.Context, table *access.Table, change *messages.ChangeAccess, force bool) error {
	const op = "rotate the authority"
	rows := authoritiesOf(table)
	if len(rows) >= maxAuthorities {
		return model.Errorf(model.CodeConflict, op, "there are %d already; run 'tiercel access ca withdraw' first",
			len(rows))
	}
	old, err := openAuthority(signerOf(rows), n.cluster.Sealer.Unseal)
	if err != nil && !force {
		return model.Errorf(model.CodeConflict, op, "%v. If it is lost, use force; clients then need the new CA at "+
			"once, and stopped nodes need a rejoin token", err)
	}
	next, err := certs.NewAuthority()
	if err != nil {
		return err
	}
	// A restore marks all authorities as not signing. A rotation would keep them and add a signer, and nodes would then
	// trust them again.
	if signerOf(rows) == nil {
		return errNoAuthority
	}
	// A holder of the old key also has the sealing key, which would decrypt the new one and forge STS sessions.
	if _, err := n.cluster.Sealer.Rotate(ctx); err != nil {
		return err
	}
	signer := proto.CloneOf(signerOf(n.authorities(ctx))) // resealing has changed its version
	if signer.GetId() != signerOf(rows).Id {
		return model.Errorf(model.CodeConflict, op, "the authority or the master has changed meanwhile; try again")
	}
	signer.GetAuthority().Signs = false
	change.Put = append(change.Put, signer)
	row, err := n.addAuthority(ctx, change, rows, next)
	// old is nil after a forced rotation without its key. The new authority then has no cross-signature, and only those
	// who get it directly trust it.
	if err == nil && old != nil {
		row.GetAuthority().CrossSignedDer, err = old.CrossSign(next)
	}
	return err
}

// PlanWithdrawal implements backend.Authority.
func (n *Node) PlanWithdrawal(
	ctx context.Context, table *access.Table, change *messages.ChangeAccess, force bool,
) error {
	rows := authoritiesOf(table)
	// There is only the signer, which is never withdrawn.
	if len(rows) < 2 {
		return nil
	}
	// rows[0] is the signer. All older authorities are deleted, but only if it has not changed in the meantime.
	change.Require = append(change.Require, rows[0])
	change.Delete = rows[1:]
	// A join token from before the rotation pins an old authority. Only as many are deleted as safely fit into one
	// change.
	for _, token := range table.Rows(messages.AccessKind_ACCESS_JOIN_TOKEN) { // checkToken rejects any that remain
		if token.CreatedUnixMs < rows[0].CreatedUnixMs && len(change.Delete) < access.MaxChangeRows/2 {
			change.Delete = append(change.Delete, token)
		}
	}
	// A node whose certificate is still of an old authority would be locked out, so wait for all to renew.
	for deadline := n.cfg.Env.Now().Add(switchTimeout); ; {
		shown, err := n.Describe(ctx, table)
		if err != nil {
			return err
		}
		var late []string
		for _, c := range shown.Nodes {
			if c.Authority != rows[0].Name {
				late = append(late, c.Node)
			}
		}
		if len(late) == 0 {
			return nil
		}
		if n.cfg.Env.Now().After(deadline) || !n.cfg.Env.Sleep(ctx, maintainEvery) {
			return n.checkCutOff(ctx, late, rows[0].Name, force)
		}
	}
}

// checkCutOff returns an error unless the cluster may lose contact with some nodes. A rejoin needs a quorum.
func (n *Node) checkCutOff(ctx context.Context, late []string, signer string, force bool) error {
	status, err := n.status(ctx)
	if err != nil {
		return err
	}
	voters := services.Voters(status)
	left := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return slices.Contains(late, v) })
	advice := "start or remove them, or use force, after which they need a rejoin token"
	// Not even force may lock out the quorum, because the nodes could then never rejoin.
	if len(left) <= len(voters)/2 {
		advice = "the cluster has no quorum without them; see 'tiercel status'"
	} else if force {
		return nil
	}
	return model.Errorf(model.CodeConflict, "withdraw authorities", "these nodes have shown no certificate of %s: "+
		"%s; %s", signer, warning.NamedOf(late[:min(len(late), 8)], len(late)), advice)
}

// NoteRemovals updates the result of Exposure.
func (n *Node) NoteRemovals(status *messages.ClusterStatusReply, table *access.Table) {
	n.exposed.Store(new(access.FormerHolders(authoritiesOf(table), status)))
}

// Exposure returns a warning while the cluster trusts an authority whose key a removed node had.
func (n *Node) Exposure() []*messages.Warning {
	nodes := n.exposed.Load()
	if nodes == nil || len(*nodes) == 0 {
		return nil
	}
	return []*messages.Warning{warning.AuthorityExposed.Newf("removed nodes (%s) had the key of a trusted CA, which "+
		"gives full control of the cluster; rotate and withdraw it. After a takeover or a compromise, first read "+
		"docs/operations/certificates.md", warning.NamedOf((*nodes)[:min(len(*nodes), 8)], len(*nodes)))}
}

// Describe implements backend.Authority.
func (n *Node) Describe(ctx context.Context, table *access.Table) (shown api.Authorities, err error) {
	status, err := n.status(ctx)
	if err != nil {
		return shown, err
	}
	rows := authoritiesOf(table)
	for _, row := range rows {
		c := certificateOf(row)
		shown.Authorities = append(shown.Authorities, api.Authority{
			Name: row.Name, Signs: row.GetAuthority().Signs, SHA256: pinOf(c).String(),
			ExpiresAt: new(api.TimestampOf(c.NotAfter)), PEM: string(toPEM("CERTIFICATE", c.Raw)),
		})
	}
	for i, w := range status.Workers {
		if w.State != messages.WorkerState_LEFT {
			shown.Nodes = append(shown.Nodes, api.NodeCertificate{Node: status.WorkerNodes[i], Address: w.Address})
		}
	}
	env.Each(n.cfg.Env, len(shown.Nodes), maxCalls, func(i int) {
		node := &shown.Nodes[i]
		c := n.certificateAt(ctx, node.Node)
		for _, row := range rows {
			if c != nil && bytes.Equal(c.RawIssuer, certificateOf(row).RawSubject) {
				node.Authority = row.Name
				node.ExpiresAt = new(api.TimestampOf(c.NotAfter))
			}
		}
	})
	return shown, nil
}

// certificateAt returns the certificate of a node, or nil if that does not respond. An overloaded node gets an empty
// certificate: it is running, but has not shown its authority.
func (n *Node) certificateAt(ctx context.Context, node string) *x509.Certificate {
	ctx, cancel := n.cfg.Env.Timeout(ctx, callTimeout)
	defer cancel()
	der, err := n.cluster.Nodes.CallNode(ctx, model.NodeID(node), certificateService, nil)
	if err != nil && model.CodeOf(err) != model.CodeOverloaded {
		return nil
	}
	return parsed(der)
}

// serveCertificate reads the disk, because a withdrawal must also be safe for a node that restarts.
func (n *Node) serveCertificate(context.Context, model.NodeID, []byte) ([]byte, error) {
	s, _ := readState(n.cfg.DataDir) // Run replaces a damaged file
	return s.leaf().Raw, nil
}
