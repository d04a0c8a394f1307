package live

import (
	"log/slog"
	"strings"

	"tiercel/cluster/model"
)

// tlsMismatch returns advice for the operator if a connection failed because of mismatched TLS settings, and nil
// otherwise. It matches on the error's text, which is all that gRPC passes on.
//
// A node without TLS only sees a TLS peer close the connection immediately. An exiting process may do the same, so that
// advice is worded as a guess.
func (n *Node) tlsMismatch(address string, cause error) error {
	const op = "connect to a peer"
	text := cause.Error()
	has := func(parts ...string) bool {
		for _, p := range parts {
			if strings.Contains(text, p) {
				return true
			}
		}
		return false
	}
	switch secure := n.config.TLS != nil; {
	case !secure && has("error reading server preface") && has("EOF", "connection reset by peer"):
		return model.Errorf(model.CodeUnauthenticated, op,
			"%s closed the connection immediately. If its cluster uses TLS, this node must, too: "+
				"give it a certificate of the cluster's authority with --tls-cert, --tls-key and --tls-ca, or a "+
				"--join-token if the cluster runs with --secure", address)
	case n.config.Joins != nil && has("tls: ", "x509: "):
		// Joins is set only with --secure, where the cluster issues the certificates. The advice below about the
		// --tls-* flags would be wrong there.
		return model.Errorf(model.CodeUnauthenticated, op,
			"%s and this node do not trust each other: %s. Check their clocks. A member without a certificate of a "+
				"current CA needs 'tiercel access join-token create --rejoin'", address, lastOf(text))
	case secure && has("first record does not look like a TLS handshake"):
		return model.Errorf(model.CodeUnauthenticated, op,
			"%s speaks without TLS, and this node only with it. Start that one with --tls-cert, "+
				"--tls-key and --tls-ca, or this one without them", address)
	case secure && has("certificate signed by unknown authority"):
		return model.Errorf(model.CodeUnauthenticated, op,
			"the certificate of %s is not signed by this node's authority. All nodes of a cluster need certificates "+
				"of one authority, named by --tls-ca", address)
	case secure && has("remote error: tls: "):
		return model.Errorf(model.CodeUnauthenticated, op,
			"%s refuses this node's certificate (--tls-cert); it must be signed by the authority that the other "+
				"nodes name with --tls-ca", address)
	}
	return nil
}

// logMismatch logs a mismatch of TLS settings or formats, once until the link is up again.
func (n *Node) logMismatch(l *link, cause error) {
	why := n.tlsMismatch(l.address, cause)
	if model.ReasonOf(cause) == model.ReasonFormat {
		why = cause
		n.mismatches.outbound.Store(newMismatch(cause))
	}
	// A silent node is stopping or has halted, and breaks its connections itself.
	if why == nil || n.silent.Load() {
		return
	}
	l.mu.Lock()
	reported := l.mismatch
	l.mismatch = why.Error()
	l.mu.Unlock()
	if reported != why.Error() {
		n.log.Error("cannot communicate with a peer",
			slog.String("address", l.address), slog.String("code", string(model.CodeOf(why))), slog.Any("error", why))
	}
}
