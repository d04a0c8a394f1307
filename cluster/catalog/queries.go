package catalog

import (
	"time"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Page answers every kind of List.
func (c *Catalog) Page(m *messages.List) *messages.ListReply {
	c.state.BeginWork()
	switch {
	case m.Of == messages.List_ACCESS:
		page := c.state.Access().Page(m.AfterVersion)
		page.Nodes = uint32(len(c.state.WorkerByNode))
		return &messages.ListReply{Access: page}
	case m.Of == messages.List_STAGINGS:
		areas, next := c.state.Stagings(m.Tenant, m.Prefix, m.After)
		return &messages.ListReply{Prefixes: areas, Next: next}
	case m.Of == messages.List_ENCODING:
		return c.state.EncodingPage(m)
	case m.Of == messages.List_BUCKETS:
		return c.state.BucketPage(m)
	case m.Of == messages.List_UPLOADS:
		return c.state.UploadPage(m)
	case m.Of == messages.List_RECORDS:
		return c.state.RecordsPage(m)
	case m.Of == messages.List_PARTS:
		return c.state.PartPage(m)
	case m.Of >= messages.List_RELEASES:
		return c.state.ReleasePage(m)
	case m.Of >= messages.List_LIFECYCLE:
		return c.state.LifecyclePage(m)
	}
	return c.state.FilePage(m)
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

	// package uploads
	HasSession(id uint64) bool
	HasUpload(id uint64) bool
	Session(id uint64) (*messages.SessionRow, bool)
	StagedByLimited() []*messages.StagedUpload

	// package releases
	Releases(tenant string, dir string) (all []*messages.Release)

	// package links
	ReadLink(ref *messages.LinkRef, q *messages.LinkQuery, now int64) (*messages.LinkPage, error)

	// package expiry
	Evictable() bool
	ExpireAfter() time.Duration
}

// FileLookups are the reads of single files. See package namespace.
type FileLookups interface {
	Extents(row *messages.FileRow) []*messages.Extent
	Manifest(id uint64, first uint64, most int) []*messages.Extent
	Part(tenant string, ref *messages.MultipartRef) *messages.FileRow
	Newest(tenant string, path string) *messages.FileRow
	Version(tenant string, path string, id uint64) *messages.FileRow
}
