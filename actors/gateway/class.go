package gateway

import (
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// resolveTier sets the tier of o: the requested one, or else the tier of its path.
func (g *Gateway) resolveTier(o *op) {
	file := o.file
	if o.upload != nil {
		file = o.upload.file
	}
	if file.Tier == 0 {
		file.Tier = uint32(g.tierOf(file))
	}
	o.file.Tier = file.Tier
}

// schemeFor returns the scheme of o's rule if its body is large enough and its tier allows that, or else Replicated.
func (g *Gateway) schemeFor(o *op) model.Scheme {
	file, bytes := o.file, uint64(len(o.body))
	if o.upload != nil {
		file = o.upload.file
	}
	if o.opening {
		bytes = o.needs
	}
	scheme, cluster := model.Scheme(file.Erasure), g.master.GetCluster()
	if !scheme.Coded() || bytes < max(1, cluster.GetSettings().GetErasureMinBytes()) ||
		!tier.AllowsScheme(cluster.GetTiers(), model.Tier(file.Tier), int(cluster.GetReplicationFactor()), scheme) {
		return model.Replicated
	}
	return scheme
}

// forJob reports whether o is a write of a rewrite or of a tier move.
func (o *op) forJob() bool {
	if o.upload != nil {
		return o.upload.file.Conditions.GetByRule()
	}
	return o.replaces != nil || o.file.Conditions.GetByRule()
}

// missedScheme returns the scheme that o asked for if its content went to replicas, or else 0.
func (o *op) missedScheme() uint32 {
	if o.scheme.Coded() {
		return 0
	}
	return uint32(o.wanted)
}

func (g *Gateway) tierOf(f *messages.FileAttributes) model.Tier {
	if t := model.Tier(f.TierAsked); t.Valid() {
		return t
	}
	if g.tiers == nil {
		return model.TierCritical
	}
	return g.tiers.For(f.Path)
}
