package login

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// binding lists the servers that may receive the ID tokens of one client of an issuer. Such a token names no server, so
// each of them could use it at the others.
type binding struct {
	Issuer   string   `json:"issuer"`
	ClientID string   `json:"client_id"`
	Servers  []string `json:"servers"` // origins
}

// Consent is what the user has stated. No part of it may come from a server.
type Consent struct {
	Client      string // CLIENT_ID@ISSUER_URL; it allows the first use of that client
	SameCluster string // a server to which the client is bound; it allows further servers
}

// Bind returns an error unless the servers may receive the ID tokens of a client. It remembers what the user has
// consented to, also beyond a logout.
func (s Store) Bind(servers, issuer, clientID string, consent Consent) error {
	if s == "" {
		return errNoStore
	}
	file := filepath.Join(filepath.Dir(string(s)), "trusted.json")
	var refusal error
	err := editList(file, func(all []*binding) []*binding {
		i := slices.IndexFunc(all, func(b *binding) bool { return b.Issuer == issuer && b.ClientID == clientID })
		// A known client needs no --trust, but one that is given must match. An unknown client always needs it.
		switch {
		case i >= 0 && (consent.Client == "" || consent.Client == clientID+"@"+issuer):
			refusal = all[i].extend(servers, consent)
		case consent.Client == clientID+"@"+issuer:
			return append(all, &binding{Issuer: issuer, ClientID: clientID, Servers: origins(servers)})
		default:
			refusal = fmt.Errorf("%s asks for your token for the client %.200q of %.200q, and could act as you "+
				"wherever that is accepted. If your organization has registered that client for this server, confirm "+
				"it with --trust CLIENT_ID@ISSUER_URL", servers, clientID, issuer)
		}
		return all
	})
	return cmp.Or(err, refusal)
}

// extend adds the servers that b lacks, or returns an error if the user has not consented to that.
func (b *binding) extend(servers string, consent Consent) error {
	added := slices.DeleteFunc(origins(servers), func(o string) bool { return slices.Contains(b.Servers, o) })
	// A server that names a known client could be collecting tokens for use at the real cluster. The user must
	// therefore name a server that is already bound.
	if len(added) > 0 && !slices.Contains(b.Servers, origin(consent.SameCluster)) {
		return fmt.Errorf("%s asks for your token for %s, and could act as you there. Only if both belong to one "+
			"cluster, give the known address with --same-cluster", added[0], strings.Join(b.Servers, ", "))
	}
	b.Servers = append(b.Servers, added...)
	return nil
}
