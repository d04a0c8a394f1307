package access

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Lifetimes of a join token.
const (
	JoinTokenLifetime    = 24 * time.Hour
	MaxJoinTokenLifetime = 30 * 24 * time.Hour
)

const (
	maxJoinTokens = 1000
	joinPrefix    = SecretPrefix + "join_"
	rejoinPrefix  = SecretPrefix + "rejoin_"
)

// JoinToken lets a node get its first certificate.
type JoinToken struct {
	Pin    Hash // of the public key of the cluster's authority
	Rejoin bool
	secret [secretBytes]byte
}

// NewJoinToken draws a token.
func NewJoinToken(random io.Reader, pin Hash, rejoin bool) (JoinToken, error) {
	t := JoinToken{Pin: pin, Rejoin: rejoin}
	_, err := io.ReadFull(random, t.secret[:])
	return t, err
}

// ParseJoinToken is the inverse of Text. Its error does not quote the text.
func ParseJoinToken(text string) (t JoinToken, err error) {
	body, ok := strings.CutPrefix(text, joinPrefix)
	if !ok {
		body, ok = strings.CutPrefix(text, rejoinPrefix)
		t.Rejoin = ok
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(body)
	if !ok || err != nil || len(raw) != len(t.Pin)+len(t.secret) {
		return JoinToken{}, model.Errorf(model.CodeInvalidArgument, "",
			"this is not a complete join token; create one with 'tiercel access join-token create'")
	}
	copy(t.secret[:], raw[copy(t.Pin[:], raw):])
	return t, nil
}

// Text returns the token with its secret.
func (t JoinToken) Text() string {
	body := base64.RawURLEncoding.EncodeToString(slices.Concat(t.Pin[:], t.secret[:]))
	if t.Rejoin {
		return rejoinPrefix + body
	}
	return joinPrefix + body
}

// Hash returns the stored form. It covers the pin and the kind, so a holder can change neither.
func (t JoinToken) Hash() []byte {
	sum := sha256.Sum256([]byte(t.Text()))
	return sum[:]
}

// Row returns a new row for the token.
func (t JoinToken) Row(name string, expires time.Time) *messages.AccessRow {
	return &messages.AccessRow{
		Name: name, ExpiresUnixMs: expires.UnixMilli(),
		Kind: &messages.AccessRow_JoinToken{JoinToken: &messages.JoinTokenRow{Sha256: t.Hash(), Rejoin: t.Rejoin}},
	}
}

// JoinToken returns the row of a token, if any, and unauthenticated unless it is usable.
func (t *Table) JoinToken(token JoinToken, now time.Time) (*messages.AccessRow, error) {
	hash := token.Hash()
	for _, row := range t.Rows(messages.AccessKind_ACCESS_JOIN_TOKEN) {
		if bytes.Equal(row.GetJoinToken().Sha256, hash) {
			return row, Usable(row, now)
		}
	}
	return nil, unauthenticated("the join token was revoked, or has expired")
}

// Admits returns permission_denied unless the token yields the certificate of a node. worker is nil if that node has
// never joined. running says whether it responds to the cluster.
func (t JoinToken) Admits(node model.NodeID, worker *messages.WorkerRow, running bool) error {
	var reason string
	// A node without a row is new, and any token admits it. The identity of a member is handed out again only for a
	// rejoin token, and only while no process answers under that identity.
	switch {
	case worker == nil:
		return nil
	case worker.State == messages.WorkerState_LEFT:
		return model.NodeRemoved(model.CodePermissionDenied, "", node)
	case !t.Rejoin:
		reason = "is a member already; it needs a token of 'tiercel access join-token create --rejoin'"
	case running:
		reason = "is running with a valid certificate; if this directory is a copy, use an empty one"
	default:
		return nil
	}
	return model.Errorf(model.CodePermissionDenied, "", "the node %s %s", node, reason)
}

// CreateJoinToken plans a new join token. A lifetime of 0 means JoinTokenLifetime, or that of the caller's credential
// if it ends earlier.
func (d *Delegator) CreateJoinToken(
	t JoinToken, name string, now time.Time, lifetime time.Duration,
) (*messages.ChangeAccess, error) {
	expires, err := d.Expiry(now.Add(cmp.Or(lifetime, JoinTokenLifetime)))
	// The default would outlast the caller's credential. The zero time asks for the latest expiry that is allowed.
	if err != nil && lifetime == 0 {
		expires, err = d.Expiry(time.Time{})
	}
	row := t.Row(name, expires)
	change := d.Change()
	// A principal without a tenant is bound to the cluster, so this needs all rights of an admin of the cluster.
	if err := cmp.Or(d.Covers(&model.Principal{Name: name, Role: model.RoleAdmin}), err); err != nil {
		return nil, err
	}
	if len(d.table.Rows(messages.AccessKind_ACCESS_JOIN_TOKEN)) >= maxJoinTokens {
		return nil, model.Errorf(model.CodeConflict, opDelegate, "there are %d join tokens; revoke some", maxJoinTokens)
	}
	row.CreatedBy = d.creators()
	change.Put = append(change.Put, row)
	return change, nil
}

// FormerHolders returns the removed nodes that were members while one of the authorities existed, and so had its key.
func FormerHolders(authorities []*messages.AccessRow, status *messages.ClusterStatusReply) (nodes []string) {
	for i, w := range status.Workers {
		if w.State != messages.WorkerState_LEFT || len(w.Transitions) == 0 {
			continue
		}
		// The last transition of a removed worker is its removal.
		left := w.Transitions[len(w.Transitions)-1].AtUnixMs
		if slices.ContainsFunc(authorities, func(a *messages.AccessRow) bool { return a.CreatedUnixMs <= left }) {
			nodes = append(nodes, status.WorkerNodes[i])
		}
	}
	return nodes
}
