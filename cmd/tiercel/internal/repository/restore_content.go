package repository

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"tiercel/cluster/encoding"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Each record becomes a part whose name follows from its content. So files that have shared a record share it again,
// and a repeated restore finds what has arrived. A file with several records gets a further part that has them all.

// partsPerCommand is the number of names in one FIND or APPEND.
const partsPerCommand = 1024

// partOf returns the name of a record's part. Equal content shares a part only if tenant, tier and encryption are
// equal, too.
func partOf(e *messages.BackupEntry, r *messages.BackupFile_Record) string {
	row := e.GetFile().Attributes
	key := row.Encryption
	return release.Hash(fmt.Sprintf("%x %v %q %d %d %q %x", r.Blob.Id, r.Encoding.Model(), e.Tenant, row.Tier,
		key.GetMode(), key.GetKeyName(), key.GetVerifier()))
}

func (it *item) parts() (names []string) {
	for _, record := range it.records {
		names = append(names, partOf(it.BackupEntry, record))
	}
	return names
}

// prepare decides how a file is encrypted in this cluster, and replaces its records by the name of their part.
func (r *restoring) prepare(ctx context.Context, it *item) error {
	if _, known := r.rules[it.Tenant]; !known {
		rulesOf := &messages.BackupCall{Kind: &messages.BackupCall_RulesOf{RulesOf: it.Tenant}}
		answer, err := call(ctx, r.client, rulesOf, 0)
		if err != nil {
			return err
		}
		r.rules[it.Tenant] = answer.Rules
	}
	f := it.GetFile()
	rule := encoding.For(r.rules[it.Tenant], it.Path)
	encrypted := func(x *messages.BackupFile_Record) bool { return x.Encoding.GetKey() != 0 }
	switch row := f.Attributes; {
	// The file is encrypted with a key that only its client has (SSE-C). The catalog accepts a stated SHA-256 only
	// after a node has computed it from the content, so it is dropped.
	case row.NeedsCustomerKey():
		row.Digests = row.Digests.WithSHA256(nil) // no node can verify it
	// In the restore of a prefix, a file gets the named key that an admin's rule requires, like a file from a link. The
	// restore of a whole tenant keeps the saved keys.
	case r.opt.Prefix != "" && row.SizeBytes > 0 && encoding.Guard(r.rules[it.Tenant], it.Path).GetKeyName() != "":
		row.Encryption = keys.EncryptionWith(rule.GetKeyName())
	// A file that was saved without encryption settings gets them if this cluster's rule encrypts, or if any of its
	// records is encrypted.
	case row.Encryption == nil && row.SizeBytes > 0 && (rule.GetEncrypt() || slices.ContainsFunc(f.Records, encrypted)):
		row.Encryption = keys.EncryptionWith(rule.GetKeyName())
	}
	it.records = f.Records
	f.Records = nil
	// A file with one record uses the part of that record. For several records, join builds a further part.
	if names := it.parts(); len(names) == 1 {
		f.Part = names[0]
	} else {
		f.Part = release.Hash(names...)
	}
	return nil
}

// sendContent gives the cluster the parts of some files, and calls fail for those that it cannot have.
func (r *restoring) sendContent(ctx context.Context, files []*item, fail func(*item, error)) error {
	failures, err := r.sendRecords(ctx, files)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(loaders)
	outcomes := map[string]*error{} // by the part of a file
	for _, it := range files {
		names := it.parts()
		f := it.GetFile()
		// Files with equal content share a part, which is built only once.
		if outcomes[f.Part] != nil {
			continue
		}
		outcome := new(error)
		outcomes[f.Part] = outcome
		if i := slices.IndexFunc(names, func(name string) bool { return failures[name] != nil }); i >= 0 {
			*outcome = failures[names[i]]
		} else if len(names) > 1 {
			g.Go(func() error {
				if *outcome = r.join(ctx, f, names); concernsOneFile(*outcome) {
					return nil
				}
				return *outcome
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, it := range files {
		if failure := *outcomes[it.GetFile().Part]; failure != nil {
			fail(it, failure)
		}
	}
	return nil
}

// concernsOneFile reports whether the cluster has rejected the content of a file, so that the others can continue.
func concernsOneFile(err error) bool {
	code := model.CodeOf(err)
	return code == model.CodeInvalidArgument || code == model.CodeTooLarge || code == model.CodeCorrupt
}

// sendRecords stores the records that the cluster lacks. It returns the errors of single records, by part.
func (r *restoring) sendRecords(ctx context.Context, files []*item) (map[string]error, error) {
	var all []*piece
	failures := map[string]error{}
	for _, it := range files {
		for _, record := range it.records {
			p := &piece{entry: it.BackupEntry, record: record}
			name := partOf(it.BackupEntry, record)
			// failures also serves as the set of the parts seen so far, so that a shared record is sent only once.
			if _, listed := failures[name]; listed {
				r.Progress.Moved(int64(p.weight()))
			} else {
				all = append(all, p)
				failures[name] = nil
			}
		}
	}
	missing := func(add func(*piece) error) error {
		for pieces := range slices.Chunk(all, partsPerCommand) {
			find := &messages.Restore{Action: messages.Restore_FIND}
			for _, p := range pieces {
				find.Parts = append(find.Parts, partOf(p.entry, p.record))
			}
			res, err := r.sendStep(ctx, find)
			if err != nil || len(res.GetVerdicts()) != len(pieces) {
				return cmp.Or(err, errAnswer)
			}
			for i, p := range pieces {
				if res.Verdicts[i] != byte(messages.RestoreVerdict_RESTORE_NEEDED) {
					r.Progress.Moved(int64(p.weight()))
				} else if err := add(p); err != nil {
					return err
				}
			}
		}
		return nil
	}
	return failures, pipeline(ctx, missing, r.store, func(p *piece) error {
		failures[partOf(p.entry, p.record)] = p.err
		r.Progress.Moved(int64(p.weight()))
		return nil
	})
}

// join builds the part of a file with several records.
func (r *restoring) join(ctx context.Context, f *messages.BackupFile, names []string) error {
	first := uint64(0)
	for parts := range slices.Chunk(names, partsPerCommand) {
		step := &messages.Restore{Action: messages.Restore_APPEND, Part: f.Part, First: first, Parts: parts}
		if _, err := r.sendStep(ctx, step); err != nil {
			return err
		}
		first += uint64(len(parts))
	}
	// The catalog installs a file with a SHA-256 only once a node has computed that of its part.
	if len(f.Attributes.SHA256()) == 0 {
		return nil
	}
	return r.hash(ctx, f.Part)
}

// hash makes a node compute the SHA-256 of a part.
func (r *restoring) hash(ctx context.Context, part string) error {
	ref := &messages.MultipartRef{Name: r.uploadName, Part: part}
	m := &messages.BackupCall{Kind: &messages.BackupCall_Hash{Hash: ref}}
	// A node hashes for only a few seconds in each call.
	for {
		if answer, err := call(ctx, r.client, m, 0); err != nil || !answer.Unfinished {
			return err
		}
	}
}
