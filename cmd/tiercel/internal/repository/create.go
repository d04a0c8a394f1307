package repository

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/internal/data/backups"
	"tiercel/messages"
)

// CreateOptions say what a backup saves.
type CreateOptions struct {
	Scope
	Tier3      bool
	Recipients []string // public age keys
}

// Created describes a new backup.
type Created struct {
	*messages.BackupManifest
	LeftOutFiles, LeftOutBytes uint64 // of tier 3
	CurrentFiles               uint64 // those of Files that Extract writes
	Keys                       []*messages.KeyVersion
	NeedsSealingFile           bool
	Links                      int // of the cluster; they are not saved
}

const (
	readTries     = 3 // of a record that the cluster cannot read
	readPause     = time.Second
	maxUnreadable = 1000 // names in a manifest
)

// creating is the state of Create.
type creating struct {
	*Repository
	Created
	client   *tiercel.Client
	export   *export
	packs    *packWriter
	tree     treeWriter
	contents *messages.BackupContents

	first   bool // the target had no backup when this one began
	pin     *pin
	hinted  map[string]bool // packs whose hints it has used; only produce changes it
	keys    map[uint64]bool
	tenants map[string]bool
	failure error // of the current file
}

// Create saves the cluster as it is now. Unreadable files are named and counted, and are no error. After an error, the
// next call uses the packs that were stored.
func (r *Repository) Create(ctx context.Context, client *tiercel.Client, o CreateOptions) (Created, error) {
	recipients, salt, err := parseRecipients(o.Recipients)
	if err != nil {
		return Created{}, err
	}
	if err = r.openScratch(); err != nil {
		return Created{}, err
	}
	earlier, _, err := r.Manifests(ctx)
	if err != nil {
		return Created{}, err
	}
	m := &messages.BackupManifest{AtUnixMs: time.Now().UnixMilli(), Encrypted: salt != nil, Tier3: o.Tier3}
	if o.Scope != (Scope{}) {
		// The manifest is readable without a key, so it has only a hash of the scope. That is enough for a prune to
		// tell the series apart.
		m.Scope = salted(salt, []byte(o.String()))
	}
	// The id sorts after that of the newest backup, if there is one. Open and Prune order backups by their ids.
	m.Id = newID(time.Now(), cmp.Or(earlier[max(len(earlier), 1)-1:]...).GetId())
	c := &creating{
		Repository: r, Created: Created{BackupManifest: m}, client: client,
		contents: &messages.BackupContents{Id: m.Id, Salt: salt, Tenant: o.Tenant, Prefix: o.Prefix},
		hinted:   map[string]bool{}, keys: map[uint64]bool{}, tenants: map[string]bool{},
	}
	pin, err := c.takeSnapshot(ctx, o)
	if err != nil {
		return Created{}, err
	}
	c.pin = pin
	if err := c.save(ctx, earlier, recipients); err != nil {
		_ = pin.release(nil) // otherwise it expires
		return Created{}, err
	}
	if err := pin.release(&messages.SavedBackup{
		Id: m.Id, Target: model.Truncate(r.Name, 200), AtUnixMs: m.AtUnixMs,
		Complete: m.UnreadableFiles == 0, Whole: m.Scope == nil, Keys: slices.Sorted(maps.Keys(c.keys)),
	}); err != nil {
		r.Note("the backup is stored, but the cluster's status will not show it: %s", tiercel.Message(err))
	}
	return c.Created, c.extendLocks(ctx)
}

// extendLocks makes a bucket with a default retention keep the packs of the backup as long as its manifest.
func (c *creating) extendLocks(ctx context.Context) error {
	locker, locks := c.Target.(target.Locker)
	if !locks {
		return nil
	}
	var names []string
	for name, bytes := range c.Packs {
		if bytes > 0 {
			names = append(names, packsDir+"/"+name, indexDir+"/"+name)
		}
	}
	weaker, err := locker.RetainLike(ctx, backupsDir+"/"+c.Id, names)
	if err != nil {
		return fmt.Errorf("the backup %s is stored, but the object lock of its packs was not extended: %w; "+
			"allow s3:GetObjectRetention and, with object lock, s3:PutObjectRetention (in Tiercel: configure), "+
			"and run the backup again", c.Id, err)
	}
	if weaker > 0 {
		c.Note("warning: the backup %s is locked in compliance mode, but %d older objects that it needs only in "+
			"governance mode; run one backup with the right to bypass governance retention", c.Id, weaker)
	}
	return nil
}

