package member

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// versionSaved is the outcome of saveVersion.
type versionSaved struct {
	version uint32
	err     error
}

// saveVersion records a finalized upgrade in the data directory, so that an older program rejects the directory before
// it reads or changes anything. A program that does not know the version leaves the directory as it is.
func (m *Member) saveVersion(ctx *runtime.Context, version uint32) {
	if version <= max(m.savedVersion, model.CatalogFormat.Oldest) || uint64(version) > m.cfg.MaxClusterVersion ||
		m.savingVersion {
		return
	}
	m.savingVersion = true
	raise := m.cfg.RaiseVersion
	ctx.Offload(func() any { return &versionSaved{version, raise(version)} })
}

func (m *Member) onVersionSaved(ctx *runtime.Context, s *versionSaved) {
	m.savingVersion = false
	if s.err != nil {
		ctx.Log().Warn("cannot write the cluster version to the data directory; will try again", "error", s.err)
		return
	}
	m.savedVersion = s.version
}
