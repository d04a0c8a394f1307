package links

import (
	"context"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/encoding"
	"tiercel/cluster/keys"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// importer imports the entries of one call, and makes their files meet the guards of this cluster's admins: required
// encryption, and blocks on public access. It reads each setting once, and only if it needs it. The catalog applies the
// guards that need no key.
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
	// A guard is an admin's rule that requires encryption. A file that the other cluster stores unencrypted must ask
	// for the key, too. Otherwise a rename or a release could share unencrypted records. An encrypted file keeps its
	// own key unless the guard names one. The key is that of the longest rule for the path, as for any other write.
	path := release.UserPath(e.Path)
	rules := m.rules.GetRules()
	if rule := encoding.Guard(rules, path); rule != nil && (rule.KeyName != "" || e.Row.Encryption == nil) {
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

// blocksPublicACLs reports whether the bucket of a path forbids public ACLs. The catalog drops them only from cluster
// version 31 on. Delete this function with the support for version 30.
func (m *importer) blocksPublicACLs(ctx context.Context, path string) (bool, error) {
	name := guard.BucketOf(path)
	if blocked, known := m.blocked[name]; known {
		return blocked, nil
	}
	page, err := messages.Ask(ctx, m.cfg.Cluster, m.tenant, &messages.BucketsQuery{NamePrefix: name, Limit: 1})
	// The query is by prefix. If the bucket has no row, it can return another bucket with a longer name.
	found := page.GetBuckets()
	m.blocked[name] = len(found) > 0 && found[0].Name == name && guard.ForbidsPublicACLs(found[0].Row)
	return m.blocked[name], err
}
