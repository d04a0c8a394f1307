package catalog_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has the random commands for files, versions, rules, releases and links.

func (s *randomSite) dir() string {
	if staging := s.anyKey("S/" + s.tenant + "\x00"); staging != "" && s.oneIn(8) {
		return staging
	}
	return oneOf(s, siteDirs...)
}

func (s *randomSite) path() string {
	return s.dir() + oneOf(s, "a", "a", "a", "a2", "a2", "d", model.DirectoryMarker)
}

// stored returns a random file row whose key has one of the prefixes, or else an empty row.
func (s *randomSite) stored(prefixes ...string) (string, *messages.FileRow) {
	key := oneOf(s, s.ix.keysBelow(pathKey(s.tenant, oneOf(s, prefixes...)))...)
	_, name := namespace.SplitFileKey(key)
	return cmp.Or(name, s.path()), decodeRow("f", s.ix.rows[key]).(*messages.FileRow)
}

func (s *randomSite) lock() *messages.ObjectLock {
	period := 1000 * (1 + s.some(40))
	return &messages.ObjectLock{
		Mode: 1 + uint32(s.some(2)), UntilUnixMs: s.nowMs + int64(period), PeriodMs: period,
		LegalHold: oneOf(s, nil, nil, new(true), new(false)), HoldByAdmin: s.index%2 == 0,
	}
}

func (s *randomSite) attributes(name string) *messages.FileAttributes {
	tier := oneOf[uint32](s, 1, 1, 1, 1, 1, 2)
	if strings.HasPrefix(name, "/tmp/") {
		tier = 3
	}
	file := &messages.FileAttributes{
		Tenant: s.tenant, Path: name, Tier: tier, TierAsked: oneOf(s, 0, tier, tier), SizeBytes: 100 + s.some(100),
		Crc32C: s.rng.Uint32(), ContentType: fmt.Sprint("text/", s.index),
		Meta: map[string]string{"owner": strings.Repeat("o", oneOf(s, 1, 1, 1500)), model.MetaTags: decimal(s.index)},
	}
	file.Public, file.ReplayOf, file.Fingerprint = s.oneIn(2), s.some(3), s.index
	file.Encryption = map[uint64]*messages.Encryption{0: sseKMS, 3: sseKMS, 5: sseKMS, 7: sseC(1)}[s.index%23]
	hash := sha256.Sum256([]byte(file.ContentType))
	file.Digests = &messages.Digests{
		Md5: hash[:16], Parts: 2, ChecksumAlgorithm: "crc32", Checksum: decimal(s.index), Crc64: "AA==",
		Sha256: hash[:], PartsSha256: hash[:],
	}
	if s.oneIn(3) { // other content, like Zarr chunks
		file.SizeBytes, file.Crc32C = 100, 7
	}
	if s.oneIn(6) {
		file.Lock = s.lock()
	}
	return file
}

// content returns new extents for a file: inline, or for a manifest of one or two rows.
func (s *randomSite) content(file *messages.FileAttributes) []*messages.Extent {
	sizes := make([]uint64, oneOf(s, 1, 1, 1, 2, core.MaxInlineExtents+1))
	if s.oneIn(100) {
		sizes = make([]uint64, core.ManifestChunkExtents+1)
	}
	sizes[0] = file.SizeBytes
	return s.extents(s.openVolume(file.Tier), sizes...)
}

func (s *randomSite) write(file *messages.FileAttributes) *messages.CommandResult {
	return s.send(&messages.PutFile{File: file, Extents: s.content(file)})
}

func (s *randomSite) files() {
	name, row := s.stored("/m", "/m", "/")
	same := s.attributes(s.path())
	same.Tier, same.SizeBytes, same.Crc32C = row.Tier, row.SizeBytes, row.Crc32C
	switch s.some(15) {
	case 0:
		s.send(&messages.DeleteFile{
			Tenant: s.tenant, Path: oneOf(s, name, s.path()), Conditions: &messages.Conditions{MarkMissing: s.oneIn(2)},
		})
	case 1, 2:
		s.send(&messages.MoveFile{Tenant: s.tenant, From: name, To: s.path(), Overwrite: !s.oneIn(4)})
	case 3:
		s.send(&messages.MoveDirectory{Tenant: s.tenant, From: s.dir(), To: s.dir(), Overwrite: !s.oneIn(4)})
	case 4:
		s.send(&messages.PutFile{File: same, Shares: &messages.SharedContent{Path: name, VersionId: row.VersionID()}})
	case 5, 6: // a change of tier
		same.Path, same.Tier, same.Conditions = name, 1+uint32(s.some(3)), &messages.Conditions{SameContent: true}
		same.ContentType, same.ModifiedUnixMs, same.Lock = row.ContentType, row.ModifiedUnixMs, nil
		s.write(same)
	case 7: // a change of attributes
		same.Path = name
		s.send(&messages.ComposeFile{File: same, OwnVersion: row.Version})
	case 8:
		s.multipart()
	case 9:
		s.upload()
	case 10:
		s.bucket()
	default:
		s.write(s.attributes(s.path()))
	}
}

