package authority

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/trust/certs"
	"tiercel/messages/decode"
)

// A join is one request and one response, in JSON, on a TLS connection to the rpc port that has negotiated protocol.
const (
	protocol         = "tiercel-join/1"
	maxRequestBytes  = 4 << 10
	maxResponseBytes = 64 << 10
	dialTimeout      = 3 * time.Second
	exchangeTimeout  = 10 * time.Second
	logWaitEvery     = 30 * time.Second
)

type request struct {
	Token     string          `json:"token"`
	Node      model.NodeID    `json:"node"`
	Cluster   model.ClusterID `json:"cluster"` // empty for a new node
	PublicKey []byte          `json:"public_key"`
}

type response struct {
	Chain     [][]byte `json:"chain,omitempty"`
	Roots     [][]byte `json:"roots,omitempty"`
	Withdrawn []string `json:"withdrawn,omitempty"`
	Error     string   `json:"error,omitempty"`
	Final     bool     `json:"final,omitempty"`   // no other member would accept the request
	Removed   bool     `json:"removed,omitempty"` // the membership of the node has ended
}

var errPin = errors.New("it is not a node of the authority that the join token pins, so the token was not sent. " +
	"Check --join; after a withdrawal of that authority, create a new token")

// join exchanges a token for a certificate. The cluster stores nothing, so it can be repeated after a crash.
// withdrawn has the withdrawals that this node knows from before.
func (n *Node) join(ctx context.Context, token access.JoinToken, withdrawn []string) error {
	key, err := certs.NewKey()
	if err != nil {
		return err
	}
	r := request{Token: token.Text(), Node: n.cfg.Identity.NodeID, Cluster: n.cfg.Identity.Cluster()}
	// The token stays in the node's settings. By its hash, a later start knows that it was used already.
	s := state{Redeemed: token.Hash(), Withdrawn: withdrawn}
	if r.PublicKey, err = x509.MarshalPKIXPublicKey(key.Public()); err != nil {
		return err
	}
	if s.Key, err = x509.MarshalECPrivateKey(key); err != nil {
		return err
	}
	granted, err := n.requestUntilDecided(ctx, token.Pin, r)
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	if err := s.accept(granted); err != nil {
		return err
	}
	if err := n.use(s); err != nil {
		return fmt.Errorf("join: the new certificate is not valid; check this machine's clock: %w", err)
	}
	return n.save(s)
}

// requestUntilDecided tries all addresses until a member decides, or all of them belong to other clusters.
func (n *Node) requestUntilDecided(ctx context.Context, pin access.Hash, r request) (response, error) {
	for logged := (time.Time{}); ; {
		addresses, problems := resolve(ctx, slices.Concat(n.cfg.Join, n.cfg.Identity.Peers))
		for _, address := range addresses {
			answer, err := exchange(ctx, n.cfg.Env, address, pin, r)
			switch {
			case err != nil:
			case answer.Error == "":
				return answer, nil
			case answer.Removed:
				return answer, model.NodeRemoved(model.CodePermissionDenied, "", r.Node)
			case answer.Final:
				return answer, fmt.Errorf("%s rejects this node: %s", address, answer.Error)
			default:
				err = errors.New(answer.Error)
			}
			problems = append(problems, fmt.Errorf("%s: %w", address, err))
		}
		if len(problems) == 0 {
			return response{}, errors.New("give --join with the rpc address of a node")
		}
		// If every address has answered with another authority, waiting cannot help. Any other problem may be a member
		// that is still starting.
		if !slices.ContainsFunc(problems, func(err error) bool { return !errors.Is(err, errPin) }) {
			return response{}, problems[0]
		}
		if n.cfg.Env.Now().Sub(logged) > logWaitEvery {
			logged = n.cfg.Env.Now()
			n.cfg.Log.Warn("waiting for a certificate; --join must name the rpc port of a running node with --secure",
				"error", errors.Join(problems...))
		}
		if !n.cfg.Env.Sleep(ctx, time.Second) {
			return response{}, ctx.Err()
		}
	}
}

// resolve returns the IP addresses of all names, each of which may stand for several nodes.
func resolve(ctx context.Context, names []string) (addresses []string, problems []error) {
	for _, name := range names {
		host, port, _ := net.SplitHostPort(name) // an empty host fails below
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			problems = append(problems, err)
		}
		for _, ip := range ips {
			addresses = append(addresses, net.JoinHostPort(ip, port))
		}
	}
	return addresses, problems
}

// exchange sends r only after the server has proved to be a node of the pinned authority.
func exchange(ctx context.Context, e env.Env, address string, pin access.Hash, r request) (answer response, err error) {
	ctx, cancel := e.Timeout(ctx, exchangeTimeout)
	defer cancel()
	raw, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return answer, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() }) // the exchange has ended
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol},
		InsecureSkipVerify: true, //nolint:gosec // verified by the pin
		VerifyConnection:   func(s tls.ConnectionState) error { return verifyPinned(s.PeerCertificates, pin) },
	})
	if err := conn.Handshake(); err != nil {
		return answer, err
	}
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return answer, err
	}
	err = decode.Small.ReadJSON(conn, maxResponseBytes, &answer)
	return answer, err
}

// verifyPinned returns nil if the first certificate is a node's, and is signed through the others by the pinned key.
func verifyPinned(chain []*x509.Certificate, pin access.Hash) error {
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return pinOf(c) == pin })
	// Index 0 is the server's own certificate, which cannot be its authority.
	if i < 1 || certs.NodeOf(chain[0]) == "" {
		return errPin
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		DNSName: certs.NodeName, Roots: certs.Pool(chain[i]), Intermediates: certs.Pool(chain[1:]...),
	})
	return err
}
