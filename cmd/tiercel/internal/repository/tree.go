package repository

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/table"
	"tiercel/internal/data/backups"
	"tiercel/messages"
)

// The entries of a backup are sorted by section, tenant and path, in the order in which a restore needs them.
const (
	settingsSection = 'a' + iota
	sealingSection
	principalSection
	accessSection
	historySection
	bucketSection
	versioningSection
	encodingSection
	lifecycleSection
	bindingSection
	fileSection
	releaseSection
	quotaSection
)

// keyOf returns the sort key of an entry. The versions of a path sort newest first, and releases oldest first.
func keyOf(e *messages.BackupEntry) string {
	section := settingsSection
	path := e.Path
	rest := ""
	ofRelease := func(r *messages.Release) string { return table.Hex(r.Order, 16) + r.Name + "\x00" }
	switch k := e.Kind.(type) {
	case *messages.BackupEntry_Access:
		section = accessSection
		rest = table.Hex(k.Access.Id, 16)
		if k.Access.GetSealingKey() != nil {
			section = sealingSection
		} else if k.Access.GetPrincipal() != nil {
			section = principalSection
		}
	case *messages.BackupEntry_History:
		section = historySection
	case *messages.BackupEntry_Bucket:
		section = bucketSection
	case *messages.BackupEntry_Versioning:
		section = versioningSection
	case *messages.BackupEntry_Encoding:
		section = encodingSection
	case *messages.BackupEntry_Lifecycle:
		section = lifecycleSection
	case *messages.BackupEntry_Binding:
		section = bindingSection
		rest = k.Binding.Ref
	case *messages.BackupEntry_File:
		section = fileSection
		// Inverting the id sorts the newest version first.
		rest = table.Hex(^k.File.Attributes.VersionID(), 16)
		if r := k.File.Release; r != nil {
			section = releaseSection
			path = r.Directory
			rest = ofRelease(r) + "f" + e.Path
		}
	case *messages.BackupEntry_Release:
		section = releaseSection
		// "r" follows "f", so a release comes after its files, which a restore must stage before it publishes them.
		rest = ofRelease(k.Release) + "r"
	case *messages.BackupEntry_Quota:
		section = quotaSection
	}
	return string(section) + e.Tenant + "\x00" + path + "\x00" + rest
}

// describe names an entry for people.
func describe(e *messages.BackupEntry) string {
	name := e.Tenant + ":" + e.Path
	switch f := e.GetFile(); {
	case f.GetRelease() != nil:
		return fmt.Sprintf("%s (in the release %s)", name, f.Release.Name)
	case f.GetAttributes().Old():
		return fmt.Sprintf("%s (old version %d)", name, f.Attributes.VersionID())
	case f != nil, e.Kind == nil:
		return name
	case e.GetRelease() != nil:
		return fmt.Sprintf("the release %s of %s", e.GetRelease().Name, name)
	case e.GetAccess() != nil:
		return "the " + access.KindName(e.GetAccess()) + " " + path.Join(e.Tenant, e.GetAccess().Name)
	case e.GetSettings() != nil:
		return "the cluster's configuration"
	}
	m := e.ProtoReflect()
	return fmt.Sprintf("the %s setting of %s", m.WhichOneof(m.Descriptor().Oneofs().Get(0)).Name(), name)
}

// Scope is a part of a cluster. The zero value is all of it.
type Scope struct {
	Tenant string
	Prefix string // a directory or a file, without a slash at its end
}

func (s Scope) String() string {
	if s == (Scope{}) {
		return "the whole cluster"
	}
	return cmp.Or(s.Tenant, "*") + ":" + cmp.Or(s.Prefix, "/")
}

func (s Scope) has(tenant, path string) bool {
	return (s.Tenant == "" || s.Tenant == tenant) && strings.HasPrefix(path+"/", s.Prefix+"/")
}

func (s Scope) covers(other Scope) bool { return s.has(other.Tenant, other.Prefix) }