func (s *randomSite) upload() {
	s.session, _ = strconv.ParseUint(s.anyKey("s/"), 16, 64)
	file := s.attributes(s.path())
	extents := s.content(file)
	id := s.send(&messages.StageExtents{Tenant: s.tenant, Extents: extents[:1]}).Id
	begun := s.seq
	s.send(&messages.StageExtents{Tenant: s.tenant, Upload: id, First: 1, Extents: extents[1:]})
	switch s.some(4) {
	case 0:
		s.send(oneOf(s, &messages.AbortUpload{Upload: id}, &messages.AbortUpload{Begun: begun}))
	case 1, 2:
		s.send(&messages.CommitUpload{File: file, Upload: id, Extents: uint64(len(extents))})
	}
}

// history sends several commands for one version, so that each meets the fields that the others have set.
func (s *randomSite) history() {
	name, row := s.stored("/m", "~")
	for range 1 + s.some(4) {
		s.changeVersion(name, row)
	}
}

func (s *randomSite) changeVersion(name string, row *messages.FileRow) {
	m := &messages.ChangeVersion{
		Tenant: s.tenant, Path: name, VersionId: oneOf(s, row.VersionID(), row.Version, row.Version, model.NullVersion),
		Action:   messages.ChangeVersion_Action(1 + s.some(len(messages.ChangeVersion_Action_name)-1)),
		MetaName: oneOf(s, model.MetaTags, "/other"), MetaValue: oneOf(s, "", decimal(s.index)), Public: s.oneIn(2),
		Lock: s.lock(), SetRetention: s.oneIn(2), BypassGovernance: !s.oneIn(4),
	}
	for range 1 + s.some(3) {
		name, row := s.stored("~")
		m.Steps = append(m.Steps, &messages.ChangeVersion_Step{Path: name, VersionId: oneOf(s, 0, row.VersionID())})
	}
	s.send(m)
}

func (s *randomSite) lifecycleRules(prefix string) []*messages.LifecycleRule {
	seconds := func() uint64 { return oneOf[uint64](s, 0, 10, 60, 300) }
	rule := &messages.LifecycleRule{
		Prefix: prefix, ExpireAfterSeconds: seconds(), MoveToTier: 2, MoveAfterSeconds: seconds(), Evict: !s.oneIn(4),
		KeepVersionsSeconds: oneOf(s, nil, new(seconds())), RemoveDeleteMarkers: s.oneIn(2),
		AbortUploadsAfterSeconds: seconds(), Source: oneOf(s, nil, []byte("xml")), KeepReleases: uint32(s.some(3)),
	}
	rule.BuildImages = s.index%5 == 0
	if rule.GetKeepVersionsSeconds() != 0 && s.index%2 == 0 {
		rule.KeepNewestVersions = 1 + uint32(s.index%3)
	}
	return []*messages.LifecycleRule{rule}
}

func (s *randomSite) setVersioning(prefix string) {
	m := &messages.SetVersioning{
		Tenant: s.tenant, Prefix: prefix, State: oneOf(s, enabled, enabled, suspended, off), SetKeep: s.oneIn(4),
		KeepSeconds: s.some(60), ByAdmin: s.index%4 == 0,
	}
	if s.oneIn(4) {
		m.Lock = oneOf(s, &messages.LockRule{}, &messages.LockRule{Mode: uint32(model.Compliance), Seconds: 9})
	}
	s.send(m)
}

