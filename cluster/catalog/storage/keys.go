package storage

import (
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// ChangeKey activates or retires a version of a key. A repeat changes nothing.
func (c *State) ChangeKey(e core.Entry, m *messages.ChangeKey) *messages.CommandResult {
	if m.GetActivate() != nil {
		return c.activateKey(m.Activate)
	}
	cluster := c.NextCluster()
	v := keys.Find(cluster.Keys, model.KeyID(m.GetRetire()))
	if v == nil {
		return refusal.BadField("retire")
	}
	// The totals of the volumes lag within a batch, so this reads their rows.
	for _, volume := range c.VolumeByID { // any match: the order does not matter
		if volume.Row.AwaitsScan() || // its unknown records may have any key
			slices.ContainsFunc(volume.Row.Encrypted, func(k *messages.ContentByKey) bool { return k.Key == v.Id }) {
			return refusal.New("key_in_use", "key", v.Name, "version", refusal.Decimal(uint64(v.Version)))
		}
	}
	if c.wrapsSealingKey(v.Id) {
		return refusal.New("key_in_use", "key", v.Name, "version", refusal.Decimal(uint64(v.Version)))
	}
	if v.RetiredAt == 0 {
		v.RetiredAt = e.Index
		c.SetCluster(cluster)
	}
	return &messages.CommandResult{}
}

// wrapsSealingKey reports whether a key version encrypts a sealing key, which in turn encrypts the stored secrets.
func (c *State) wrapsSealingKey(id uint64) (wraps bool) {
	prefix := access.RowKey(&messages.AccessRow{Kind: &messages.AccessRow_SealingKey{}})
	table.Access.Scan(c, prefix, "", func(_ string, row *messages.AccessRow) bool {
		wraps = row.GetSealingKey().GetKeyringKey() == id
		return !wraps
	})
	return wraps
}

func (c *State) activateKey(v *messages.KeyVersion) *messages.CommandResult {
	cluster := c.NextCluster()
	known := keys.Find(cluster.Keys, model.KeyID(v.Id))
	inUse := known != nil && known.RetiredAt == 0
	switch {
	// The lowest ids are reserved: they stand for no key, and for a customer's key.
	case !keys.ValidName(v.Name) || v.Version == 0 || model.KeyID(v.Id) <= model.CustomerKeyID:
		return refusal.BadField("activate")
	case inUse && known.Name == v.Name && known.Version == v.Version:
		return &messages.CommandResult{}
	// The id is a fingerprint of the secret. That is in use under another name or number, or the number is not above
	// the key's active one.
	case inUse || v.Version <= keys.Active(cluster.Keys, v.Name).GetVersion():
		return refusal.New("key_differs", "key", v.Name, "version", refusal.Decimal(uint64(v.Version)))
	}
	// known is nil or retired here. A retired secret that is activated again replaces its old entry.
	cluster.Keys = slices.DeleteFunc(cluster.Keys, func(k *messages.KeyVersion) bool { return k == known })
	if len(cluster.Keys) >= keys.MaxVersions {
		// A retired version can be forgotten only if no backup from before its retirement is pinned. The oldest pin is
		// the first, and its id is a log index.
		i := slices.IndexFunc(cluster.Keys, func(k *messages.KeyVersion) bool {
			return k.RetiredAt != 0 && (len(cluster.Pins) == 0 || cluster.Pins[0].Id > k.RetiredAt)
		})
		if i < 0 {
			return refusal.TooLarge("the number of key versions that are not retired", keys.MaxVersions)
		}
		cluster.Keys = slices.Delete(cluster.Keys, i, i+1)
	}
	cluster.Keys = append(cluster.Keys, &messages.KeyVersion{Name: v.Name, Version: v.Version, Id: v.Id})
	c.SetCluster(cluster)
	return &messages.CommandResult{Created: true}
}

// CheckKey rejects a new record whose key is retired.
func (c *State) CheckKey(e *messages.Extent) *messages.CommandResult {
	if e.GetEncoding() == nil {
		return nil
	}
	if v := keys.Find(c.ClusterRow.Keys, e.Encoding.Model().Key); v.GetRetiredAt() != 0 {
		return refusal.New("key_retired", "key", v.Name, "version", refusal.Decimal(uint64(v.Version)))
	}
	return nil
}

// postponeRetirement records that content has used a version until now. A replay or a scan can bring back content of a
// retired version, and the backups since then need that version.
func (c *State) postponeRetirement(id model.KeyID) {
	if keys.Find(c.ClusterRow.Keys, id).GetRetiredAt() != 0 {
		cluster := c.NextCluster()
		keys.Find(cluster.Keys, id).RetiredAt = c.Applying
		c.SetCluster(cluster)
	}
}
