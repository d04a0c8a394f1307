package s3

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"tiercel/cluster/encoding"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/internal/data/multipart/multiparttest"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// rowStore keeps the rows of files by tenant and path, and no content.
type rowStore struct {
	multiparttest.Uploads
	releases.Store
	mu            sync.Mutex
	rows          map[string]*messages.FileRow
	buckets       map[string]*bucketRow     // by tenant/name
	rules         []*messages.LifecycleRule // of all tenants
	encodings     []*messages.EncodingRule  // of all tenants
	released      []string                  // directories with releases, and staging areas
	writes, lists uint64
	change        *messages.ChangeVersion   // the last one
	composed      *messages.ComposeFile     // the last one
	versioning    []*messages.VersioningRow // the last one that was set
	unavailable   string                    // a path whose stat fails
	beforePut     func(*model.PutRequest) error
	used          []string // the paths whose content was opened
	offered       []string // the paths whose records a part may have shared
	open          int      // readers of content that have not been closed
	afterList     func()   // called once, between the next list and its reply
	feeds         []*messages.SetFeed
	subscriptions []*messages.BucketTarget                 // of any bucket
	oldVersion    bool                                     // the cluster's version has no webhooks
	list          func(*messages.List) *messages.ListReply // answers instead of the rows, if it is not nil
}

func (s *rowStore) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	size, err := io.Copy(io.Discard, req.Body)
	if err != nil {
		return nil, err
	}
	if then := s.beforePut; then != nil {
		if err := then(req); err != nil {
			return nil, err
		}
	}
	old := s.rows[req.Tenant+req.Path]
	if (req.MustNotExist && old != nil) || (req.IfMatch && !slices.Contains(req.Versions, old.GetVersion())) {
		return nil, model.Errorf(model.CodePreconditionFailed, "put", "another version")
	}
	s.writes++
	row := &messages.FileRow{
		Version: s.writes, Meta: map[string]string{}, ModifiedUnixMs: int64(s.writes) * 1000, SizeBytes: uint64(size),
		Tier:      uint32(cmp.Or(req.Tier, req.Placed, defaultTiers.For(req.Path))),
		TierAsked: uint32(req.Tier), ContentType: req.ContentType, Public: req.Public,
		Digests: messages.DigestsOf(req.Digests), Encryption: messages.StoredEncryption(req.Encryption),
	}
	maps.Copy(row.Meta, req.Meta)
	if req.Late != nil {
		row.Digests = messages.DigestsOf(req.Late())
	}
	if req.Part != nil {
		return s.PutPart(req, row)
	}
	s.rows[req.Tenant+req.Path] = row
	return &messages.PutReply{Row: row}, nil
}

func (s *rowStore) StatVersion(_ context.Context, tenant, path string, _ uint64, _ bool) (*messages.StatReply, error) {
	if path == s.unavailable {
		return nil, model.Errorf(model.CodeUnavailable, "stat", "no answer")
	}
	if row := s.rows[tenant+path]; row != nil {
		return &messages.StatReply{Row: row}, nil
	}
	return nil, model.Errorf(model.CodeNotFound, "stat", "no such file")
}

// Content returns zeros.
func (s *rowStore) Content(
	ctx context.Context, _, path string, f *messages.FileRow, _, n uint64,
) (io.ReadCloser, error) {
	s.used = append(s.used, path)
	if f.NeedsCustomerKey() && model.CustomerKeyOf(ctx) == nil {
		return nil, model.Errorf(model.CodeInternal, "read", "no key")
	}
	s.open++
	return &pinnedContent{Reader: bytes.NewReader(make([]byte, n)), close: func() { s.open-- }}, nil
}

// pinnedContent stands for a reader that holds a pin until it is closed.
type pinnedContent struct {
	io.Reader
	close func()
}

func (c *pinnedContent) Close() error {
	c.close()
	return nil
}

func (s *rowStore) Delete(
	_ context.Context, tenant, path string, _ *messages.Conditions,
) (*messages.CommandResult, error) {
	s.mu.Lock() // only DeleteObjects calls the store from several goroutines
	defer s.mu.Unlock()
	s.writes++
	delete(s.rows, tenant+path)
	return &messages.CommandResult{}, nil
}

func (s *rowStore) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	if q.GetUploads() != nil || q.GetParts() != nil {
		return s.Uploads.Query(ctx, q)
	}
	s.mu.Lock()
	defer s.endRead()
	dirs := func(prefix string, staged bool) []string {
		return slices.DeleteFunc(slices.Clone(s.released), func(dir string) bool {
			return !strings.HasPrefix(dir, prefix) || staged != (model.StagingOf(dir) != "")
		})
	}
	reply := &messages.QueryReply{}
	switch k := q.Kind.(type) {
	case *messages.Query_Versioning:
		reply.Versioning = &messages.VersioningRules{Rules: s.versioning}
	case *messages.Query_Subscriptions:
		if s.oldVersion {
			return nil, model.Errorf(model.CodeConflict, "upgrade", "this needs another cluster version")
		}
		reply.Subscriptions = s.subscriptionAfter(k.Subscriptions.After)
	case *messages.Query_Release:
		return nil, model.Errorf(model.CodeNotFound, "query", "none").With(model.DetailReason, model.ReasonNoRelease)
	case *messages.Query_Stagings:
		reply.Stagings = &messages.StagingsPage{Areas: dirs(k.Stagings.Prefix, true)}
	case *messages.Query_ReleaseDirectories:
		reply.ReleaseDirectories = &messages.ReleaseDirectories{Directories: dirs(k.ReleaseDirectories.Prefix, false)}
	case *messages.Query_Buckets:
		page := &messages.BucketsPage{}
		for _, key := range slices.Sorted(maps.Keys(s.buckets)) {
			if strings.HasPrefix(key, q.Tenant+"/"+k.Buckets.NamePrefix) && path.Base(key) > k.Buckets.After {
				page.Buckets = append(page.Buckets, &messages.NamedBucket{Name: path.Base(key), Row: s.buckets[key]})
			}
		}
		if len(page.Buckets) > 2 {
			page.Buckets, page.Next = page.Buckets[:2], page.Buckets[1].Name
		}
		reply.Buckets = page
	}
	return reply, nil
}

