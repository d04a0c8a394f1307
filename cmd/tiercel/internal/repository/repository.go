package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"filippo.io/age"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/target"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/messages"
)

// The directories of a target.
const (
	ownerDir     = target.OwnerDir
	backupsDir   = "backups"
	packsDir     = "packs"
	indexDir     = "index"
	damagedDir   = "damaged"
	condemnedDir = "condemned"
	readingDir   = "reading"
)

// Repository is the backups in one target. One command uses it, and then closes it.
type Repository struct {
	Target     target.Target
	Name       string         // of the target, for messages
	Identities []age.Identity // to read an encrypted target
	SigningKey []byte         // nil: signatures are neither written nor checked
	Progress   transfer.Progress
	Note       func(format string, args ...any) // names a problem that does not end the command

	scratch    *scratch
	packKeys   sync.Map     // pack -> cipher.AEAD
	cachedKeys atomic.Int64 // that were ever added
	indexed    sync.Once
	indexErr   error
	warned     sync.Once
}

// Close removes the temporary files.
func (r *Repository) Close() { r.scratch.close() }

const idLayout = "20060102T150405Z"

// Objects with other names are not ours, and stay untouched.
var (
	idPattern   = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{8}$`)
	packPattern = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{8}/\d{6,9}$`)
)

// newID returns an id that sorts after another one, which may be empty, even if the clock is behind.
func newID(now time.Time, after string) string {
	stamp, _, _ := strings.Cut(after, "-")
	if last, err := time.Parse(idLayout, stamp); err == nil && now.Before(last.Add(time.Second)) {
		now = last.Add(time.Second)
	}
	return fmt.Sprintf("%s-%08x", now.UTC().Format(idLayout), rand.Uint32())
}

// list returns the objects of a directory whose relative names match a pattern, by those names.
func (r *Repository) list(ctx context.Context, dir string, pattern *regexp.Regexp) (map[string]target.Object, error) {
	objects, err := r.Target.List(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("cannot list %s: %w", r.Name, err)
	}
	byName := map[string]target.Object{}
	for _, o := range objects {
		if name := strings.TrimPrefix(o.Name, dir+"/"); pattern.MatchString(name) {
			byName[name] = o
		}
	}
	return byName, nil
}

// Manifests returns the backups, oldest first, and the ids of those whose manifest is damaged or forged.
func (r *Repository) Manifests(ctx context.Context) (all []*messages.BackupManifest, damaged []string, _ error) {
	objects, err := r.list(ctx, backupsDir, idPattern)
	if err != nil {
		return nil, nil, err
	}
	unsigned := false
	for _, id := range slices.Sorted(maps.Keys(objects)) {
		m := &messages.BackupManifest{}
		switch err := r.get(ctx, objects[id], m); {
		case isDamage(err), err == nil && m.Id != id:
			damaged, unsigned = append(damaged, id), unsigned || errors.Is(err, errUnsigned)
		case err != nil:
			return nil, nil, err
		default:
			all = append(all, m)
		}
	}
	if len(damaged) > 0 { // a concurrent prune may have deleted them since the listing
		if objects, err = r.list(ctx, backupsDir, idPattern); err != nil {
			return nil, nil, err
		}
		damaged = slices.DeleteFunc(damaged, func(id string) bool { return objects[id].Name == "" })
	}
	if len(all) == 0 && unsigned {
		return nil, nil, model.Errorf(model.CodeConflict, "", "the backups in %s are not signed with this key; use "+
			"--signing-key exactly as for the first of them", r.Name)
	}
	r.warnIfUnchecked(all)
	return all, damaged, nil
}

// noticed returns the packs that the lists in some directories name.
func (r *Repository) noticed(ctx context.Context, dirs ...string) (map[string]bool, error) {
	packs := map[string]bool{}
	for _, dir := range dirs {
		objects, err := r.list(ctx, dir, idPattern)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			list := &messages.PackList{}
			if err := r.get(ctx, o, list); err != nil && !isDamage(err) { // a prune deletes its list when it ends
				return nil, err
			}
			for _, pack := range list.Packs {
				packs[pack] = true
			}
		}
	}
	return packs, nil
}

// usablePacks returns the packs that exist, and that the lists in some directories do not name. It reads the lists
// first, so it cannot miss both a prune's list and its deletions.
func (r *Repository) usablePacks(ctx context.Context, dirs ...string) (map[string]target.Object, error) {
	noticed, err := r.noticed(ctx, dirs...)
	if err != nil {
		return nil, err
	}
	packs, err := r.list(ctx, packsDir, packPattern)
	maps.DeleteFunc(packs, func(name string, _ target.Object) bool { return noticed[name] })
	return packs, err
}

