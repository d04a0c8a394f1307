package simtest

import (
	"bytes"
	"math"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// markWriters store a mark, and return the reads that must show it from then on. A new kind of read needs one.
var markWriters = []func(n *siteNode, mark string) ([]messages.Headed, error){
	markFile, markLinkedFile, markVersioning, markLifecycle, markEncoding, markAccess, markKey, markBucket, markUpload,
	markPart, markUploadLease, markStaging, markRelease, markXetEntry, markDueMove, markDueRecord, markRename,
	markFeed, markWebhook, markChange, markImage,
}

func markedDir(mark string) string { return "/models/" + mark + "/" }

func tenantQuery[R any](kind messages.QueryFor[R]) messages.Headed {
	return messages.NewQuery(clientTenant, kind)
}

func expiryRule(dir string) *messages.SetLifecycle {
	return &messages.SetLifecycle{
		Tenant: clientTenant, Prefix: dir, Rules: []*messages.LifecycleRule{{Prefix: dir, ExpireAfterSeconds: 3600}},
	}
}

// markFile stores a versioned file that has a manifest.
func markFile(n *siteNode, mark string) ([]messages.Headed, error) {
	dir, path, size := markedDir(mark), markedDir(mark)+"file", 5*model.MaxExtentBytes>>n.config.Shrink
	if _, err := markVersioning(n, mark); err != nil {
		return nil, err
	}
	r, err := n.edge.Put(n.ctx, &model.PutRequest{
		Tenant: clientTenant, Path: path, ContentType: "text/" + mark,
		Size: -1, Body: bytes.NewReader(make([]byte, size)),
	})
	if err != nil {
		return nil, err
	}
	return []messages.Headed{
		&messages.Stat{Tenant: clientTenant, Path: path},
		&messages.Stat{Tenant: clientTenant, Path: path, VersionId: r.Result.Version},
		&messages.ReadManifest{Tenant: clientTenant, Path: path, Version: r.Result.Version},
		&messages.DescribeVolumes{Volumes: []uint64{r.Volumes[len(r.Volumes)-1].Id}},
		messages.NewQuery("", &messages.HeldFilesQuery{Volumes: []uint64{r.Volumes[len(r.Volumes)-1].Id}}),
		&messages.List{Tenant: clientTenant, Prefix: dir},
		&messages.List{Tenant: clientTenant, Prefix: dir, Of: messages.List_VERSIONS},
		&messages.List{Tenant: clientTenant, Prefix: dir, Of: messages.List_MOMENT, AtUnixUs: math.MaxInt64},
		tenantQuery(&messages.EffectQuery{Prefix: dir, Change: expiryRule(dir)}),
	}, nil
}

func markRename(n *siteNode, mark string) ([]messages.Headed, error) {
	from := markedDir(mark) + "file"
	if _, err := markFile(n, mark); err != nil {
		return nil, err
	}
	found, err := n.edge.Stat(n.ctx, clientTenant, from, false)
	if err == nil {
		_, err = n.edge.Move(n.ctx, clientTenant, from, from+".renamed", false)
	}
	return []messages.Headed{tenantQuery(&messages.RenamedQuery{Origin: found.GetRow().OriginAt(from)})}, err
}

func markLinkedFile(n *siteNode, mark string) ([]messages.Headed, error) {
	_, err := n.putBytes(model.PutRequest{Path: linkedDir + mark, ContentType: "text/" + mark}, []byte(mark))
	return []messages.Headed{
		&messages.Stat{Tenant: clientTenant, Path: linkedDir + mark},
		&messages.ReadLink{
			Ref: &messages.LinkRef{Name: linkName}, Query: &messages.LinkQuery{Of: messages.LinkQuery_FILES},
		},
	}, err
}

func markVersioning(n *siteNode, mark string) ([]messages.Headed, error) {
	d := &directory{prefix: markedDir(mark), versioned: true}
	return []messages.Headed{tenantQuery(&messages.VersioningQuery{Prefix: d.prefix})}, d.setVersioning(n)
}

func markLifecycle(n *siteNode, mark string) ([]messages.Headed, error) {
	_, err := n.edge.SetLifecycle(n.ctx, expiryRule(markedDir(mark)))
	return []messages.Headed{tenantQuery(&messages.LifecycleQuery{Prefix: "/"})}, err
}

func markEncoding(n *siteNode, mark string) ([]messages.Headed, error) {
	compress := func(dir string) *messages.SetEncoding {
		return &messages.SetEncoding{Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: dir, Compress: true}}
	}
	_, err := n.edge.SetEncoding(n.ctx, compress(markedDir(mark)))
	return []messages.Headed{
		tenantQuery(&messages.EncodingQuery{}),
		tenantQuery(&messages.EncodingPreviewQuery{Change: compress("/other/")}),
	}, err
}