// parseRecipients also returns the salt, which hides the hashes of content from all who lack these public keys.
func parseRecipients(keys []string) ([]age.Recipient, []byte, error) {
	if len(keys) == 0 {
		return nil, nil, nil
	}
	text := strings.Join(slices.Compact(slices.Sorted(slices.Values(keys))), "\n")
	//lint:ignore SA1019 Both kinds of key are accepted, because age-keygen before version 1.3 has no post-quantum keys.
	recipients, err := age.ParseRecipients(strings.NewReader(text))
	if err != nil {
		return nil, nil, invalid("--recipient must be a public age key, which begins with age1; age-keygen makes one")
	}
	// This must fail before the first backup reserves the target for these keys.
	if _, err := age.Encrypt(io.Discard, recipients...); err != nil {
		return nil, nil, invalid("the keys of --recipient cannot be used together: %v", err)
	}
	return recipients, salted([]byte("tiercel backup salt\n"), []byte(text)), nil
}

// dropSparse removes the packs of which the newest backups need less than a quarter. Their blobs are stored again, so a
// prune can delete whole packs, and needs no key.
func dropSparse(packs map[string]target.Object, earlier []*messages.BackupManifest) {
	used := map[string]uint64{}
	seen := map[string]bool{}
	for _, m := range slices.Backward(earlier) {
		if !seen[seriesOf(m)] {
			seen[seriesOf(m)] = true
			for name, bytes := range m.Packs {
				used[name] += bytes
			}
		}
	}
	maps.DeleteFunc(packs, func(name string, o target.Object) bool {
		// Small packs stay. So do those that the newest backups do not use at all, such as the packs of an interrupted
		// backup, which this one continues.
		return o.Bytes > minPackBytes/2 && used[name] > 0 && int64(used[name]) < o.Bytes/4
	})
}

// save stores content, leaves and manifest.
func (c *creating) save(ctx context.Context, earlier []*messages.BackupManifest, recipients []age.Recipient) error {
	c.first = len(earlier) == 0
	if err := c.claim(ctx, earlier); err != nil {
		return err
	}
	usable, err := c.usablePacks(ctx, damagedDir, condemnedDir)
	dropSparse(usable, earlier)
	if err != nil {
		return err
	}
	if err = c.loadIndexes(ctx, usable); err != nil {
		return err
	}
	c.packs = c.newPackWriter(ctx, c.Id, c.contents.Salt, recipients)
	c.tree.packs = c.packs
	if err = pipeline(ctx, c.produce, c.load, c.consume); err == nil {
		err = c.tree.flush()
	}
	// This also runs after an error, so that the next backup finds the blobs that were already read.
	finishErr := c.packs.finish()
	if err != nil {
		return err
	}
	if finishErr != nil {
		return finishErr
	}
	if err = c.scratch.err(); err != nil {
		return err
	}
	if c.Scope != nil && c.Files+c.UnreadableFiles+c.LeftOutFiles == 0 {
		return model.Errorf(model.CodeNotFound, "", "%s has no files, so nothing was saved", c.export.scope)
	}
	c.Packs = c.packs.used
	c.UploadedBytes = c.packs.uploaded
	// An entry of 0 bytes keeps a prune from deleting a pack of which only the hints are used. hasPacks ignores such
	// entries, because the backup is complete without them.
	for name := range c.hinted {
		c.Packs[name] += 0
	}
	// A later prune may remove the manifests of the backups that wrote these packs. This list then shows that those
	// backups have ended, and are not still running.
	c.Finished = finishedAmong(c.Packs, earlier)
	// The backup names only the key versions that its records and sealing keys are encrypted with.
	c.Keys = slices.DeleteFunc(c.export.cluster.Keys, func(v *messages.KeyVersion) bool { return !c.keys[v.Id] })
	// The file sealing.keys decrypts the secrets of S3 keys, and the backup of a prefix has no such keys.
	c.NeedsSealingFile = c.export.needsFile && c.contents.Prefix == ""
	c.Links = c.export.links
	// Entries of the cluster itself, such as its settings, have no tenant.
	delete(c.tenants, "")
	c.contents.Keys = c.Keys
	c.contents.Leaves = c.tree.leaves
	c.contents.Tenants = slices.Sorted(maps.Keys(c.tenants))
	if c.Contents, err = proto.Marshal(c.contents); err == nil && c.Encrypted {
		c.Contents, err = encrypt(c.Contents, recipients)
	}
	if err != nil {
		return err
	}
	return c.commit(ctx)
}

