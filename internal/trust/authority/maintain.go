package authority

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/internal/services"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/identity"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
)

const (
	maintainEvery = time.Second
	pollEvery     = 200 * time.Millisecond
	// gracePeriod is how long maintenance may fail before that is reported. A new node first fetches the sealing key.
	gracePeriod = 30 * time.Second
	firstToken  = "first"
)

// Cluster is what a running node provides.
type Cluster struct {
	Nodes    sealing.Cluster
	Rows     *identity.Directory
	Sealer   *sealing.Sealer
	Services *services.Registry
	Address  string          // advertised
	Ready    <-chan struct{} // closed when the node first has a master
	Master   func() bool     // reports whether this node is the master
}

// Attach must be called before the node serves.
func (n *Node) Attach(c Cluster) {
	n.cluster = c
	c.Services.Register(certificateService, n.serveCertificate)
	c.Services.Register(withdrawnService, n.serveWithdrawn)
	n.lastTable.Store(new(c.Rows.Last))
}

var errNotAlone = errors.New("this node has no certificate, and its cluster has other nodes. If they are secure, " +
	rejoinAdvice + ". Otherwise start it without --secure: only a single node can switch " +
	"(see docs/operations/certificates.md)")

// Run keeps the certificate and the files current until ctx ends. It calls started when the node has a master and its
// own certificate. After an error the node must exit.
func (n *Node) Run(ctx context.Context, started func()) error {
	if err := n.checkAlone(ctx); err != nil {
		return err
	}
	for succeeded, pause := n.cfg.Env.Now(), time.Duration(0); n.cfg.Env.Sleep(ctx, pause); {
		if pause = pollEvery; n.serving.Load() {
			pause = maintainEvery
		}
		table := n.cluster.Rows.Last()
		if table == nil {
			// The node has not read the table yet. That wait is no failure, and does not use up the grace period.
			if succeeded = n.cfg.Env.Now(); n.provisional == nil {
				_ = n.resume(*n.state.Load()) // the wait for a quorum may outlast the certificate
			}
			continue
		}
		// After the grace period, a node that has only a provisional certificate exits. Any other logs the first
		// failure, and serves with the certificate that it has.
		switch err := n.maintain(ctx, table); {
		case err == nil:
			succeeded = n.cfg.Env.Now()
			n.problem.Store(nil)
		case n.cfg.Env.Now().Sub(succeeded) < gracePeriod:
			continue
		case n.provisional != nil:
			return fmt.Errorf("this node cannot get a certificate: %s", reasonOf(err))
		case n.problem.Swap(&err) == nil:
			n.cfg.Log.Error("cannot update the certificate of this node", "error", err)
		}
		// The node also starts serving after a lasting failure, with the certificate that it has.
		if !n.serving.Swap(true) {
			started()
		}
	}
	return nil
}

// Ready returns an error until the node has the certificate that clients expect, or has failed to get it.
func (n *Node) Ready() error {
	// A node with stored rows has had the cluster's authority at an earlier start, and need not wait for Run.
	if !n.serving.Load() && n.state.Load().Rows == nil {
		return errNoAuthority
	}
	return nil
}

// checkAlone returns an error if a provisional certificate cuts this node off from other members. The peers in
// node.yaml may have been removed since.
func (n *Node) checkAlone(ctx context.Context) error {
	if n.provisional == nil || len(n.cfg.Identity.Peers) == 0 {
		return nil
	}
	if !n.cfg.Env.WaitFor(ctx, gracePeriod, n.cluster.Ready) {
		return cmp.Or(ctx.Err(), errNotAlone)
	}
	status, err := n.cluster.Nodes.Cluster(ctx)
	// If the catalog has an authority, the node can adopt it. Without one, the other members are not secure, and a new
	// authority would lock them out.
	if err == nil && len(status.Workers)-len(services.Removed(status)) > 1 && len(n.authorities(ctx)) == 0 {
		return errNotAlone
	}
	return err
}

// authorities returns the current rows, or none without a quorum.
func (n *Node) authorities(ctx context.Context) []*messages.AccessRow {
	table, _ := n.cluster.Rows.Refresh(ctx)
	return authoritiesOf(table)
}

// maintain follows the table. A change is in force even if the disk cannot store it.
func (n *Node) maintain(ctx context.Context, table *access.Table) (err error) {
	if table, err = n.ensureAuthority(ctx, table); err != nil {
		return err
	}
	s := *n.state.Load()
	rows := n.trusted(table)
	if n.provisional == nil {
		// The root of a provisional certificate is not in the table, but that is no withdrawal. Other withdrawals take
		// effect here, even if the steps below fail.
		s.noteWithdrawals(table)
		n.state.Store(new(s))
	}
	failed := n.renew(&s, rows, n.cluster.Sealer.Unseal)
	s.Roots = rootsOf(rows)
	// The stored rows let the node renew its certificate while the cluster is down, which needs the signer's key.
	if _, err := n.cluster.Sealer.Unseal(signerOf(rows)); err == nil { // otherwise the old rows are of more use
		page := &messages.AccessPage{Rows: slices.Concat(rows, table.Rows(messages.AccessKind_ACCESS_SEALING_KEY))}
		if s.Rows, err = messages.MarshalDeterministic(page); err != nil {
			return err
		}
	}
	// Forget the first join token once it no longer works, so that its command is not shown any more.
	if token, err := access.ParseJoinToken(s.Offered); err == nil {
		if _, err := n.checkToken(table, token); err != nil {
			s.Offered = ""
		}
	}
	if !reflect.DeepEqual(&s, n.state.Load()) {
		if err := n.use(s); err != nil {
			if n.provisional == nil { // the withdrawals do not depend on a new certificate
				err = errors.Join(err, n.save(*n.state.Load()))
			}
			return errors.Join(failed, err)
		}
	}
	n.provisional = nil
	return errors.Join(failed, n.save(s), n.writeCommand(), n.withdrawAgain(ctx, table))
}