func markAccess(n *siteNode, mark string) ([]messages.Headed, error) {
	principal := &messages.AccessRow{
		Name: mark, Id: n.Random(), Kind: &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{}},
	}
	err := n.edge.ChangeAccess(n.ctx, &messages.ChangeAccess{Put: []*messages.AccessRow{principal}})
	return []messages.Headed{tenantQuery(&messages.AccessQuery{})}, err
}

func markKey(n *siteNode, mark string) ([]messages.Headed, error) {
	key := &messages.KeyVersion{Name: mark, Version: 1, Id: n.Random()}
	err := n.edge.ChangeKey(n.ctx, &messages.ChangeKey{Activate: key})
	return []messages.Headed{&messages.ClusterStatus{Select: &messages.VolumeSelection{}}}, err
}

func markBucket(n *siteNode, mark string) ([]messages.Headed, error) {
	err := n.edge.ChangeBucket(n.ctx,
		&messages.ChangeBucket{Tenant: clientTenant, Name: mark, Row: &messages.BucketRow{}})
	return []messages.Headed{tenantQuery(&messages.BucketsQuery{})}, err
}

func markUpload(n *siteNode, mark string) ([]messages.Headed, error) {
	u := &multipart.Upload{Store: n.edge, Tenant: clientTenant, Name: mark}
	_, err := u.Begin(n.ctx, multipart.Target{File: &messages.FileAttributes{Path: markedDir(mark) + "file", Tier: 1}})
	return []messages.Headed{tenantQuery(&messages.UploadsQuery{NamePrefix: mark})}, err
}

func markPart(n *siteNode, mark string) ([]messages.Headed, error) {
	if _, err := markUpload(n, mark); err != nil {
		return nil, err
	}
	// Without the upload's id, the answer would include the upload's row, which has the mark even if the part is
	// missing.
	u := &multipart.Upload{Store: n.edge, Tenant: clientTenant, Name: mark}
	if err := u.Find(n.ctx); err != nil {
		return nil, err
	}
	_, err := n.putBytes(model.PutRequest{Path: "/part", Placed: 1, Part: &model.Part{Upload: mark, Name: mark}}, nil)
	return []messages.Headed{tenantQuery(&messages.PartsQuery{Upload: u.Ref("")})}, err
}

func markUploadLease(n *siteNode, mark string) ([]messages.Headed, error) {
	if _, err := markUpload(n, mark); err != nil {
		return nil, err
	}
	upload := &messages.MultipartRef{Name: mark}
	_, err := n.edge.ChangeMultipart(n.ctx, &messages.ChangeMultipart{
		Tenant: clientTenant, Upload: upload, Action: messages.ChangeMultipart_LEASE,
		Lease: &messages.UploadLease{Name: mark, Holder: 1, TermMs: 60_000},
	})
	return []messages.Headed{tenantQuery(&messages.UploadLeaseQuery{Upload: upload, Name: mark})}, err
}

func markStaging(n *siteNode, mark string) ([]messages.Headed, error) {
	_, err := n.releases().Stage(n.ctx, markedDir(mark))
	return []messages.Headed{tenantQuery(&messages.StagingsQuery{})}, err
}

func markRelease(n *siteNode, mark string) ([]messages.Headed, error) {
	dir := markedDir(mark)
	if _, err := n.putBytes(model.PutRequest{Path: dir + "file"}, []byte(mark)); err != nil {
		return nil, err
	}
	_, err := n.releases().Publish(n.ctx, releases.Publication{Directory: dir, Name: mark})
	return []messages.Headed{
		&messages.List{
			Tenant: clientTenant, Prefix: dir, Of: messages.List_RELEASE_FILES, Release: mark, ReleaseDirectory: dir,
		},
		tenantQuery(&messages.ReleaseQuery{Directory: dir, Ref: model.LatestRelease}),
		tenantQuery(&messages.ReleasesQuery{Directory: dir}),
		tenantQuery(&messages.CurrentReleasesQuery{Prefix: dir}),
		tenantQuery(&messages.ReleaseDirectoriesQuery{Prefix: dir, Limit: 1}),
		tenantQuery(&messages.ReleaseRowsQuery{}),
		messages.NewQuery("", &messages.AuditOutboxQuery{}),
	}, err
}