// commit writes the manifest, and then checks again for conflicts. A prune does the opposite: it writes its list of
// condemned packs, and then reads the manifests. So at least one of the two sees the other. The same holds for the
// concurrent first backups of two clusters.
func (c *creating) commit(ctx context.Context) error {
	if err := c.checkConflicts(ctx); err != nil {
		return err
	}
	if err := c.put(ctx, backupsDir, c.Id, c.BackupManifest); err != nil {
		return err
	}
	err := c.checkConflicts(ctx)
	if model.CodeOf(err) == model.CodeConflict {
		_ = c.Target.Delete(ctx, backupsDir+"/"+c.Id) // without that right it stays, and displaces no other backup
	}
	return err
}

// checkConflicts returns a conflict if a concurrent command has made this backup unusable.
func (c *creating) checkConflicts(ctx context.Context) error {
	// Only a first backup can lose the target to another cluster. For later ones, the existing backups fix the owner.
	if c.first {
		if err := c.checkStillOwner(ctx); err != nil {
			return err
		}
	}
	// Unlike in save, a pack that is reported as damaged still counts here. Only a prune's deletions are a conflict.
	packs, err := c.usablePacks(ctx, condemnedDir)
	if err == nil && !hasPacks(c.BackupManifest, packs) {
		return model.Errorf(model.CodeConflict, "", "a concurrent prune of %s removes content that this backup "+
			"needs; run the backup again, and it stores only that. Earlier backups are not affected", c.Name)
	}
	return err
}

// hintOf identifies a record by its place. The checksum tells apart the records of logs that have diverged.
func (c *creating) hintOf(x *messages.Extent) []byte {
	var place []byte
	for _, n := range []uint64{x.Volume, x.Generation, x.Offset, x.BodyBytes, uint64(x.HeaderCrc32C)} {
		place = binary.BigEndian.AppendUint64(place, n)
	}
	return salted(c.contents.Salt, append(place, c.ClusterId...))[:16]
}

// produce adds a piece for each record of an entry, and then one that ends the entry.
func (c *creating) produce(add func(*piece) error) error {
	return each(c.scratch, entryKeys, func(e *messages.BackupEntry) error {
		f := e.GetFile()
		end := &piece{entry: e}
		if c.export.leavesOut(e) {
			if f != nil {
				c.LeftOutFiles++
				c.LeftOutBytes += f.Attributes.SizeBytes
				c.Progress.Found(-1, -int64(f.Attributes.SizeBytes))
			}
			return nil
		}
		var extents []*messages.Extent
		if f != nil {
			extents, end.err = c.export.extentsOf(f.Attributes)
			// Saved drops the fields that are valid only in this cluster, including the extents, so it comes second.
			f.Attributes = f.Attributes.Saved()
		}
		for _, x := range extents {
			if x.BodyBytes == 0 {
				continue
			}
			p := &piece{entry: e, extent: x, record: &messages.BackupFile_Record{Encoding: x.Encoding}}
			hint := &messages.BlobRef{}
			ref := &messages.BlobRef{}
			// The record need not be read if a hint names its blob, and a usable pack has that. load skips a piece
			// without an extent.
			if c.scratch.get(hintKeys+string(c.hintOf(x)), hint) && c.scratch.get(blobKeys+string(hint.Id), ref) {
				p.extent = nil
				p.record.Blob = ref
				c.hinted[hint.Pack] = true
				c.Progress.Moved(int64(x.ContentBytes()))
			}
			if err := add(p); err != nil {
				return err
			}
		}
		return add(end)
	})
}

