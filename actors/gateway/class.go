package gateway

import (
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// resolveTier sets the tier of o: the requested one, or else the tier of its path. The first result is kept with the
// file, so that all parts of an upload get the same tier even if the table of tiers changes meanwhile.
func (g *Gateway) resolveTier(o *op) {
	file := o.wholeFile()
	if file.Tier == 0 {
		file.Tier = uint32(g.tierOf(file))
	}
	o.file.Tier = file.Tier
}

// wholeFile returns the attributes of the file to which the content of o belongs.
func (o *op) wholeFile() *messages.FileAttributes {
	if o.upload != nil {
		return o.upload.file
	}
	return o.file
}

// schemeFor returns the scheme of o's rule if its record is large enough and its tier allows that, or else Replicated.
func (g *Gateway) schemeFor(o *op) model.Scheme {
	file := o.wholeFile()
	cluster := g.master.GetCluster()
	scheme := model.Scheme(file.Erasure)
	if !tier.AllowsScheme(cluster.GetTiers(), model.Tier(file.Tier), int(cluster.GetReplicationFactor()), scheme) {
		return model.Replicated
	}
	body := uint64(len(o.body))
	fileBytes := o.writeBytes
	// The opening of an upload has no body, so the declared size of the file stands in for it.
	if o.opensUpload {
		body = o.writeBytes
	}
	// A part of a multipart upload belongs to a file of unknown size, which counts as large. A rewritten record that
	// must stay coded is treated in the same way.
	if file.Part != nil || o.staysCoded {
		fileBytes = encoding.UnknownSize
	}
	if !encoding.LargeEnough(cluster.GetSettings(), body, o.contentBytes(), fileBytes) {
		return model.Replicated
	}
	return scheme
}

// forJob reports whether o is a write of a rewrite or of a tier move.
func (o *op) forJob() bool {
	// A rewrite replaces one record. A tier move writes the file again, with the condition ByRule.
	return o.replaces != nil || o.wholeFile().Conditions.GetByRule()
}

// missedScheme returns the scheme that o asked for if its content went to replicas, or else 0.
func (o *op) missedScheme() uint32 {
	if o.scheme.Coded() {
		return 0
	}
	return uint32(o.wantedScheme)
}

func (g *Gateway) tierOf(f *messages.FileAttributes) model.Tier {
	if t := model.Tier(f.TierAsked); t.Valid() {
		return t
	}
	// No master has announced the table of tiers yet. Tier 1 is also the default for paths that it does not name.
	if g.tiers == nil {
		return model.TierCritical
	}
	return g.tiers.For(f.Path)
}
