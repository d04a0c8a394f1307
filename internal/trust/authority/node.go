package authority

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
	"tiercel/store/datadir"
)

const rejoinAdvice = "start this node with the --join and --join-token of 'tiercel access join-token create --rejoin'"

// optionalJoinTimeout limits the use of a new token by a node that has a certificate.
const optionalJoinTimeout = 15 * time.Second

// Config is what a node needs before it has a network.
type Config struct {
	Env         env.Env
	DataDir     string
	CAFile      string   // gets the certificates of the authorities
	Join        []string // rpc addresses
	JoinToken   string
	InitialCA   string // directory of the cluster's first authority; may be empty
	TLSLifetime time.Duration

	Identity datadir.NodeFile
	Names    []string // for its certificate
	Keys     model.Keys
	Wrappers func() []model.Key // encrypt the secrets of StateFile, the newest first; none without a keyring
	Records  *audit.Log
	Log      *slog.Logger
}

// Node has the certificates of one node. It is safe for concurrent use.
type Node struct {
	Certs *certs.Live

	cfg     Config
	cluster Cluster
	serving atomic.Bool // Run has called started
	state   atomic.Pointer[state]
	problem atomic.Pointer[error]    // of a maintenance that keeps failing
	exposed atomic.Pointer[[]string] // the removed nodes that had the key of a trusted authority
	initial *certs.Authority         // of Config.InitialCA, or nil
	// lastTable is set by Attach, when peers may already connect.
	lastTable atomic.Pointer[func() *access.Table]
	// provisional has signed the certificate of a node that has started without one. It is never stored, unless it
	// becomes the cluster's authority.
	provisional *certs.Authority
	resealed    bool // the sealing key is new enough for a new authority
}

// Open returns a node with a valid certificate: the stored one, a renewed one, one for its join token, one of the
// initial authority, or a provisional one. A node that must join waits until a member responds.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	n := &Node{cfg: cfg, Certs: certs.NewManaged(cfg.Env.Now)}
	n.Certs.Withdrawn = n.isWithdrawn
	s, err := readState(cfg.DataDir)
	if err == nil {
		err = s.unwrap(cfg.Wrappers())
	}
	if err == nil && cfg.InitialCA != "" {
		n.initial, err = certs.ReadAuthority(cfg.InitialCA)
	}
	if err != nil {
		return nil, err
	}
	withdrawn := s.Withdrawn
	if certs.NodeOf(s.leaf()) != cfg.Identity.NodeID { // a takeover gives the other nodes new ids
		s = state{Withdrawn: withdrawn}
	}
	// noToken is nil if the node has a token. Likewise, unusable below is nil if its stored certificate is in force.
	token, noToken := access.ParseJoinToken(cfg.JoinToken)
	outside := cfg.Identity.ClusterID == ""
	// Only a node outside the cluster turns to the initial authority. A restored member must not revive it.
	// outside means that the node was never admitted. If it has redeemed a token already, it keeps that certificate.
	if outside && n.initial != nil && s.Redeemed == nil {
		if noToken != nil {
			return n, n.startInitially(withdrawn)
		}
		s = state{} // the token takes precedence, because the cluster may have withdrawn that authority
	}
	unusable := n.resume(s)
	// The only voter after a recovery has nobody to ask, but may still have a token in its configuration.
	// Fork says that a recovery or a restore has begun this generation, and the node that did so is not Joined.
	alone := strings.HasPrefix(cfg.Identity.Fork, datadir.ForkOfRecovery) && !cfg.Identity.Joined &&
		len(cfg.Identity.Peers) == 0
	switch {
	case unusable == nil:
		// A token stays in the settings after the join. A node with a certificate uses it only if it is a new one, and
		// is either meant for a rejoin or given to a node that is not a member yet.
		if noToken == nil && (token.Rejoin || outside) && !bytes.Equal(token.Hash(), s.Redeemed) {
			// The cluster may have withdrawn the authority of the stored certificate.
			ctx, cancel := n.cfg.Env.Timeout(ctx, optionalJoinTimeout)
			defer cancel()
			if err := n.join(ctx, token, withdrawn); err != nil {
				cfg.Log.Warn("the join token was not used; the node keeps its certificate", "error", err)
			}
		}
		return n, nil
	case noToken == nil && !alone:
		return n, n.join(ctx, token, withdrawn)
	case outside:
		return nil, errors.New("this node has no valid certificate; start it with the --join and --join-token of " +
			"'tiercel access join-token create'")
	// This member knows the cluster's authorities. Starting provisionally could replace them, so the operator decides.
	case len(s.Roots) > 0:
		return nil, fmt.Errorf("this node cannot use or renew its certificate: %s. Check the clock and the keyring, "+
			"or %s. If it is the only node, delete %s instead", unusable.Error(), rejoinAdvice, n.path(StateFile))
	}
	return n, n.startProvisionally(s)
}

