package authority

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"regexp"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
	"tiercel/messages/decode"
)

const (
	// joinLifetime is that of a first certificate. A node replaces it as soon as it is a member.
	joinLifetime = 24 * time.Hour
	admitTimeout = 8 * time.Second
)

var nodeID = regexp.MustCompile(`^n-[0-9a-f]{16}$`)

// JoinTLS implements live.Joins. The chain includes the roots, among which the client finds the pinned one.
func (n *Node) JoinTLS(hello *tls.ClientHelloInfo) *tls.Config {
	// This is an ordinary connection between nodes, and not a join.
	if !slices.Contains(hello.SupportedProtos, protocol) {
		return nil
	}
	// Until Run has started the node, its certificate may be a provisional one. A configuration without a certificate
	// makes the handshake fail.
	if !n.serving.Load() {
		return &tls.Config{MinVersion: tls.VersionTLS13} // the handshake fails, and the client tries again
	}
	cert := n.Certs.Nodes()().Certificates[0]
	cert.Certificate = slices.Concat(cert.Certificate, n.state.Load().Roots)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}, NextProtos: []string{protocol},
		SessionTicketsDisabled: true,
	}
}

// ServeJoin implements live.Joins.
func (n *Node) ServeJoin(conn net.Conn) {
	var r request
	if decode.Small.ReadJSON(conn, maxRequestBytes, &r) != nil || !nodeID.MatchString(string(r.Node)) {
		return
	}
	ctx, cancel := n.cfg.Env.Timeout(context.Background(), admitTimeout)
	defer cancel()
	record := api.AuditRecord{At: n.cfg.Env.Now().UTC(), Route: "join", Subject: string(r.Node), Outcome: "done"}
	record.Remote, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	answer, err := n.admit(ctx, r, &record)
	switch code := model.CodeOf(err); {
	case err == nil:
		n.cfg.Records.Write(record)
	// These errors are decisions about the request, so the client gives up. After any other it tries again, or tries
	// another member.
	case code == model.CodeUnauthenticated || code == model.CodePermissionDenied || code == model.CodeInvalidArgument:
		record.Outcome = string(code)
		record.Detail = reasonOf(err)
		n.cfg.Records.Refuse(record)
		answer = response{Error: reasonOf(err), Final: true, Removed: model.ReasonOf(err) == model.ReasonRemoved}
	default:
		answer = response{Error: err.Error()}
	}
	_ = json.NewEncoder(conn).Encode(answer) // the client tries again
}

// reasonOf returns the text of an error without its operation and code.
func reasonOf(err error) string { return messages.FromError(err).GetMessage() }

// admit signs a first certificate. The client chooses no name in it.
func (n *Node) admit(ctx context.Context, r request, record *api.AuditRecord) (none response, err error) {
	token, err := access.ParseJoinToken(r.Token)
	if err != nil {
		return none, err
	}
	// Read the table again, so that a token that was just created works, and one that was just revoked does not.
	table, err := n.cluster.Rows.TableSince(n.cfg.Env.Now())
	if err != nil {
		return none, err
	}
	row, err := n.checkToken(table, token)
	if err != nil {
		return none, model.Errorf(model.CodeUnauthenticated, "",
			"%s. 'tiercel access join-token create' prints a new join command", reasonOf(err))
	}
	record.Name = row.Name
	record.Source = "join_token"
	// A join concerns the cluster and no tenant, so the record goes to the operator's audit log.
	record.Operator = true
	if err := n.checkNode(ctx, token, r); err != nil {
		return none, err
	}
	key, err := x509.ParsePKIXPublicKey(r.PublicKey)
	if err != nil {
		return none, model.Errorf(model.CodeInvalidArgument, "", "the public key is malformed")
	}
	rows := n.trusted(table)
	a, err := openAuthority(signerOf(rows), n.cluster.Sealer.Unseal)
	if err != nil {
		return none, err
	}
	// The certificate has only the names that SignNode adds for every node. The node signs its own, with its host
	// names, once it is a member.
	leaf, err := a.SignNode(r.Node, key, nil, n.cfg.Env.Now(), joinLifetime)
	chain := append([][]byte{leaf}, crossSigned(rows)...)
	return response{Chain: chain, Roots: rootsOf(rows), Withdrawn: n.state.Load().Withdrawn}, err
}

// checkToken returns the row of a usable token whose authority is not withdrawn.
func (n *Node) checkToken(table *access.Table, token access.JoinToken) (*messages.AccessRow, error) {
	row, err := table.JoinToken(token, n.cfg.Env.Now())
	pinned := func(a *messages.AccessRow) bool { return pinOf(certificateOf(a)) == token.Pin }
	if err == nil && !slices.ContainsFunc(n.trusted(table), pinned) {
		err = model.Errorf(model.CodeUnauthenticated, "", "the authority of the join token was withdrawn")
	}
	return row, err
}

// checkNode returns an error unless the token may get a certificate for the node id of the request.
func (n *Node) checkNode(ctx context.Context, token access.JoinToken, r request) error {
	status, err := n.status(ctx)
	if err != nil {
		return err
	}
	if r.Cluster != "" && string(r.Cluster) != status.Cluster.GetClusterId() {
		return model.Errorf(model.CodePermissionDenied, "",
			"its data directory belongs to another cluster; use an empty one")
	}
	var worker *messages.WorkerRow
	if i := slices.Index(status.WorkerNodes, string(r.Node)); i >= 0 {
		worker = status.Workers[i]
	}
	// A rejoin token must not yield the identity of a member that still responds.
	running := worker != nil && token.Rejoin && n.certificateAt(ctx, string(r.Node)) != nil
	if err := ctx.Err(); err != nil {
		return err // the node had no time to respond
	}
	return token.Admits(r.Node, worker, running)
}
