package member

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// versionSaved is the outcome of writing the cluster version to the data directory.
type versionSaved struct {
	version uint32
	err     error
}

// followVersion reports whether this program knows the cluster's version, and otherwise ends the node. That happens if
// the node was down during the finalization, and was downgraded meanwhile.
//
// It records a new version in the data directory, so that an older program rejects that before it changes anything.
func (m *Member) followVersion(ctx *runtime.Context, version uint32) bool {
	if err := model.CheckClusterVersion(version, uint32(m.cfg.MaxClusterVersion)); err != nil {
		ctx.Runtime().Halt(err)
		return false
	}
	if version > max(m.savedVersion, model.CatalogFormat.Oldest) && !m.savingVersion {
		m.savingVersion = true
		raise := m.cfg.RaiseVersion
		ctx.Offload(func() any { return &versionSaved{version, raise(version)} })
	}
	return true
}

func (m *Member) onVersionSaved(ctx *runtime.Context, s *versionSaved) {
	m.savingVersion = false
	if s.err != nil {
		ctx.Log().Warn("cannot write the cluster version to the data directory; will try again", "error", s.err)
		return
	}
	m.savedVersion = s.version
}