func (s *randomSite) rules() {
	prefix := oneOf(s, siteDirs...)
	switch s.some(9) {
	case 0, 1, 2:
		s.setVersioning(prefix)
	case 3: // Object lock ends most choices for a directory, so new ones are needed to try rules in every order.
		root := fmt.Sprint("/new", s.index)
		for range 20 {
			s.setVersioning(root + oneOf(s, "/", "/d/", "/d/e/"))
		}
	case 4, 5:
		prefix = oneOf(s, prefix, prefix, prefix[:len(prefix)-1])
		s.send(&messages.SetLifecycle{
			Tenant: s.tenant, Prefix: prefix, Below: s.oneIn(3), Rules: s.lifecycleRules(prefix)[s.some(4)/3:],
		})
		s.send(&messages.SetEncoding{
			Tenant: s.tenant, Rule: &messages.EncodingRule{
				Prefix: prefix, Compress: s.oneIn(2), Erasure: uint32(s.index%2) * uint32(model.SchemeOf(2, 2)),
			}, Remove: s.oneIn(3), ByAdmin: s.index%3 == 0,
		})
	case 6:
		s.send(&messages.Evict{Needs: []*messages.Evict_Need{{Disk: s.node(), Bytes: 1 + s.some(400)}}})
	default:
		s.nowMs += oneOf[int64](s, 0, 0, 0, -100_000, 100_000)
		if s.oneIn(30) {
			s.clock += 600 * link.TombstoneSeconds
		}
		s.send(&messages.Expire{})
	}
}

func (s *randomSite) releases() {
	m := &messages.ChangeRelease{
		Tenant: s.tenant, Directory: oneOf(s, "/m/d/", "/m/d/", s.dir()), Name: oneOf(s, "r", "r2", "r3"),
		Action: messages.ChangeRelease_Action(1 + s.some(len(messages.ChangeRelease_Action_name)-1)),
		Keep:   s.oneIn(3), Lease: s.some(3), LeaseSeconds: 1 + uint32(s.some(90)),
		Tag: oneOf(s, "t", "t", "t2"), Move: s.oneIn(2), Inactive: s.oneIn(6),
		StagingKey: []string{"", "k"}[s.index%2],
	}
	if s.oneIn(4) {
		m.Action = messages.ChangeRelease_PUBLISH
	}
	if m.Action == messages.ChangeRelease_PUBLISH || m.Action == messages.ChangeRelease_DISCARD {
		m.From = oneOf(s, "", s.dir())
		if s.oneIn(2) {
			stage := &messages.ChangeRelease{Tenant: s.tenant, Directory: m.Directory}
			stage.Action = messages.ChangeRelease_STAGE
			m.From, m.Commit = s.send(stage).Details["path"], s.oneIn(4)
			for _, name := range []string{"a", oneOf(s, "a2", "e/a")} {
				file := s.attributes(m.From + name)
				file.SizeBytes, file.Crc32C, file.Lock = 100, 7, nil // so that ids of releases repeat
				s.write(file)
			}
		}
	} else if id, dir, ok := strings.Cut(s.anyKey("8/"+s.tenant+"\x00"), "\x00"); ok {
		m.Directory, m.Name = dir, oneOf(s, id, id, m.Name, model.LatestRelease)
	}
	if s.index%5 == 0 {
		m.Branch, m.Inactive = "b", true
	}
	if m.Action == messages.ChangeRelease_HASH {
		file := s.attributes(m.Directory + "a")
		file.Digests.Sha256 = nil
		s.write(file)
		version := s.c.Version(s.tenant, file.Path, 0).GetVersion() - s.index%2
		m.Hashes = []*messages.FileHash{{Path: "a", Version: version, Sha256: make([]byte, 32)}}
	}
	m.Tags = []string{m.Tag, "t3"}[:s.index%3]
	if m.Action == messages.ChangeRelease_PUBLISH && s.index%7 == 0 {
		m.Directory, m.Name, m.Author, m.ByMirror, m.UpstreamFiles = "/u/", mirroredCommit, model.MirrorAuthor, true, 9
	}
	for _, r := range s.c.Releases(s.tenant, m.Directory) {
		if r.Name == m.Name && s.index%2 == 0 {
			m.Replaces = r.Id
		}
	}
	if m.Action == messages.ChangeRelease_REQUEST_IMAGE || m.Action == messages.ChangeRelease_RECORD_IMAGE {
		s.images(m)
		return
	}
	s.send(m)
}

// images requests the image of some release, and may record progress or a result.
func (s *randomSite) images(m *messages.ChangeRelease) {
	m.Directory, m.ReleaseKey, _ = strings.Cut(s.anyKey("L/"+s.tenant+"\x00"), "\x00")
	if m.Action == messages.ChangeRelease_RECORD_IMAGE {
		s.send(&messages.ChangeRelease{
			Tenant: s.tenant, Directory: m.Directory, ReleaseKey: m.ReleaseKey,
			Action: messages.ChangeRelease_REQUEST_IMAGE,
		})
		m.Image = oneOf(s, imageOf("", "a", "b"), imageOf("index", "a"), &messages.ImageRow{Problem: "why"}, nil)
		m.ImageFailure = "why"
	}
	s.send(m)
}