func (s *rowStore) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	s.mu.Lock()
	defer s.endRead()
	reply := &messages.ListReply{}
	for _, name := range slices.Sorted(maps.Keys(s.rows)) {
		if strings.HasPrefix(name, req.Tenant+req.Prefix) {
			reply.Files = append(reply.Files, &messages.ListedFile{Path: name[len(req.Tenant):], Row: s.rows[name]})
		}
	}
	if req.Of == messages.List_FILES && req.DirectoryFile != "" {
		reply.Files = slices.DeleteFunc(reply.Files, func(f *messages.ListedFile) bool { return f.Path <= req.After })
		if n := int(req.Limit); n > 0 && len(reply.Files) > n {
			reply.Files, reply.Next = reply.Files[:n], reply.Files[n-1].Path
		}
	}
	if s.list != nil {
		reply = s.list(req)
	}
	return reply, nil
}

// endRead counts a listing or a query, unlocks the store, and calls afterList.
func (s *rowStore) endRead() {
	s.lists++
	s.mu.Unlock()
	if then := s.afterList; then != nil {
		s.afterList = nil
		then()
	}
}

func (s *rowStore) ChangeVersion(_ context.Context, m *messages.ChangeVersion) (*messages.CommandResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.change = m
	s.writes++
	if m.Action == messages.ChangeVersion_SET_META {
		s.rows[m.Tenant+m.Path].Meta[m.MetaName] = m.MetaValue
	} else if m.Action == messages.ChangeVersion_SET_ACL {
		s.rows[m.Tenant+m.Path].Public = m.Public
	}
	return &messages.CommandResult{}, nil
}

func (s *rowStore) ChangeMultipart(ctx context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	s.writes++
	return s.Uploads.ChangeMultipart(ctx, m)
}

func (s *rowStore) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	if m.Upload != nil {
		if err := s.EndUpload(m.File.Tenant, m.Upload); err != nil {
			return nil, err
		}
	}
	s.composed = m
	s.writes++
	s.rows[m.File.Tenant+m.File.Path] = &messages.FileRow{Version: s.writes}
	s.rows[m.File.Tenant+m.File.Path].SetAttributes(m.File)
	return &messages.CommandResult{Version: s.writes}, nil
}

func (s *rowStore) ChangeBucket(_ context.Context, m *messages.ChangeBucket) error {
	key := m.Tenant + "/" + m.Name
	if m.IfVersion != nil && *m.IfVersion != s.buckets[key].GetVersion() {
		return model.Errorf(model.CodePreconditionFailed, "change bucket", "another version")
	}
	if s.buckets == nil {
		s.buckets = map[string]*bucketRow{}
	}
	s.writes++
	delete(s.buckets, key)
	if m.Row != nil {
		m.Row.Version, m.Row.CreatedUnixMs = s.writes, cmp.Or(m.Row.CreatedUnixMs, int64(s.writes)*1000)
		s.buckets[key] = m.Row
	}
	return nil
}

func (s *rowStore) SetVersioning(_ context.Context, m *messages.SetVersioning) error {
	s.versioning = []*messages.VersioningRow{{Prefix: m.Prefix, State: m.State, Lock: m.Lock}}
	s.writes++
	return nil
}

func (*rowStore) Extents(_ context.Context, _, _ string, row *messages.FileRow) ([]*messages.Extent, error) {
	return row.Extents, nil
}

// BeginMultipart knows all keys except "unknown". Its rules encrypt only with the default key.
func (s *rowStore) BeginMultipart(ctx context.Context, m *messages.ChangeMultipart) (*messages.FileRow, error) {
	if m.File.Encryption.GetKeyName() == "unknown" {
		return nil, model.Errorf(model.CodeInvalidArgument, "find key", "no such key")
	}
	if m.File.Encryption == nil && encoding.For(s.encodings, m.File.Path).GetEncrypt() {
		m.File.Encryption = messages.StoredEncryption(model.Encryption{Mode: model.WithDefaultKey})
	}
	m.Action = messages.ChangeMultipart_BEGIN
	m.File.Tier = cmp.Or(m.File.Tier, uint32(defaultTiers.For(m.File.Path)))
	row := &messages.FileRow{}
	row.SetAttributes(m.File)
	_, err := s.ChangeMultipart(ctx, m)
	return row, err
}

// ShareableExtents finds none, because the store has no content.
func (s *rowStore) ShareableExtents(
	_ context.Context, req *model.PutRequest, _ *messages.FileRow, _ uint64,
) ([]*messages.Extent, uint64) {
	s.offered = append(s.offered, req.CopyOf.Path)
	return nil, 0
}

var defaultTiers = tier.NewTable(tier.DefaultRows())

func (*rowStore) PlaceClass(_ context.Context, path string, class model.Tier) (asked, placed model.Tier, err error) {
	asked, placed = license.PlaceClass(nil, path, class)
	return asked, placed, nil
}