// hasPacks reports whether all content of a backup is in some packs.
func hasPacks(m *messages.BackupManifest, packs map[string]target.Object) bool {
	for name, bytes := range m.Packs {
		if _, found := packs[name]; !found && bytes > 0 {
			return false
		}
	}
	return true
}

// Intact returns a function that reports whether all packs of a backup exist, and none was found damaged.
func (r *Repository) Intact(ctx context.Context) (func(*messages.BackupManifest) bool, error) {
	packs, err := r.usablePacks(ctx, damagedDir)
	return func(m *messages.BackupManifest) bool { return hasPacks(m, packs) }, err
}

// Backup is a backup that is open for reading.
type Backup struct {
	*Repository
	Manifest *messages.BackupManifest
	contents *messages.BackupContents
}

// Open returns the backup with an id. Without one, it returns the newest that covers a scope, or else the newest of
// the only part of it that has backups.
func (r *Repository) Open(ctx context.Context, id string, scope Scope) (*Backup, error) {
	all, damaged, err := r.Manifests(ctx)
	if err != nil {
		return nil, err
	}
	var found, other *Backup
	for _, m := range slices.Backward(all) {
		if id != "" && m.Id != id {
			continue
		}
		b, err := r.open(m)
		if err != nil {
			return nil, err
		}
		if b.Scope().covers(scope) || id != "" {
			found, other = b, nil
			break
		}
		if b.Scope().overlaps(scope) {
			if found = cmp.Or(found, b); !found.Scope().covers(b.Scope()) {
				other = b
			}
		}
	}
	if other != nil {
		return nil, invalid("no backup covers %s, and there are separate ones of %s and %s; "+
			"choose one with --tenant and --prefix", scope, found.Scope(), other.Scope())
	}
	for _, bad := range damaged {
		if bad == id || id == "" && (found == nil || bad > found.Manifest.Id) {
			return nil, model.Errorf(model.CodeCorrupt, "",
				"the manifest of the backup %s is %s; choose another backup with --at", bad, r.Rejection())
		}
	}
	if found == nil {
		return nil, model.Errorf(model.CodeNotFound, "",
			"%s has no backup %s; 'tiercel backup ls --from %[1]s' lists them",
			r.Name, cmp.Or(id, "of "+scope.String()))
	}
	return found, nil
}

func (r *Repository) open(m *messages.BackupManifest) (_ *Backup, err error) {
	b, contents := &Backup{r, m, &messages.BackupContents{}}, m.Contents
	switch {
	case m.Encrypted && len(r.Identities) == 0:
		return nil, invalid("the backup %s is encrypted; give the file with its age key in --identity", m.Id)
	case m.Encrypted:
		if contents, err = decrypt(contents, r.Identities); err != nil {
			return nil, invalid("the backup %s cannot be decrypted with the key in --identity: %w", m.Id, err)
		}
	case len(r.Identities) > 0:
		return nil, invalid("the backup %s is not encrypted. If it should be, it is forged; otherwise omit --identity",
			m.Id)
	}
	if messages.FromBackup.Decode(contents, b.contents) != nil || b.contents.Id != m.Id {
		return nil, model.Errorf(model.CodeCorrupt, "", "the manifest of the backup %s is malformed", m.Id)
	}
	if version := b.contents.ClusterVersion; version > model.CatalogFormat.Newest {
		return nil, model.CatalogFormat.Check("backup", "the backup "+m.Id, version)
	}
	return b, r.openScratch()
}

// Scope returns what the backup was asked to save.
func (b *Backup) Scope() Scope { return Scope{b.contents.Tenant, b.contents.Prefix} }

// Tenants returns the tenants that have entries.
func (b *Backup) Tenants() []string { return b.contents.Tenants }

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "", format, args...)
}

// Tally counts the outcomes of a restore or an extraction.
type Tally struct {
	Backup    string `json:"backup"`
	Files     int64  `json:"files"` // that were written
	Bytes     int64  `json:"bytes"`
	Unchanged int64  `json:"unchanged"` // files that were there already
	Kept      int64  `json:"kept"`      // files and releases in whose place something else exists
	Failed    int64  `json:"failed"`
}

// nameUnsaved counts the files of a scope that were unreadable when the backup was made.
func (b *Backup) nameUnsaved(scope Scope, onlyPlain bool, t *Tally) {
	for _, e := range b.contents.Unreadable {
		if scope.includes(e) && (isPlain(e) || !onlyPlain) {
			t.Failed++
			b.Note("%s is not in the backup, because the cluster could not read it; try an older one with --at",
				describe(e))
		}
	}
	if more := int64(b.Manifest.UnreadableFiles) - int64(len(b.contents.Unreadable)); more > 0 {
		t.Failed++
		b.Note("the backup lacks %d further files that the cluster could not read", more)
	}
}
