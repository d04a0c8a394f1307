package namespace

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/dates"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Every version of a file reaches its path through AdmitFile. The functions that store one need an Admission, which no
// other package can fill in, and table.State.Set halts on the key of a file. Only this file calls table.State.SetFile.

// Arrival describes a version that a command is about to store.
type Arrival struct {
	Route        guard.Route
	Tenant, Path string
	TierAsked    uint32
	Public       bool                 // the requested ACL
	Lock         *messages.ObjectLock // the requested lock

	// The content is checked by these extents, and by the first ones of the row whose records it shares.
	Extents []*messages.Extent
	Shares  *messages.FileRow
}

// Admission allows one version to be stored at a path. The row gets its ACL and its lock from here.
type Admission struct {
	tenant, path string
	public       bool
	lock         *messages.ObjectLock
	keepsDate    bool
}

// KeepingDate returns the admission for a row that continues the history of a lost cluster, and so keeps its date if
// its path has had no file here. With the date of its arrival, `aws s3 sync` would take it for newer than the changes
// that the backup lacks, and not send those again.
func (a Admission) KeepingDate() Admission {
	a.keepsDate = true
	return a
}

// Public reports whether the version gets a public ACL.
func (a Admission) Public() bool { return a.public }

// RetainedUntil returns the end of the version's retention in Unix milliseconds, or 0.
func (a Admission) RetainedUntil() int64 { return a.lock.GetUntilUnixMs() }

// AdmitFile applies all guards to a version, and changes nothing. It returns the refusal of the first one that rejects
// it. The quota is not among them, because it concerns the sum of a command's changes (CheckQuota).
func (c *State) AdmitFile(e core.Entry, in Arrival) (Admission, *messages.CommandResult) {
	action := func(g guard.Guard) guard.Action { return g.ActionOn(in.Route, c.ClusterRow.GetClusterVersion()) }
	enforces := func(g guard.Guard) bool { return action(g) == guard.Enforce }
	var refused *messages.CommandResult
	if enforces(guard.Tenant) {
		refused = checkTenant(in.Tenant)
	}
	if refused == nil && enforces(guard.Path) {
		refused = c.checkTarget(in.Tenant, in.Path)
	}
	if refused == nil && in.TierAsked != 0 && enforces(guard.License) {
		refused = c.CheckRequestedTier(in.Tenant, in.TierAsked)
	}
	if refused == nil && enforces(guard.Encryption) {
		refused = c.checkEncrypted(in.Tenant, in.Path, in.Extents, in.Shares)
	}
	if refused != nil {
		return Admission{}, refused
	}
	out := Admission{tenant: in.Tenant, path: in.Path, public: in.Public, lock: in.Lock}
	if in.Public && action(guard.PublicACL) != guard.Skip {
		bucket := guard.BucketOf(release.UserPath(in.Path))
		// With the action Adapt, a forbidden ACL is dropped and the file is stored as private.
		out.public = !guard.ForbidsPublicACLs(table.Buckets.Get(c, in.Tenant+"\x00"+bucket))
		if !out.public && enforces(guard.PublicACL) {
			return Admission{}, refusal.New("public_acl_blocked", "bucket", bucket)
		}
	}
	// The retention guards never reject. This one raises a requested retention to the default of an admin's rule. The
	// next one gives the directory's default to a version without a running retention.
	if in.Lock != nil && enforces(guard.AdminRetention) {
		if rule := c.AdminRule(in.Tenant, in.Path); rule != nil {
			out.lock = lock.AtLeast(c.LockRuleFor(in.Tenant, rule.Prefix), out.lock, c.Now(e))
		}
	}
	if enforces(guard.DefaultRetention) {
		out.lock = lock.New(c.LockRuleFor(in.Tenant, in.Path), out.lock, c.Now(e))
	}
	return out, nil
}

// MustAdmitFile is AdmitFile for a route of guard.Certain.
func (c *State) MustAdmitFile(e core.Entry, in Arrival) Admission {
	out, refused := c.AdmitFile(e, in)
	if refused != nil || in.Route&guard.Certain == 0 {
		c.Halt(model.CodeInternal, "a guard can reject %q on route %#x, which cannot fail", in.Path, in.Route)
	}
	return out
}

// ArrivalOf describes a write with these attributes, without its content. old is the current file, or nil.
func (c *State) ArrivalOf(
	e core.Entry, route guard.Route, file *messages.FileAttributes, old *messages.FileRow,
) Arrival {
	in := Arrival{
		Route: route, Tenant: file.Tenant, Path: file.Path, TierAsked: file.TierAsked, Public: file.Public,
		Lock: file.Lock,
	}
	// Each flag that is added to the route changes what some guards do. Package guard lists the exceptions with
	// reasons.
	if file.ReplayOf != 0 {
		in.Route |= guard.Replay
	}
	if file.LinkStamp != nil {
		in.Route |= guard.Link
		if model.InReleasesDir(file.Path) {
			in.Route |= guard.InRelease
		}
	}
	// The write only changes the tier or the tags of the current version, which therefore keeps its lock.
	if SameContent(file, old) {
		in.Route = in.Route | guard.SameVersion
		in.Lock = c.keptLock(e, file, old)
		if file.LinkStamp == nil { // its ACL may have changed while the content was copied
			in.Public = old.Public
		}
	}
	return in
}

// CopyArrival describes a new version with the content of a row. It has neither the ACL nor the lock of that row.
func CopyArrival(route guard.Route, tenant, path string, source *messages.FileRow) Arrival {
	return Arrival{Route: route, Tenant: tenant, Path: path, TierAsked: source.TierAsked, Shares: source}
}