// resume puts a stored certificate in force, after renewing it if that is due and possible.
func (n *Node) resume(s state) error {
	var page messages.AccessPage
	failed := messages.FromPeer.Decode(s.Rows, &page)
	// A failed renewal is an error only if the stored certificate cannot be used either.
	if failed == nil && signerOf(page.Rows) != nil {
		failed = n.renew(&s, page.Rows, n.offline(page.Rows))
	} else if n.knowsOnlyInitial(s) && n.due(&s, n.initial.Cert) {
		failed = n.sign(&s, n.initial)
	}
	if err := n.use(s); err != nil {
		return errors.Join(err, failed)
	}
	return nil
}

// offline returns an unsealer that uses stored rows.
func (n *Node) offline(rows []*messages.AccessRow) unsealer {
	return func(row *messages.AccessRow) ([]byte, error) {
		sealed := row.GetAuthority().SealedKey
		return sealing.OpenOffline(n.cfg.DataDir, n.cfg.Keys, rows, sealing.AuthorityPurpose, sealed)
	}
}

// startInitially signs the first certificate with the initial authority. The state is stored before the node can become
// a member, because a member does not start in this way.
func (n *Node) startInitially(withdrawn []string) error {
	s := state{Roots: [][]byte{n.initial.Cert.Raw}, Withdrawn: withdrawn}
	if s.withdrew(n.initial.Cert.Raw) {
		return errors.New("the CA of --initial-ca was withdrawn; start this node with the --join and --join-token " +
			"of 'tiercel access join-token create'")
	}
	if err := n.resume(s); err != nil {
		return fmt.Errorf("cannot get a certificate of --initial-ca; check this machine's clock: %w", err)
	}
	return n.save(*n.state.Load())
}

// knowsOnlyInitial reports whether a node trusts the initial authority, and has not read those of its cluster yet.
func (n *Node) knowsOnlyInitial(s state) bool {
	return n.initial != nil && s.Rows == nil && len(s.Roots) == 1 && bytes.Equal(s.Roots[0], n.initial.Cert.Raw)
}

// startProvisionally lets the only voter start, so that it can read the cluster's authority or store the first one.
func (n *Node) startProvisionally(s state) (err error) {
	// mark makes the directory secure for all later starts. A node with peers is not marked yet, so that it can start
	// without --secure again if checkAlone rejects it.
	if len(n.cfg.Identity.Peers) == 0 { // otherwise Run may still reject the node
		if err := mark(n.cfg.DataDir); err != nil {
			return err
		}
	}
	if n.provisional, err = certs.NewAuthority(); err != nil {
		return err
	}
	if err := n.sign(&s, n.provisional); err != nil {
		return err
	}
	s.Roots = [][]byte{n.provisional.Cert.Raw}
	return n.use(s)
}

// due reports whether the certificate in s is of another authority, has other names, is a third through its life, or
// is from a clock that was ahead.
func (n *Node) due(s *state, signer *x509.Certificate) bool {
	leaf := s.leaf()
	now := n.cfg.Env.Now()
	// More than a lifetime is left if the clock was ahead at the signing, or if --tls-lifetime was lowered since.
	left := leaf.NotAfter.Sub(now)
	return left <= n.cfg.TLSLifetime*2/3 || left > n.cfg.TLSLifetime || now.Before(leaf.NotBefore) ||
		!slices.Equal(s.Names, n.cfg.Names) || !bytes.Equal(leaf.RawIssuer, signer.RawSubject)
}

// renew replaces the certificate in s if that is due.
func (n *Node) renew(s *state, rows []*messages.AccessRow, unseal unsealer) error {
	signer := signerOf(rows)
	if !n.due(s, certificateOf(signer)) {
		return nil
	}
	a, err := openAuthority(signer, unseal)
	if err == nil {
		err = n.sign(s, a)
	}
	if err != nil {
		return err
	}
	s.Chain = append(s.Chain, crossSigned(rows)...)
	n.record(api.AuditRecord{
		Kind: api.AuditRoutine, Route: "renew certificate", Subject: signer.Name,
		Detail: fmt.Sprintf("for %q, until %s", s.Names, s.leaf().NotAfter.Format(time.RFC3339)),
	})
	return nil
}

// sign gives s a new key and certificate.
func (n *Node) sign(s *state, a *certs.Authority) error {
	key, err := certs.NewKey()
	if err != nil {
		return err
	}
	leaf, err := a.SignNode(n.cfg.Identity.NodeID, key.Public(), n.cfg.Names, n.cfg.Env.Now(), n.cfg.TLSLifetime)
	if err != nil {
		return err
	}
	s.Chain = [][]byte{leaf}
	s.Names = n.cfg.Names
	s.Key, err = x509.MarshalECPrivateKey(key)
	return err
}

// use puts a state in force, unless its certificate is invalid.
func (n *Node) use(s state) error {
	cert, roots, err := s.parse()
	if err == nil {
		err = n.Certs.Set(cert, roots)
	}
	if err == nil {
		n.state.Store(&s)
	}
	return err
}

// record audits an action of the node itself.
func (n *Node) record(a api.AuditRecord) {
	a.At = n.cfg.Env.Now().UTC()
	a.Name = "node"
	a.Outcome = "done"
	n.cfg.Records.Write(a)
}
