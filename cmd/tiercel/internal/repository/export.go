package repository

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
	"tiercel/store/kv"
)

// This is the only file that knows the keys of the catalog. A snapshot has its rows in order, so the directories and
// records of releases come before their files.

// export turns the rows of a snapshot into entries in the scratch database.
type export struct {
	*scratch
	scope     Scope
	withTier3 bool

	cluster    *messages.ClusterRow
	publishing []string // directories whose plain files are changing from one release to another
	links      int
	needsFile  bool // an S3 key needs sealing.keys
	found      func(files, bytes int64)
}

// exported lists the tables that a backup reads. A test requires a decision on each other table.
var exported = []string{
	table.Bindings.Prefix, table.Access.Prefix, table.PrefixBucket, table.Encodings.Prefix, table.ReleaseDirs.Prefix,
	table.Activations.Prefix, table.Releases.Prefix, table.PrefixFile, table.PrefixExpired, table.PrefixLink,
	table.PrefixManifest, table.PrefixLifecycle, table.PrefixRule, table.PrefixTenant,
}

func (x *export) addRows(rows []kv.Pair) error {
	for _, pair := range rows {
		var row proto.Message
		switch {
		case pair.Key == table.KeyCluster:
			row = &messages.ClusterRow{}
		case table.Known(pair.Key) && slices.Contains(exported, pair.Key[:2]):
			row = table.NewRow(pair.Key)
		default:
			continue
		}
		if err := messages.DecodeStored([]byte(pair.Value), row); err != nil {
			return fmt.Errorf("the row %q of the catalog: %w", pair.Key, err)
		}
		x.addRow(pair.Key, row)
	}
	return x.err()
}

func (x *export) addRow(key string, m proto.Message) {
	// Most keys are a table prefix of two bytes, the tenant, a zero byte, and a name. A row that sets no e.Kind is
	// dropped by add.
	tenant, name, _ := strings.Cut(key[min(2, len(key)):], "\x00")
	e := &messages.BackupEntry{Tenant: tenant, Path: name}
	switch row := m.(type) {
	case *messages.ClusterRow:
		x.cluster = row
		e.Kind = &messages.BackupEntry_Settings{Settings: &messages.BackupSettings{
			Settings: row.Settings, Tiers: row.Tiers,
		}}
	case *messages.AccessRow:
		// A sealing key encrypts the secrets of S3 keys. Without a keyring key, the row has only its fingerprint, and
		// the key itself is in the file sealing.keys on the nodes.
		x.needsFile = x.needsFile || (row.GetSealingKey() != nil && row.GetSealingKey().KeyringKey == 0)
		// The certificate authority and the join tokens are not saved, because they admit nodes of the old cluster.
		// Neither are webhooks, whose positions are in feeds.
		if row.GetAuthority() == nil && row.GetJoinToken() == nil && row.GetWebhook() == nil {
			e.Tenant = row.Tenant
			e.Path = ""
			e.Kind = &messages.BackupEntry_Access{Access: row}
		}
	case *messages.BucketRow:
		e.Path = "/" + name + "/"
		e.Kind = &messages.BackupEntry_Bucket{Bucket: row}
	case *messages.VersioningRow:
		e.Kind = &messages.BackupEntry_Versioning{Versioning: row}
	case *messages.LifecycleRule:
		e.Kind = &messages.BackupEntry_Lifecycle{Lifecycle: row}
	case *messages.EncodingRules:
		for _, rule := range row.Rules {
			x.add(&messages.BackupEntry{
				Tenant: tenant, Path: rule.Prefix, Kind: &messages.BackupEntry_Encoding{Encoding: rule},
			})
		}
	case *messages.BindingRow:
		binding := &messages.BackupBinding{Row: row}
		binding.Ref, e.Path, _ = strings.Cut(name, "\x00")
		// These keys say where this cluster stores the releases, which a backup does not record.
		row.Keys = nil
		row.Date = nil // a restore gives a ref a new date
		e.Kind = &messages.BackupEntry_Binding{Binding: binding}
	case *messages.ReleaseRow:
		place, _ := release.Parse(name)
		r := row.Release
		dir := &messages.ReleaseDirectoryRow{}
		x.get(rowKeys+releases.DirKey(tenant, place.Directory), dir)
		r.Current = dir.Current == r.Name
		e.Path = place.Directory
		e.Kind = &messages.BackupEntry_Release{Release: r}
		// The files of a release are stored under its key. addFile finds the name and the order of their release here.
		x.set(releaseKeys+tenant+release.FilesDir(e.Path, r.Key),
			&messages.Release{Directory: e.Path, Name: r.Name, Order: r.Order})
	case *messages.FileRow:
		x.addFile(key, row)
	case *messages.TenantRow:
		x.addTenant(tenant, row)
	case *messages.ActivationRow:
		// A committed activation has begun to replace the plain files, so the snapshot may have a mix of two releases.
		// An inactive publish leaves the plain files alone.
		if releases.Committed(row) && !row.Request.Inactive &&
			x.scope.overlaps(Scope{tenant, strings.TrimSuffix(name, "/")}) {
			x.publishing = append(x.publishing, tenant+":"+name)
		}
	case *messages.LinkRow:
		x.links++
	default:
		// These rows are no entries. Later rows look them up, as a file does with the list of its extents.
		x.set(rowKeys+key, m)
	}
	x.add(e)
}