func checkTenant(tenant string) *messages.CommandResult {
	switch {
	case core.CheckOwner(tenant) != nil:
		return refusal.New("bad_tenant")
	case tenant == messages.RestoreTenant:
		return refusal.New("reserved", "name", tenant)
	}
	return nil
}

// checkTarget is checkPath for a new file. Files that release 0.1 has stored in the reserved directory can still be
// moved out of it, or deleted.
func (c *State) checkTarget(tenant, path string) *messages.CommandResult {
	refused := c.checkPath(tenant, path)
	if refused == nil && model.InRecordsDir(path) {
		return refusal.New("reserved", "name", model.RecordsDir)
	}
	return refused
}

// checkEncrypted rejects unencrypted content for a path whose rule encrypts. shares may be nil.
func (c *State) checkEncrypted(
	tenant, path string, extents []*messages.Extent, shares *messages.FileRow,
) *messages.CommandResult {
	// A rule can encrypt only once the cluster has a key.
	if len(c.ClusterRow.Keys) == 0 {
		return nil
	}
	rule := c.EncodingFor(tenant, path)
	if rule.GetEncrypt() && (anyPlain(extents) || (shares != nil && anyPlain(c.extentsFrom(shares, 0)))) {
		return refusal.New(model.ReasonEncryptionRequired, "prefix", rule.Prefix)
	}
	return nil
}

func anyPlain(extents []*messages.Extent) bool {
	for _, e := range extents {
		// The key 0 means unencrypted. An empty extent has nothing to encrypt.
		if e.Encoding.GetKey() == 0 && e.ContentBytes() > 0 {
			return true
		}
	}
	return false
}

// StoreVersion stores an admitted row as the current file or as an old version, as the row says. It changes neither
// the other versions nor the quota. replaced is the file that has been current at the path until now, or nil.
func (c *State) StoreVersion(a Admission, row, replaced *messages.FileRow) {
	row.Public = a.public
	row.Lock = a.lock
	c.assignDate(a, row, replaced)
	c.putVersion(a.tenant, a.path, row)
}

// StoreACL gives a stored version the admitted ACL.
func (c *State) StoreACL(a Admission, row *messages.FileRow) {
	row.Public = a.public
	c.SetFile(RowKey(a.tenant, a.path, row), row)
}

// StoreMarker adds a delete marker to a path that has no version, so that an old one can follow.
func (c *State) StoreMarker(e core.Entry, a Admission, tier uint32, stamp uint64) {
	marker := &messages.FileRow{
		DeleteMarker: true, Versioned: true, Tier: tier, ModifiedUnixMs: e.Cmd.ProposedUnixMs, StoredStamp: stamp,
	}
	c.SetVersion(marker, e.Index)
	c.Charge(a.tenant, marker, nil)
	c.putVersion(a.tenant, a.path, marker)
}

// putVersion stores an admitted row, a delete marker, or a current file that has become an old version.
func (c *State) putVersion(tenant, path string, row *messages.FileRow) {
	if row.Old() {
		// An old version ages from now on, but never from before an older one, so that older ones expire first.
		row.AgesFromMs = max(c.Clock.RunningMs, c.VersionBefore(tenant, path, row.VersionID()).GetAgesFromMs())
		// An old null version is stored under its id like any other. This row lets OldNull find that id.
		if !row.Versioned {
			c.Set(nullKey(tenant, path), table.Hex(row.VersionID(), 16))
		}
	}
	c.SetFile(RowKey(tenant, path, row), row)
}

// assignDate sets the date of a row that is about to be stored. replaced is the current file of its path, or nil.
func (c *State) assignDate(a Admission, row, replaced *messages.FileRow) {
	tenant := a.tenant
	path := a.path
	// The stored path of a release's file never gets other content. An old version arrives only in a restore.
	if !c.Since(model.Version02) || tenant == model.SystemTenant || SpaceOf(path) == releasedBegin ||
		row.ReplacedStamp != 0 {
		return
	}
	previous := dates.Of(replaced)
	switch {
	// A marker is never read, but S3 clients that sort versions by time must not find it before the file that it hides.
	case row.DeleteMarker:
		dates.Set(row, dates.Later(dates.Of(row), previous))
	case replaced == nil:
		key, hash := vacatedKey(FileKey(tenant, path))
		bucket, _ := c.Value(key)
		if last := dates.Bucket(bucket).Last(hash, c.ProposedUnixMs); !a.keepsDate || last != (dates.Date{}) {
			dates.Set(row, dates.Next(last, c.ProposedUnixMs))
		}
	// The same version is stored again, as in another tier.
	case row.VersionID() == replaced.VersionID() && !messages.Differ(row, replaced):
		dates.Set(row, previous)
	default:
		dates.Set(row, dates.Next(previous, c.ProposedUnixMs))
	}
}

// NoteVacated must follow the removal of a file row. If that was a current file, it keeps its date for the next file at
// its path.
func (c *State) NoteVacated(key, value string) {
	// The keys of old versions, staged files and the files of releases have a character before the slash of the path.
	tenant, path, _ := strings.Cut(key[len(table.PrefixFile):], "\x00")
	if !c.Since(model.Version02) || tenant == model.SystemTenant || !strings.HasPrefix(path, "/") {
		return
	}
	at, hash := vacatedKey(key)
	bucket, _ := c.Value(at)
	c.Set(at, string(dates.Bucket(bucket).With(hash, dates.Of(c.DecodeFile(key, value)), c.ProposedUnixMs)))
}

// vacatedKey returns the key of the dates.Bucket for the key of a file, and the file's hash in it.
func vacatedKey(fileKey string) (key string, hash uint64) {
	hash = xxhash.Sum64String(fileKey)
	return table.PrefixVacated + table.Hex(hash%dates.Buckets, 3), hash
}