// ensureAuthority stores an authority in place of all others if the cluster has no trusted signer, as after a restore,
// or if the only voter has lost its key. It returns the table with it.
func (n *Node) ensureAuthority(ctx context.Context, table *access.Table) (_ *access.Table, err error) {
	rows := authoritiesOf(table)
	a := n.provisional
	s := *n.state.Load()
	if signer := signerOf(n.trusted(table)); signer != nil {
		// Only a node with a provisional certificate replaces a signer that it cannot decrypt. Any other keeps its
		// certificate, and may just not have fetched the sealing key yet.
		if _, err := n.cluster.Sealer.Unseal(signer); err == nil || a == nil {
			return table, nil
		}
	}
	if !n.cluster.Master() {
		return nil, errNoAuthority
	}
	// The initial authority can only be a cluster's first, so that it does not return after its withdrawal. Otherwise
	// the provisional one is stored, or else the last one that this node knows.
	if len(rows) == 0 && n.knowsOnlyInitial(s) {
		a = n.initial
	} else if a == nil {
		if a, err = n.lastAuthority(s); err != nil {
			return nil, err
		}
	}
	// A removed node may have the existing sealing keys, and could decrypt the new authority with them. So they are
	// replaced first. resealed keeps a retry from replacing them again.
	if !n.resealed && len(table.Rows(messages.AccessKind_ACCESS_SEALING_KEY)) > 0 {
		if _, err := n.cluster.Sealer.Rotate(ctx); err != nil {
			return nil, err
		}
	}
	n.resealed = true
	change := &messages.ChangeAccess{Delete: rows}
	row, err := n.addAuthority(ctx, change, rows, a)
	if err != nil {
		return nil, err
	}
	// Only the first authority of a cluster comes with a join token. Nodes with an initial authority need none.
	if len(rows) == 0 && n.provisional != nil {
		if err := n.offerToken(change, a); err != nil {
			return nil, err
		}
	}
	if err := n.cluster.Rows.Change(ctx, change); err != nil {
		return nil, err
	}
	n.record(api.AuditRecord{Route: "create authority", Subject: row.Name, Detail: "sha256 " + pinOf(a.Cert).String()})
	// Earlier authorities were deleted. That needs no warning if their replacement has signed this node's own, regular
	// certificate, because it is then the CA that was in use.
	if len(rows) > 0 && (n.provisional != nil || s.leaf().CheckSignatureFrom(a.Cert) != nil) {
		n.cfg.Log.Warn("this node has replaced the cluster's CA, after a restore or the loss of its key; the other " +
			"nodes need 'tiercel access join-token create --rejoin', and clients need the new ca.crt")
	}
	return n.cluster.Rows.Refresh(ctx)
}

// lastAuthority returns the signer that this node has stored, for a catalog that was recovered without it. If that
// cannot be decrypted, it returns a new one.
func (n *Node) lastAuthority(s state) (*certs.Authority, error) {
	var page messages.AccessPage
	if messages.FromPeer.Decode(s.Rows, &page) == nil {
		if a, err := openAuthority(signerOf(page.Rows), n.offline(page.Rows)); err == nil && !s.withdrew(a.Cert.Raw) {
			return a, nil
		}
	}
	return certs.NewAuthority()
}

// offerToken adds the first join token to change. It stores the secret first, so that a crash does not lose it.
func (n *Node) offerToken(change *messages.ChangeAccess, a *certs.Authority) error {
	s := *n.state.Load()
	token, err := access.ParseJoinToken(s.Offered)
	if err != nil || token.Pin != pinOf(a.Cert) { // otherwise an earlier attempt may still commit
		if token, err = access.NewJoinToken(rand.Reader, pinOf(a.Cert), false); err != nil {
			return err
		}
	}
	row := token.Row(firstToken, n.cfg.Env.Now().Add(access.JoinTokenLifetime))
	row.CreatedBy = []string{"/node"}
	s.Offered = token.Text()
	change.Put = append(change.Put, row)
	n.state.Store(new(s))
	s.Roots = nil // the next start must not rely on an authority that may not be committed
	return n.save(s)
}

// Command returns the command that joins with a token through this node.
func (n *Node) Command(token string) string {
	return "tiercel server --join " + n.cluster.Address + " --join-token " + token
}

// FirstCommand returns the command with the cluster's first join token, or "".
func (n *Node) FirstCommand() string {
	if token := n.state.Load().Offered; token != "" {
		return n.Command(token)
	}
	return ""
}

// writeCommand keeps CommandFile current. With a keyring there is none, because it would admit the finder of the disk.
func (n *Node) writeCommand() error {
	if command := n.FirstCommand(); command != "" && len(n.cfg.Wrappers()) == 0 {
		return update(n.path(CommandFile), []byte(command+"\n"), 0o600)
	}
	return os.RemoveAll(n.path(CommandFile))
}

// Warnings reports a failing renewal.
func (n *Node) Warnings() (out []*messages.Warning) {
	if err := n.problem.Load(); err != nil {
		out = append(out, warning.RenewalFailing.Newf("it cannot update its certificate, which is valid until %s: %v",
			n.Certs.Expiries()["node"].Format(time.RFC3339), *err))
	}
	return out
}

// status returns a quorum-checked status.
func (n *Node) status(ctx context.Context) (*messages.ClusterStatusReply, error) {
	status, err := n.cluster.Nodes.Cluster(ctx)
	if status.GetUnchecked() {
		return nil, model.Errorf(model.CodeUnavailable, "", "the cluster has no master; try again")
	}
	return status, err
}