// add keeps an entry of the scope, or a rule above it.
func (x *export) add(e *messages.BackupEntry) {
	// includes already covers the buckets, versioning rules and encoding rules above a prefix. A backup also saves the
	// lifecycle rules above it, and the tenant's version history, whose path is "/".
	above := (e.GetLifecycle() != nil || e.GetHistory() != nil) && x.scope.isBelow(e)
	if e.Kind == nil || e.Tenant == model.SystemTenant || (!x.scope.includes(e) && !above) {
		return
	}
	if f := e.GetFile(); f != nil {
		x.found(1, int64(f.Attributes.SizeBytes))
	}
	x.set(entryKeys+keyOf(e), e)
}

func (x *export) addFile(key string, row *messages.FileRow) {
	tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):])
	f := &messages.BackupFile{Attributes: row}
	e := &messages.BackupEntry{Tenant: tenant, Path: release.UserPath(path), Kind: &messages.BackupEntry_File{File: f}}
	if place, stored := release.Parse(path); stored {
		f.Release = &messages.Release{}
		if !x.get(releaseKeys+tenant+release.FilesDir(place.Directory, place.Key), f.Release) {
			return // the release is unfinished or deleted
		}
		// One file outside of tier 3 makes the whole release wanted; see leavesOut.
		if row.Tier != uint32(model.TierRebuildable) {
			x.set(wantedKeys+tenant+place.Directory+f.Release.Name, f.Release)
		}
	}
	// Files in a staging area are not published yet, and are not saved.
	if model.StagingOf(path) == "" {
		x.add(e)
	}
}

// leavesOut reports whether an entry is omitted because it is in tier 3. A release is saved entirely or not at all, so
// it is omitted only if it has no file of another tier.
func (x *export) leavesOut(e *messages.BackupEntry) bool {
	if r := cmp.Or(e.GetRelease(), e.GetFile().GetRelease()); r != nil {
		return !x.withTier3 && !x.get(wantedKeys+e.Tenant+cmp.Or(r.Directory, e.Path)+r.Name, nil)
	}
	return !x.withTier3 && e.GetFile().GetAttributes().GetTier() == uint32(model.TierRebuildable)
}

func (x *export) addTenant(tenant string, row *messages.TenantRow) {
	// The clock and the row of expired versions let the tenant list its files as they were at an earlier time.
	if row.VersionClock != nil {
		history := &messages.BackupHistory{Clock: row.VersionClock, Expired: &messages.ExpiredRow{}}
		x.get(rowKeys+table.PrefixExpired+tenant, history.Expired)
		x.add(&messages.BackupEntry{Tenant: tenant, Path: "/", Kind: &messages.BackupEntry_History{History: history}})
	}
	quota := &messages.BackupQuota{}
	if row.Limited {
		quota.Bytes = &row.LimitBytes
	}
	if row.FileLimit != nil {
		quota.Files = &row.FileLimit.Files
	}
	if quota.Bytes != nil || quota.Files != nil {
		x.add(&messages.BackupEntry{Tenant: tenant, Path: "/", Kind: &messages.BackupEntry_Quota{Quota: quota}})
	}
}

// extentsOf returns all extents of a row. Those of a large file are in separate rows, which the catalog calls its
// manifest. That is unrelated to the manifest of a backup.
func (x *export) extentsOf(row *messages.FileRow) ([]*messages.Extent, error) {
	extents := row.Extents
	for n := uint32(0); uint64(len(extents)) < row.ManifestExtents; n++ {
		chunk := &messages.ManifestRow{}
		if !x.get(rowKeys+namespace.ManifestKey(row.Manifest, n), chunk) {
			if err := x.err(); err != nil {
				return nil, err
			}
			return nil, errors.New("the catalog lacks a part of its manifest")
		}
		extents = append(extents, chunk.Extents...)
	}
	return extents, nil
}
