package simtest

import (
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// issuedToken is a token whose creation was acknowledged.
type issuedToken struct {
	secret     string
	row, owner *messages.AccessRow
	revoking   bool
	revokedAt  time.Duration // of the acknowledgement; 0: there was none
}

// checkToken presents a token to the node, and checks invariant 20 and that a new token is never called unknown.
func (n *accessNode) checkToken(token *issuedToken) error {
	s, revokedAt, refreshedAt := n.host.story, token.revokedAt, n.refreshedAt
	age := s.world.Elapsed() - revokedAt
	_, err := n.directory.Identify(token.secret, n.Now())
	switch {
	case model.CodeOf(err) == model.CodeUnauthenticated && !token.revoking:
		s.violate("%s rejects the valid token %s: %v", n.host.name, token.row.Name, err)
	case err != nil:
		s.count("token " + string(model.CodeOf(err)))
	case revokedAt == 0:
		s.count("token accepted")
	case age > accessLease:
		s.violate("%s accepts a revoked token beyond the lease, after %v", n.host.name, age)
	case refreshedAt > revokedAt:
		s.violate("%s accepts a revoked token after a later refresh", n.host.name)
	default:
		s.count("token accepted within the lease")
	}
	return err
}
