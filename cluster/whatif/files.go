package whatif

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// MaxPages limits the pages of files for one answer. They have about 100,000 records.
	MaxPages   = 50
	maxSamples = 10
)

// Files counts the files in unreadable volumes, each once. The zero value is empty.
type Files struct {
	seen map[uint64]bool
	// sums has the total at index 0, and then the tiers.
	sums [1 + len(model.Tiers)]struct {
		files, bytes uint64
		samples      []*messages.HeldFile
	}
}

// Add takes the files of a page.
func (f *Files) Add(page []*messages.HeldFile) {
	if f.seen == nil {
		f.seen = make(map[uint64]bool)
	}
	for _, file := range page {
		// A file with content in several unreadable volumes is listed for each. Row identifies one version, so the
		// versions of a path count separately, but give only one sample.
		if f.seen[file.Row] || !model.Tier(file.Tier).Valid() {
			continue
		}
		f.seen[file.Row] = true
		samePath := func(o *messages.HeldFile) bool { return o.Tenant == file.Tenant && o.Path == file.Path }
		for _, i := range [...]uint32{0, file.Tier} {
			sum := &f.sums[i]
			sum.files++
			sum.bytes += file.SizeBytes
			if len(sum.samples) < maxSamples && !slices.ContainsFunc(sum.samples, samePath) {
				sum.samples = append(sum.samples, file)
			}
		}
	}
}

// Complete returns a copy of a reply with the files. more says that pages were left. The files of a partial reply are a
// lower bound, and its bytes are at least the content of the unreadable volumes.
func (f *Files) Complete(r *messages.WhatIfReply, more bool) *messages.WhatIfReply {
	r = proto.CloneOf(r)
	r.Partial = r.Partial || more
	for i, e := range slices.Concat([]*messages.LossEffect{r.Total}, r.Tiers) {
		// The sizes of all files replace the estimate from the volumes.
		if !r.Partial {
			e.UnreadableBytes = 0
		}
		sum := f.sums[i]
		e.UnreadableFiles = sum.files
		e.UnreadableBytes = max(sum.bytes, e.UnreadableBytes)
		e.Samples = sum.samples
	}
	return r
}
