package restore

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// binding restores the memory of an id, a name or a tag. One that the cluster has never changes (invariant 26).
func (s step) binding(in *messages.BackupEntry) (verdict, *result) {
	ref := in.GetBinding().Ref
	row := proto.CloneOf(in.GetBinding().Row)
	if !core.ValidName(ref) || strings.Contains(ref+in.Path, "\x00") || proto.Size(row) == 0 ||
		proto.Size(row) > core.MaxNameBytes {
		return 0, refusal.BadField("binding")
	}
	name := in.Tenant + "\x00" + ref + "\x00" + in.Path
	if table.Bindings.Get(s, name) != nil {
		return unchanged, nil
	}
	if refused := s.CheckSavedBinding(in.Tenant, in.Path, in.GetBinding()); refused != nil {
		return 0, refused
	}
	// The keys name releases of the saved cluster. A restored release gets a new key, and adds it when it is stored.
	row.Keys = nil
	row.Date = nil // the ref gets one when its release is stored
	table.Bindings.Put(s, name, row)
	return done, nil
}

// release publishes a release whose files are staged, and restores its refs and its keep mark. It never replaces
// another release.
func (s step) release(in *messages.BackupEntry) (verdict, *result) {
	tenant := in.Tenant
	dir := in.Path
	saved := in.GetRelease()
	v := unchanged
	if model.CheckReleaseDirectory(dir) != nil || model.CheckReleaseName(saved.Name) != nil ||
		!release.ValidRecord(saved) || !model.IsReleaseDigest(saved.Digest) {
		return 0, refusal.BadField("release")
	}
	area := releases.RestoreArea(s.m.Name, dir, saved.Name)
	switch {
	case s.readOnly(tenant, dir):
		return 0, refusal.New("restore_linked")
	// Another activation is running. One from this area is the restore's own, which the next case continues.
	case s.CheckIdle(tenant, dir) != nil && s.Activation(tenant, dir).GetRequest().GetFrom() != area:
		return later, nil
	case s.NamedRelease(tenant, dir, saved.Name) == nil:
		res := s.PublishRestored(s.e, tenant, dir, area, saved)
		if res.Unfinished != "" || res.Details[model.DetailReason] == "directory_busy" {
			return later, nil
		}
		if res.Code != "" {
			s.EndStaging(s.e, tenant, area)
			return 0, res
		}
		v = done
	}
	r := s.NamedRelease(tenant, dir, saved.Name)
	if r.Digest != saved.Digest {
		return exists, nil
	}
	changed, all := s.RestoreRefs(s.e, tenant, r, saved, s.m.Overwrite)
	if changed {
		v = done
	}
	if s.Since(model.Version02) {
		switch {
		case !saved.Keep || r.Keep: // like a stronger lock, a newer mark is no difference
		case s.m.Overwrite:
			s.RestoreKeep(s.e, tenant, r)
			v = done
		default:
			all = false
		}
		// The same files with another parent or message have another id. The saved id itself cannot be compared,
		// because it belongs to the saved directory.
		all = all && r.Parent == saved.Parent && r.Message == saved.Message
	}
	switch {
	// The saved current release becomes current, but displaces another only with overwrite. SetCurrent changes no plain
	// file: those have their own entries in the backup.
	case !saved.Current || r.Current:
	case s.CurrentName(tenant, dir) != "" && !s.m.Overwrite:
		all = false
	case s.LinkOver(tenant, dir) != nil: // only an activation crosses a link, and it would delete newer plain files
		v = adapted
	default:
		s.SetCurrent(s.e, tenant, dir, r.Name)
		v = done
	}
	// The release is stored, but something of its saved state is not: a ref, its keep mark, its id, or being current.
	if !all {
		return exists, nil
	}
	return v, nil
}
