package catalog

import (
	"time"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Page answers a List.
func (c *Catalog) Page(m *messages.List) *messages.ListReply {
	c.state.BeginWork()
	if m.Of == messages.List_RELEASE_FILES {
		return c.state.ReleaseFilePage(m)
	}
	return c.state.FilePage(m)
}

// Query answers every kind of Query. messages/queries.proto describes them.
func (c *Catalog) Query(q *messages.Query) *messages.QueryReply {
	s := &c.state
	r := &messages.QueryReply{}
	s.BeginWork()
	var err error
	switch k := q.Kind.(type) {
	case *messages.Query_Versioning:
		r.Versioning = s.VersioningRules(q.Tenant, k.Versioning)
	case *messages.Query_Renamed:
		r.Renamed = s.Renamed(q.Tenant, k.Renamed)
	case *messages.Query_Lifecycle:
		r.Lifecycle = s.LifecyclePage(q.Tenant, k.Lifecycle)
	case *messages.Query_Effect:
		r.Effect, err = s.EffectPage(q.Tenant, k.Effect)
	case *messages.Query_DueMoves:
		r.DueMoves = s.DueMovesPage(k.DueMoves)
	case *messages.Query_Encoding:
		r.Encoding = table.Encodings.Get(s, q.Tenant)
	case *messages.Query_EncodingPreview:
		r.Encoding, err = s.PreviewEncoding(k.EncodingPreview)
	case *messages.Query_Records:
		r.Records = s.RecordsPage(k.Records)
	case *messages.Query_HeldFiles:
		r.HeldFiles = s.HeldFilesPage(k.HeldFiles)
	case *messages.Query_Access:
		r.Access = s.Access().Page(k.Access.AfterVersion)
		r.Access.Nodes = uint32(len(s.WorkerByNode))
	case *messages.Query_AuditOutbox:
		r.AuditOutbox = s.AuditOutboxPage()
	case *messages.Query_Changes:
		r.Changes, err = s.ChangesPage(q.Tenant, k.Changes)
	case *messages.Query_Feeds:
		r.Feeds = s.FeedsPage(q.Tenant, k.Feeds)
	case *messages.Query_Subscriptions:
		r.Subscriptions = s.SubscriptionsPage(k.Subscriptions)
	case *messages.Query_Buckets:
		r.Buckets = s.BucketsPage(q.Tenant, k.Buckets)
	case *messages.Query_Uploads:
		r.Uploads = s.UploadsPage(q.Tenant, k.Uploads)
	case *messages.Query_Parts:
		r.Parts, err = s.PartsPage(q.Tenant, k.Parts)
	case *messages.Query_UploadLease:
		r.UploadLease, err = s.UploadLease(q.Tenant, k.UploadLease)
	case *messages.Query_XetEntries:
		r.XetEntries = s.XetEntriesPage(q.Tenant, k.XetEntries)
	case *messages.Query_Stagings:
		r.Stagings = s.StagingsPage(q.Tenant, k.Stagings)
	case *messages.Query_Release:
		r.Release, err = s.QueryRelease(q.Tenant, k.Release)
	case *messages.Query_Releases:
		r.Releases = s.ReleasesPage(q.Tenant, k.Releases)
	case *messages.Query_CurrentReleases:
		r.Releases = s.CurrentReleasesPage(q.Tenant, k.CurrentReleases)
	case *messages.Query_ReleaseDirectories:
		r.ReleaseDirectories = s.ReleaseDirectories(q.Tenant, k.ReleaseDirectories)
	case *messages.Query_Image:
		r.Image = s.FindImage(q.Tenant, k.Image)
	case *messages.Query_Repository:
		r.Repository = s.RepositoryPage(q.Tenant, k.Repository)
	case *messages.Query_PendingImages:
		r.PendingImages = s.PendingImagesPage(k.PendingImages)
	case *messages.Query_ReleaseRows:
		r.ReleaseRows = s.ReleaseRowsPage(q.Tenant, k.ReleaseRows)
	default:
		err = model.Errorf(model.CodeInternal, "query", "the catalog cannot answer %T", k)
	}
	r.Error = messages.FromError(err)
	return r
}

// AccessTotals returns the sums over the access table.
func (c *Catalog) AccessTotals() *messages.AccessTotals { return c.state.Access().Totals() }

// Queries are the reads that the layers offer to users of a catalog. Each is documented in its layer.
type Queries interface {
	FileLookups

	// package table
	Applied() uint64
	Err() error
	Work() table.Work

	// package core
	Cluster() *messages.ClusterRow
	Events(q *messages.EventQuery) *messages.EventPage
	Expiry() *messages.ExpiryRow

	// package storage
	Jobs() []*messages.JobRow
	OpenVolumes() []*messages.VolumeRow
	ReadState(disk string) messages.WorkerState
	UnreadableVolumes() []*messages.VolumeRow
	Volume(id uint64) (*messages.VolumeRow, bool)
	VolumeChanges(at *messages.VolumeCursor, limit int) ([]*messages.VolumeRow, *messages.VolumeChanges)
	VolumeTotals(nodes []string) *messages.VolumeTotals
	Volumes() []*messages.VolumeRow
	VolumesOn(nodes ...string) []*messages.VolumeRow
	Worker(node string) (*messages.WorkerRow, bool)
	Workers() (nodes []string, rows []*messages.WorkerRow)

	// package namespace
	BeginSurvey()
	Limited() []string
	List(tenant string, prefix string, delimiter string, after string, limit int) (files []*messages.ListedFile,
		prefixes []string, next string)
	LiveRecords(volumes []uint64, after string, rows int) (found []*messages.NamedExtent, next string)
	MarkedRecords(volumes []uint64, after string, rows int) (found []*messages.NamedExtent, next string)
	Miscounted() []*messages.UsageDifference
	Raises(tenant string, path string, fileTier uint32, size uint64) (row *messages.TenantRow, more int64)
	RemovedAt() uint64
	Reviewing() bool
	RulesVersion(tenant string) uint64
	Stat(tenant string, path string) (*messages.FileRow, bool)
	Survey(rows int) (done bool, ok bool)
	SurveyResult() (tenants uint64, files uint64, differences []*messages.UsageDifference)
	Tenant(name string) (*messages.TenantRow, bool)
	Tenants(after string, most int, limitedOnly bool) (tenants []*messages.NamedTenant, next string)
	TierUse() []*messages.TierUse
	Totals() *messages.TenantRow

	// package versions
	Rules(tenant string, prefix string) (rules []*messages.VersioningRow)

	// package feeds
	ChangedFeeds(since *messages.LogPosition) *messages.AwaitChangesReply

	// package uploads
	HasSession(id uint64) bool
	HasUpload(id uint64) bool
	Session(id uint64) (*messages.SessionRow, bool)
	StagedByLimited() []*messages.StagedUpload

	// package releases
	Releases(tenant string, dir string) (all []*messages.Release)
	ImagesPending() bool

	// package links
	ReadLink(ref *messages.LinkRef, q *messages.LinkQuery, now int64) (*messages.LinkPage, error)

	// package expiry
	Evictable() bool
	MovesDue() bool
	ExpireAfter() time.Duration
}

// FileLookups are the reads of single files. See package namespace.
type FileLookups interface {
	Extents(row *messages.FileRow) []*messages.Extent
	Manifest(id uint64, first uint64, most int) []*messages.Extent
	ManifestRange(file *messages.FileRow, from, to uint64, most int) (extents []*messages.Extent, start uint64)
	Part(tenant string, ref *messages.MultipartRef) *messages.FileRow
	Newest(tenant string, path string) *messages.FileRow
	Version(tenant string, path string, id uint64) *messages.FileRow
}
