package links

import (
	"context"
	"encoding/xml"
	"strings"

	"tiercel/cluster/encoding"
	"tiercel/cluster/keys"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// importer imports the entries of one call, and makes their files meet the guards of this cluster's admins. It reads
// each setting once, and only if it needs it. The catalog guards the retention, which concerns only new versions.
type importer struct {
	*Service
	tenant  string
	rules   *messages.EncodingRules
	blocked map[string]bool // by bucket
}

func (s *Service) importer(ref *messages.LinkRef) *importer {
	return &importer{Service: s, tenant: ref.GetTenant(), blocked: map[string]bool{}}
}

// entry returns an entry of the other cluster as this one stores it.
func (m *importer) entry(ctx context.Context, sent *messages.LinkEntry) (*messages.LinkEntry, error) {
	e, err := imported(sent)
	if err != nil || e.GetRow() == nil || m.cfg.Policies == nil { // without tokens, everybody is an admin
		return e, err
	}
	if m.rules == nil {
		if m.rules, err = messages.Ask(ctx, m.cfg.Cluster, m.tenant, &messages.EncodingQuery{}); err != nil {
			return nil, err
		}
	}
	// A plain file must ask for the key, too. Otherwise a rename or a release could share unencrypted records.
	path, rules := release.UserPath(e.Path), m.rules.GetRules()
	if guard := encoding.Guard(rules, path); guard != nil && (guard.KeyName != "" || e.Row.Encryption == nil) {
		e.Row.Encryption = keys.EncryptionWith(encoding.For(rules, path).GetKeyName())
	}
	if e.Row.Public {
		blocked, err := m.blocksPublicACLs(ctx, path)
		if err != nil {
			return nil, err
		}
		e.Row.Public = !blocked
	}
	return e, nil
}

// blocksPublicACLs reports whether an admin has set BlockPublicAcls for the bucket of a path.
func (m *importer) blocksPublicACLs(ctx context.Context, path string) (bool, error) {
	name, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if blocked, known := m.blocked[name]; known {
		return blocked, nil
	}
	page, err := messages.Ask(ctx, m.cfg.Cluster, m.tenant, &messages.BucketsQuery{NamePrefix: name, Limit: 1})
	var block struct{ BlockPublicAcls bool }
	if found := page.GetBuckets(); len(found) > 0 && found[0].Name == name && found[0].Row.GetBlockByAdmin() {
		err = xml.Unmarshal([]byte(found[0].Row.PublicAccessBlock), &block)
	}
	m.blocked[name] = block.BlockPublicAcls
	return block.BlockPublicAcls, err
}