// linkChange sends a change of the tenant's link, which has the tenant's name.
func (s *randomSite) linkChange(m *messages.ChangeLink) *messages.CommandResult {
	m.Ref = &messages.LinkRef{Name: s.tenant}
	return s.send(m)
}

func (s *randomSite) linkPage(query *messages.LinkQuery) *messages.LinkPage {
	page, _ := s.c.ReadLink(&messages.LinkRef{Name: s.tenant}, query, s.nowMs)
	return page
}

// addLink adds both ends of a link.
func (s *randomSite) addLink() {
	scope := &messages.LinkScope{
		Name: s.tenant, Id: s.rng.Uint64(), Tenant: s.tenant, Prefixes: []string{"/m/"}, TwoWay: !s.oneIn(4),
		Founder: s.name,
	}
	s.peer.tenant = s.tenant
	for _, end := range []*randomSite{s, s.peer} {
		row := &messages.LinkRow{Scope: scope, Peer: end.peer.name}
		end.linkChange(&messages.ChangeLink{Kind: &messages.ChangeLink_Create{Create: row}})
	}
}

func (s *randomSite) links() {
	state, m := &messages.LinkQuery{}, &messages.ChangeLink{}
	switch n := s.some(40); {
	case n == 0:
		for _, end := range []*randomSite{s, s.peer}[:1+s.some(2)] {
			end.linkChange(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}})
		}
		s.addLink()
		return
	case n < 3:
		m.Kind = &messages.ChangeLink_Dial{Dial: &messages.LinkDial{TokenName: decimal(s.index)}}
	case n < 6:
		m.Kind = &messages.ChangeLink_Merge{Merge: &messages.LinkTerms{
			Role: oneOf(s, nil, &messages.LinkRole{Epoch: s.some(4), Source: s.name, Promoted: true}),
			Settings: oneOf(s, nil, &messages.LinkSettings{
				PauseRevision: s.index, Paused: s.oneIn(2), BytesPerSecond: 9,
			}),
		}}
	case n < 12:
		sites := []*messages.LinkSite{s.linkPage(state).GetSite(), s.peer.linkPage(state).GetSite()}
		m.Kind = &messages.ChangeLink_Report{Report: &messages.LinkReport{
			Peer: oneOf(s, nil, sites[1], sites[1]), Error: oneOf(s, "", "no contact"),
			Walk: oneOf(s, nil, &messages.LinkWalk{Sites: sites, EndedUnixMs: s.nowMs}),
		}}
	case n < 16:
		name, _ := s.stored("/m/", release.Below("/m/"))
		m = enqueue(oneOf(s, name, cmp.Or(s.anyKey("R/"+s.tenant+"\x00"), name))).GetChangeLink()
	default:
		s.ship(messages.LinkQueue(oneOf(s, 0, s.some(len(messages.LinkQueue_name)))))
		return
	}
	s.linkChange(m)
}

// ship sends the start of a queue to the peer, and acknowledges it.
func (s *randomSite) ship(queue messages.LinkQueue) {
	acks := &messages.LinkAcks{ReadUnixMs: s.nowMs}
	for _, in := range s.linkPage(&messages.LinkQuery{Of: messages.LinkQuery_QUEUE, Queue: queue}).GetEntries() {
		if s.peer.take(in) == messages.LinkVerdict_LINK_INCOMPLETE {
			files := s.linkPage(&messages.LinkQuery{Of: messages.LinkQuery_RELEASE, Paths: []string{in.Path}})
			for _, file := range files.GetEntries() {
				s.peer.take(file)
			}
			s.peer.take(in)
		}
		acks.Acks = append(acks.Acks, &messages.LinkAck{
			Path: in.Path, Change: in.Pending.Change, Sent: !s.oneIn(6),
			Queue: oneOf(s, messages.LinkQueue_LINK_HELD, messages.LinkQueue_LINK_LARGE),
		})
	}
	s.files() // it may change a path that is in flight
	s.linkChange(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}})
}

// take applies an offered entry, and usually the content that it needs.
func (s *randomSite) take(in *messages.LinkEntry) messages.LinkVerdict {
	verdict := messages.LinkVerdict(oneOf(s, s.linkChange(offer(in).GetChangeLink()).Verdicts...))
	if (verdict == messages.LinkVerdict_LINK_SEND || verdict == messages.LinkVerdict_LINK_REUSE) && !s.oneIn(10) {
		s.write(link.Attributes(s.tenant, in))
	}
	return verdict
}