func (s Scope) overlaps(other Scope) bool {
	tenant := cmp.Or(s.Tenant, other.Tenant)
	s.Tenant = tenant
	other.Tenant = cmp.Or(other.Tenant, tenant)
	return s.covers(other) || other.covers(s)
}

// includes reports whether an entry belongs to the scope. A release belongs to it entirely or not at all. A tenant also
// needs the cluster's sealing keys, for its S3 keys. A prefix also needs the buckets, versioning rules and encoding
// rules above it, because they protect its files.
func (s Scope) includes(e *messages.BackupEntry) bool {
	return s.has(e.Tenant, cmp.Or(e.GetFile().GetRelease().GetDirectory(), e.Path)) ||
		(s.Prefix == "" && e.GetAccess().GetSealingKey() != nil) || (e.Protects() && s.isBelow(e))
}

// isBelow reports whether the scope lies within the path of an entry, such as a rule of a parent directory.
func (s Scope) isBelow(e *messages.BackupEntry) bool {
	return s.has(e.Tenant, s.Prefix) && strings.HasPrefix(s.Prefix, e.Path)
}

// touches reports whether a leaf may have entries of the scope. A leaf has entries of one section.
func (s Scope) touches(leaf *messages.BackupContents_Leaf) bool {
	// The sealing keys belong to no tenant, but a whole tenant needs them; see includes.
	if s.Tenant == "" || len(leaf.FirstKey) == 0 || (leaf.FirstKey[0] == sealingSection && s.Prefix == "") {
		return true
	}
	// The keys of the scope continue this stem with "/" or a zero byte. Buckets, versioning rules and encoding rules
	// can be above the prefix, so in their sections the stem covers the whole tenant.
	stem := string(leaf.FirstKey[:1]) + s.Tenant + "\x00"
	if section := leaf.FirstKey[0]; section < bucketSection || section > encodingSection { // those may be above
		stem += s.Prefix
	}
	return string(leaf.LastKey) >= stem && string(leaf.FirstKey) < stem+"0" // "0" follows "/"
}

// A leaf ends after a key whose hash is a multiple of leafEntries, or at leafBytes. The cuts depend on the keys and not
// on their positions, so a change alters only the leaves around it, and backups share the rest.
const leafEntries, leafBytes = 512, 1 << 20

// treeWriter cuts sorted entries into leaves.
type treeWriter struct {
	packs   *packWriter
	leaves  []*messages.BackupContents_Leaf
	open    *messages.BackupContents_Leaf // or nil
	encoded []byte                        // its entries
}

var (
	compressor = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(leafBytes)) // valid options
		return e
	})
	decompressor = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxObjectBytes)) // valid options
		return d
	})
)

func (t *treeWriter) add(e *messages.BackupEntry) (err error) {
	key := []byte(keyOf(e))
	// The first byte of a key is its section. A leaf must not span two, because touches relies on that.
	if t.open != nil && t.open.FirstKey[0] != key[0] {
		if err := t.flush(); err != nil {
			return err
		}
	}
	t.open = cmp.Or(t.open, &messages.BackupContents_Leaf{FirstKey: key})
	t.open.LastKey = key
	one := &messages.BackupEntries{Entries: []*messages.BackupEntry{e}}
	// Concatenated protobuf messages decode as one, with all their entries. Equal entries must give equal bytes, or
	// backups could not share the leaf.
	t.encoded, err = proto.MarshalOptions{Deterministic: true}.MarshalAppend(t.encoded, one)
	if err == nil && (xxhash.Sum64(key)%leafEntries == 0 || len(t.encoded) >= leafBytes) {
		return t.flush()
	}
	return err
}