// markImage requests an image. It stays pending, because the world has no mover.
func markImage(n *siteNode, mark string) ([]messages.Headed, error) {
	dir := markedDir(mark)
	if _, err := markRelease(n, mark); err != nil {
		return nil, err
	}
	r, err := n.releases().Get(n.ctx, dir, mark)
	if err == nil {
		_, err = n.images().Request(n.ctx, r)
	}
	return []messages.Headed{
		tenantQuery(&messages.ImageQuery{Directory: dir, Key: r.GetKey()}),
		tenantQuery(&messages.RepositoryQuery{Directory: dir}),
		messages.NewQuery("", &messages.PendingImagesQuery{}),
	}, err
}

func markXetEntry(n *siteNode, mark string) ([]messages.Headed, error) {
	area, err := n.releases().StagePrivately(n.ctx, markedDir(mark))
	if err == nil {
		err = n.edge.SetXetEntry(n.ctx,
			&messages.SetXetEntry{Tenant: clientTenant, Name: mark, Row: &messages.XetEntryRow{ListArea: area}})
	}
	return []messages.Headed{tenantQuery(&messages.XetEntriesQuery{NamePrefix: mark})}, err
}

// markDueMove makes a file due for another tier. It stays due, because the world has no mover.
func markDueMove(n *siteNode, mark string) ([]messages.Headed, error) {
	d := &directory{prefix: markedDir(mark), moveTo: model.TierImportant}
	if err := d.setLifecycle(n); err != nil {
		return nil, err
	}
	_, err := n.putBytes(model.PutRequest{Path: d.prefix + "file"}, []byte(mark))
	return []messages.Headed{messages.NewQuery("", &messages.DueMovesQuery{})}, err
}

// markDueRecord makes a file due for a rewrite.
func markDueRecord(n *siteNode, mark string) ([]messages.Headed, error) {
	dir := markedDir(mark)
	if _, err := n.putBytes(model.PutRequest{Path: dir + "file"}, []byte(mark)); err != nil {
		return nil, err
	}
	_, err := markEncoding(n, mark)
	query := &messages.RecordsQuery{After: namespace.FileKey(clientTenant, dir)}
	return []messages.Headed{messages.NewQuery("", query)}, err
}

func markFeed(n *siteNode, mark string) ([]messages.Headed, error) {
	_, err := n.edge.SetFeed(n.ctx,
		&messages.SetFeed{Tenant: clientTenant, Prefix: markedDir(mark), MaxBytes: feed.MinBytes})
	return []messages.Headed{tenantQuery(&messages.FeedsQuery{Prefix: markedDir(mark)})}, err
}

func markWebhook(n *siteNode, mark string) ([]messages.Headed, error) {
	target := &messages.AccessRow{
		Tenant: clientTenant, Name: mark, Id: n.Random(),
		Kind: &messages.AccessRow_Webhook{Webhook: &messages.WebhookRow{Url: "https://receiver/", Sealed: []byte("x")}},
	}
	_, err := n.edge.ChangeWebhooks(n.ctx, &messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Set{Set: &messages.SetWebhook{Target: target, Prefix: "/models/"}},
	})
	return []messages.Headed{messages.NewQuery("", &messages.SubscriptionsQuery{Tenant: clientTenant})}, err
}

// markChange uses a feed without the mark in its prefix, because even an empty page names its feed.
func markChange(n *siteNode, mark string) ([]messages.Headed, error) {
	dir := markedDir(mark)
	if _, err := n.edge.SetFeed(n.ctx, &messages.SetFeed{Tenant: clientTenant, Prefix: "/models/"}); err != nil {
		return nil, err
	}
	end, err := messages.Ask(n.ctx, n.edge, clientTenant, &messages.ChangesQuery{Prefix: dir})
	if err != nil {
		return nil, err
	}
	_, err = n.putBytes(model.PutRequest{Path: dir + "file"}, []byte(mark))
	return []messages.Headed{tenantQuery(&messages.ChangesQuery{Prefix: dir, After: end.Cursor})}, err
}

// markLostFile renames a file whose content is lost.
func (s *readSeed) markLostFile(n *siteNode, mark string) ([]messages.Headed, error) {
	from := s.lost[0]
	s.lost = s.lost[1:]
	_, err := n.edge.Move(n.ctx, clientTenant, from, "/cache/"+mark, false)
	return []messages.Headed{&messages.FindAffected{Tenant: clientTenant, Rows: 2048, Limit: model.MaxListLimit}}, err
}
