package repository

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// A target has the backups of one cluster, made with one set of keys. The first backup records them in ownerDir.
// Targets offer no atomic creation, so concurrent first backups may each write a record.

// ownerOf returns the record that counts, or nil if there is none: the oldest one of a cluster that has a backup, or
// without backups the oldest one. So a record that appears late cannot take the target from a finished backup.
func (r *Repository) ownerOf(ctx context.Context, backups []*messages.BackupManifest) (*messages.BackupOwner, error) {
	objects, err := r.list(ctx, ownerDir, idPattern)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(objects)) {
		owner := &messages.BackupOwner{}
		if err := r.get(ctx, objects[id], owner); isDamage(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		ofOwner := func(m *messages.BackupManifest) bool { return m.ClusterId == owner.ClusterId }
		if len(backups) == 0 || slices.ContainsFunc(backups, ofOwner) {
			return owner, nil
		}
	}
	return nil, nil
}

// record returns the record that this backup would write.
func (c *creating) record() *messages.BackupOwner {
	own := &messages.BackupOwner{ClusterId: c.ClusterId}
	if c.Encrypted {
		// The salt is derived from the public keys, so this hash differs for each set of recipients.
		own.Recipients = salted(c.contents.Salt, []byte("recipients"))
	}
	if c.SigningKey != nil {
		// With this, a backup that has another signing key, or none, produces a different record and is rejected.
		own.Recipients = mac(c.SigningKey, append([]byte(ownerDir), own.Recipients...))
	}
	return own
}

// claim checks that the target belongs to this cluster and these keys, and takes it if it has no owner.
func (c *creating) claim(ctx context.Context, earlier []*messages.BackupManifest) error {
	owned, err := c.checkOwner(ctx, earlier)
	if err != nil || owned {
		return err
	}
	// The cluster remembers a backup in this target, which now has none. The mount point of a missing file system looks
	// like that.
	if last := c.export.cluster.LastBackup; last.GetTarget() == c.Name && len(earlier) == 0 {
		c.Note("warning: %s is empty, although the backup %s went there; is it mounted?", c.Name, last.Id)
	}
	if err := c.put(ctx, ownerDir, c.Id, c.record()); err != nil {
		return err
	}
	_, err = c.checkOwner(ctx, earlier) // the loser of a race usually finds out here, before it uploads anything
	return err
}

// checkOwner returns a conflict if the target belongs to another cluster or other keys. It reports whether a record
// names the owner.
func (c *creating) checkOwner(ctx context.Context, backups []*messages.BackupManifest) (owned bool, _ error) {
	owner, err := c.ownerOf(ctx, backups)
	switch {
	case err != nil:
		return false, err
	// The owner record is missing or damaged. The oldest manifest then stands in for it, and claim writes a new one.
	case owner == nil && len(backups) > 0:
		return false, c.checkSameOrigin(backups[0])
	case owner == nil:
		return false, nil
	case owner.ClusterId != c.ClusterId:
		return true, c.errOtherCluster(owner.ClusterId)
	case !proto.Equal(owner, c.record()):
		return true, c.errOtherKeys()
	}
	return true, nil
}

// checkStillOwner returns a conflict if another first backup has taken the target. A manifest of another origin always
// wins, because its command may have reported success already. If both commands yield, the next run succeeds.
func (c *creating) checkStillOwner(ctx context.Context) error {
	all, _, err := c.Manifests(ctx)
	if err != nil {
		return err
	}
	for _, m := range all {
		if err := c.checkSameOrigin(m); err != nil {
			return err
		}
	}
	_, err = c.checkOwner(ctx, all)
	return err
}

func (c *creating) checkSameOrigin(m *messages.BackupManifest) error {
	switch {
	case m.ClusterId != c.ClusterId:
		return c.errOtherCluster(m.ClusterId)
	case m.Encrypted != c.Encrypted:
		return c.errOtherKeys()
	}
	return nil
}

func (c *creating) errOtherCluster(id string) error {
	return model.Errorf(model.CodeConflict, "", "%s has the backups of another cluster, %s; this one is %s. "+
		"Give each cluster a separate directory or prefix", c.Name, id, c.ClusterId)
}

func (c *creating) errOtherKeys() error {
	return model.Errorf(model.CodeConflict, "", "the backups in %s were made with another key, or without "+
		"one; use --recipient and --signing-key exactly as for the first of them, or use a new target. "+
		"A first backup that has failed counts, too; if there is no backup, delete owner/ in the target", c.Name)
}