// flush stores the open leaf twice, because its loss would cost all its files. The copies differ in their first byte;
// otherwise the second one would be deduplicated.
func (t *treeWriter) flush() error {
	if t.open == nil {
		return nil
	}
	blob := compressor().EncodeAll(t.encoded, []byte{0})
	for i, stream := range []int{firstLeaves, secondLeaves} {
		blob[0] = byte(i)
		ref, err := t.packs.add(stream, salted(t.packs.salt, blob), blob, nil)
		if err != nil {
			return err
		}
		t.open.Copies = append(t.open.Copies, ref)
	}
	t.leaves = append(t.leaves, t.open)
	t.open = nil
	t.encoded = t.encoded[:0]
	return nil
}

// decodeLeaf returns the entries in a blob. Each file has attributes, and each of its records a blob of a legal size.
func decodeLeaf(blob []byte) ([]*messages.BackupEntry, error) {
	leaf := &messages.BackupEntries{}
	// The first byte only distinguishes the two copies; see flush.
	encoded, err := decompressor().DecodeAll(blob[min(1, len(blob)):], nil)
	valid := err == nil && messages.FromBackup.Decode(encoded, leaf) == nil
	for _, e := range leaf.Entries {
		valid = valid && (e.GetFile() == nil || e.GetFile().Attributes != nil)
		for _, r := range e.GetFile().GetRecords() {
			valid = valid && r.Blob.GetBytes() > 0 && (&piece{record: r}).weight() <= backups.MaxCallBytes
		}
	}
	if !valid {
		return nil, damage("a list of files")
	}
	return leaf.Entries, nil
}

// readLeaf tries both copies of a leaf at their own places first. Only then does it look for replacements, which needs
// the indexes of all packs.
func (b *Backup) readLeaf(ctx context.Context, leaf *messages.BackupContents_Leaf) ([]*messages.BackupEntry, error) {
	for _, read := range []func(context.Context, []*piece) error{b.readInPlace, b.readPieces} {
		for _, ref := range leaf.Copies {
			p := &piece{record: &messages.BackupFile_Record{Blob: ref}}
			if err := read(ctx, []*piece{p}); err != nil {
				return nil, err
			}
			if p.err == nil {
				return decodeLeaf(p.body)
			}
		}
	}
	return nil, damage("their list")
}

// walk calls fn for the entries of a scope, in order. It names the leaves that are lost, and returns their number.
func (b *Backup) walk(ctx context.Context, scope Scope, fn func(*messages.BackupEntry) error) (lost int64, _ error) {
	for _, leaf := range b.contents.Leaves {
		if !scope.touches(leaf) {
			continue
		}
		entries, err := b.readLeaf(ctx, leaf)
		if isDamage(err) {
			b.Note("backup %s: the entries from %s to %s are lost: %v", b.Manifest.Id, nameInKey(leaf.FirstKey),
				nameInKey(leaf.LastKey), err)
			lost++
			err = nil
		}
		for i := 0; i < len(entries) && err == nil; i++ {
			if scope.includes(entries[i]) {
				err = fn(entries[i])
			}
		}
		if err != nil {
			return lost, err
		}
	}
	return lost, nil
}

// scan calls fn for the entries whose keys begin with a stem, in order. It skips lost leaves, which walk names.
func (b *Backup) scan(ctx context.Context, stem string, fn func(*messages.BackupEntry) error) error {
	for _, leaf := range b.contents.Leaves {
		first := string(leaf.FirstKey)
		last := string(leaf.LastKey)
		// The leaf ends before the keys with the stem, or begins after them.
		if last < stem || (first > stem && !strings.HasPrefix(first, stem)) {
			continue
		}
		entries, err := b.readLeaf(ctx, leaf)
		if err != nil && !isDamage(err) {
			return err
		}
		for _, e := range entries {
			if !strings.HasPrefix(keyOf(e), stem) {
				continue
			}
			if err := fn(e); err != nil {
				return err
			}
		}
	}
	return nil
}

func nameInKey(key []byte) string {
	fields := strings.Split(string(key[min(1, len(key)):]), "\x00")
	return strings.Join(fields[:min(2, len(fields))], ":")
}