// load reads the records that have no hint, and computes their ids. A record that stays unreadable gets an error in its
// piece, which fails only its file.
func (c *creating) load(ctx context.Context, pieces []*piece) error {
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p *piece) bool { return p.extent == nil })
	for try := 0; try < readTries && len(pieces) > 0; try++ {
		// Without the pin, compaction may have moved the record. Its file is then intact, and must not be reported as
		// unreadable.
		if try > 0 && model.CodeOf(c.pin.renew(ctx)) == model.CodeNotFound {
			return model.Errorf(model.CodeConflict, "", "the pin of this backup has expired or was released, and "+
				"content has moved since; run the backup again, and it continues")
		}
		time.Sleep(time.Duration(try) * readPause)
		read := &messages.ManifestRow{}
		bytes := 0
		for _, p := range pieces {
			read.Extents = append(read.Extents, p.extent)
			bytes += p.weight()
		}
		answer, err := call(ctx, c.client, &messages.BackupCall{Kind: &messages.BackupCall_Read{Read: read}}, bytes)
		if err != nil || len(answer.Pieces) != len(pieces) {
			return cmp.Or(err, errAnswer)
		}
		for i, got := range answer.Pieces {
			p := pieces[i]
			if len(got.Body) != p.weight() || backups.Checksum(got.Body) != got.Crc32C {
				p.err = errors.New(cmp.Or(got.Error, "it was damaged on the way"))
				continue
			}
			p.body = got.Body
			p.err = nil
			p.record.Blob = &messages.BlobRef{Id: salted(c.contents.Salt, got.Body)}
		}
		pieces = slices.DeleteFunc(pieces, func(p *piece) bool { return p.err == nil })
	}
	return nil
}

// consume stores the blob of a piece unless a hint has found it, and adds the record to its file.
func (c *creating) consume(p *piece) (err error) {
	e := p.entry
	f := p.entry.GetFile()
	c.failure = cmp.Or(c.failure, p.err)
	switch {
	// The cases: the piece ends its entry; a hint has found its blob; load has read it. Otherwise it is unreadable, and
	// endEntry leaves its file out.
	case p.record == nil:
		return c.endEntry(e)
	case p.extent == nil:
		c.packs.used[p.record.Blob.Pack] += uint64(p.record.Blob.Bytes)
	case p.err == nil:
		p.record.Blob, err = c.packs.add(contentStream, p.record.Blob.Id, p.body, c.hintOf(p.extent))
		c.Progress.Moved(int64(p.extent.ContentBytes()))
	}
	f.Records = append(f.Records, p.record)
	c.keys[p.record.Encoding.GetKey()] = true
	return err
}

// endEntry adds a complete entry to the tree. A file with an unreadable record is left out, and named in the manifest.
func (c *creating) endEntry(e *messages.BackupEntry) error {
	if f := e.GetFile(); f != nil {
		c.Progress.Done()
		if c.failure != nil {
			c.Note("%s cannot be read, and is not in the backup: %v", describe(e), c.failure)
			c.failure = nil
			c.UnreadableFiles++
			if len(c.contents.Unreadable) < maxUnreadable {
				f.Records = nil
				f.Attributes.Meta = nil
				c.contents.Unreadable = append(c.contents.Unreadable, e)
			}
			return nil
		}
		c.Files++
		c.ContentBytes += f.Attributes.SizeBytes
		if isPlain(e) {
			c.CurrentFiles++
		}
		c.contents.NewestVersion = max(c.contents.NewestVersion, f.Attributes.Version)
	}
	c.tenants[e.Tenant] = true
	// A saved sealing key may itself be encrypted with a key of the keyring, which a restore then needs. All other
	// entries give 0, which is no key.
	c.keys[e.GetAccess().GetSealingKey().GetKeyringKey()] = true
	return c.tree.add(e)
}
