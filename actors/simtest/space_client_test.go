package simtest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
	"tiercel/store/codec"
)

// fileRequest is a client's request, with its effect on the reference model.
type fileRequest struct {
	name  string
	files []*modelFile
	next  []lineage  // of each file, if the request takes effect
	adds  bool       // the last version of next[0] is new
	tier  model.Tier // in which it writes content; 0: it writes none, or may not have to
	// missingFrom is the earliest time at which the request may find that a rule has removed what it needs.
	missingFrom time.Duration
	lockedUntil time.Duration // it must not succeed before then
	send        func(*siteNode) (*messages.CommandResult, error)
}

// submit sends a request and records its outcome in the reference model.
func (w *spaceWorld) submit(r *fileRequest, then func(error)) {
	began := w.now()
	for _, f := range r.files {
		f.changedAt = forever
	}
	var result *messages.CommandResult
	w.call(func(n *siteNode) (err error) { result, err = r.send(n); return err }, func(err error) {
		w.recordOutcome(r, began, result, err)
		then(err)
	})
}

func (w *spaceWorld) recordOutcome(r *fileRequest, began time.Duration, result *messages.CommandResult, err error) {
	refused := true
	switch code := model.CodeOf(err); {
	case err == nil:
		w.a.count(r.name)
		if w.now() < r.lockedUntil {
			w.a.violate("a locked version is gone: the %s of %s has succeeded", r.name, r.files[0].path)
		}
		if r.adds {
			v := &r.next[0][len(r.next[0])-1]
			v.id, v.tier = result.Version, model.Tier(result.Tier)
		}
	case errors.Is(err, errNotStored):
	case code == model.CodeClusterFull:
		w.rejected(r.tier, began, err)
	case w.mix.toggles && (r.name == "multipart upload" || w.shrink > 0) &&
		model.ReasonOf(err) == model.ReasonEncryptionRequired:
		// Its first parts were stored before the rule changed.
	case code == model.CodeNotFound || code == model.CodeConflict:
		if code == model.CodeConflict && r.lockedUntil != 0 {
			w.a.count("locked version kept")
		}
		if w.now() < r.missingFrom {
			w.a.violate("the %s of %s was refused: %v", r.name, r.files[0].path, err)
		}
	default:
		w.a.count("outcome unknown")
		refused = false
	}
	for i, f := range r.files {
		if f.changedAt = w.now(); err == nil {
			f.versions = r.next[i]
		} else if !refused {
			f.unsure, f.otherwise = true, r.next[i]
		}
	}
}

// do sends a request and runs the world until it has ended.
func (w *spaceWorld) do(r *fileRequest) error {
	w.t.Helper()
	return w.await(func(then func(error)) { w.submit(r, then) })
}

func (w *spaceWorld) newPayload(size int) *payload {
	p := &payload{body: make([]byte, size), writes: 1}
	var seed [32]byte
	randomReader{w.a.random}.Read(seed[:])
	for at := 0; at < size; at += len(seed) { // each piece differs, so that a read at a wrong offset is noticed
		seed[0], seed[1] = byte(at>>5), byte(at>>13)
		copy(p.body[at:], seed[:])
	}
	w.encoding.mark(p.body)
	if size > codec.BlockBytes { // so that it stays large if it is compressed
		_, _ = rand.NewChaCha8(seed).Read(p.body[size/4:])
	}
	p.crc = crcOf(p.body)
	w.model.payloads[p.crc] = p
	return p
}

// storing returns a request that gives a file a new version. The caller adds send.
func (w *spaceWorld) storing(name string, f *modelFile, p *payload) *fileRequest {
	return &fileRequest{
		name: name, files: []*modelFile{f}, next: []lineage{f.stored(p, w.now(), w.now())}, adds: true,
		missingFrom: forever,
	}
}

func (n *siteNode) putBytes(req model.PutRequest, body []byte) (*messages.CommandResult, error) {
	req.Tenant, req.Size, req.Body = clientTenant, int64(len(body)), bytes.NewReader(body)
	reply, err := n.edge.Put(n.ctx, &req)
	return reply.GetResult(), err
}

func (w *spaceWorld) put(path string, size int) *fileRequest {
	f, p := w.model.file(path), w.newPayload(size)
	req := p.request(path)
	r := w.storing("put", f, p)
	r.tier = f.dir.tier
	r.send = func(n *siteNode) (*messages.CommandResult, error) {
		return n.putBytes(req, p.body)
	}
	return r
}

// multipart stores a file in parts, as S3 does.
func (w *spaceWorld) multipart(path string, parts, partBytes int) *fileRequest {
	f, p := w.model.file(path), w.newPayload(parts*partBytes)
	r := w.storing("multipart upload", f, p)
	r.tier, r.missingFrom = f.dir.tier, w.now()+uploadExpiry
	r.send = func(n *siteNode) (*messages.CommandResult, error) {
		compose, err := w.sendParts(n, f, p, partBytes)
		if err != nil {
			return nil, err
		}
		return n.edge.Compose(n.ctx, compose)
	}
	return r
}

// sendParts begins a multipart upload, stores its parts, and returns the command that completes it.
func (w *spaceWorld) sendParts(n *siteNode, f *modelFile, p *payload, partBytes int) (*messages.ComposeFile, error) {
	w.uploads++
	u := &multipart.Upload{Store: n.edge, Tenant: clientTenant, Name: fmt.Sprint(w.uploads)}
	_, err := u.Begin(n.ctx, multipart.Target{File: &messages.FileAttributes{Path: f.path, Tier: uint32(f.dir.tier)}})
	if err != nil {
		return nil, err
	}
	compose := &messages.ComposeFile{Upload: u.Ref(""), File: &messages.FileAttributes{
		Tenant: clientTenant, Path: f.path, Tier: uint32(f.dir.tier), SizeBytes: uint64(len(p.body)), Crc32C: p.crc,
	}}
	if w.mix.encrypt { // as in multipart.Join, the file has the encryption of its parts, so that copies can share them
		compose.File.Encryption = messages.StoredEncryption(model.Encryption{Mode: model.WithDefaultKey})
	}
	for body := range slices.Chunk(p.body, partBytes) {
		name := multipart.PartName(int32(len(compose.Parts)))
		part, err := n.putBytes(model.PutRequest{
			Path: u.Ref(name).Label(), FinalPath: f.path, Placed: f.dir.tier,
			Part: &model.Part{Upload: u.Name, Name: name},
		}, body)
		if err != nil {
			return nil, err
		}
		compose.Parts = append(compose.Parts, &messages.ComposePart{Name: name, Version: part.Version})
		n.Sleep(n.ctx, w.a.duration(0, 300*time.Millisecond))
	}
	return compose, nil
}

// remove deletes a file that has a current version.
func (w *spaceWorld) remove(path string) *fileRequest {
	f := w.model.file(path)
	return &fileRequest{
		name: "delete", files: []*modelFile{f}, next: []lineage{f.deleted(w.now())},
		missingFrom: f.dir.currentUntil(f.current()),
		send: func(n *siteNode) (*messages.CommandResult, error) {
			return n.edge.Delete(n.ctx, clientTenant, path, nil)
		},
	}
}

// deriving returns a request that stores the content of a version of from in to. The caller adds send.
func (w *spaceWorld) deriving(name string, from *modelFile, v *modelVersion, to *modelFile) *fileRequest {
	r := w.storing(name, to, v.payload)
	if r.missingFrom = from.dir.currentUntil(v); from != to {
		r.files, r.next = append(r.files, from), append(r.next, from.versions)
	}
	return r
}

func (w *spaceWorld) move(from, to string) *fileRequest {
	source := w.model.file(from)
	r := w.deriving("move", source, source.current(), w.model.file(to))
	r.next[1] = source.deleted(w.now())
	r.send = func(n *siteNode) (*messages.CommandResult, error) {
		return n.edge.Move(n.ctx, clientTenant, from, to, true)
	}
	return r
}

func (w *spaceWorld) copy(from, to string) *fileRequest {
	source, target := w.model.file(from), w.model.file(to)
	v := source.current()
	r := w.deriving("copy", source, v, target)
	if source.dir.moveTo != 0 { // a change of tier gives the source another version, and the copy starts again
		v.writes++
	}
	r.send = func(n *siteNode) (*messages.CommandResult, error) {
		v.writes++
		reply, err := n.edge.Copy(n.ctx, clientTenant, from, to, true)
		if err == nil && !w.a.troubled && !w.mix.toggles && model.Tier(reply.Result.Tier) == v.tier {
			v.writes-- // it must share the records of its source
		}
		return reply.GetResult(), err
	}
	return r
}

// rollBack makes the content of an old version, by its place in the lineage, the current one.
func (w *spaceWorld) rollBack(path string, i int) *fileRequest {
	f := w.model.file(path)
	v := &f.versions[i]
	r := w.deriving("rollback", f, v, f)
	r.missingFrom, r.send = f.dir.keptUntil(v), changingVersion(path, v.id, messages.ChangeVersion_RESTORE)
	return r
}

// purge permanently deletes the oldest version of a file. The file must have another version.
func (w *spaceWorld) purge(path string) *fileRequest {
	f := w.model.file(path)
	r := &fileRequest{
		name: "delete of a version", files: []*modelFile{f}, next: []lineage{f.versions[1:]},
		missingFrom: f.dir.keptUntil(&f.versions[0]),
		send:        changingVersion(path, f.versions[0].id, messages.ChangeVersion_DELETE),
	}
	if f.dir.retain != 0 { // failovers and wrong clocks may prolong a retention
		r.missingFrom, r.lockedUntil = 0, f.versions[0].born+f.dir.retain-clockGrain
	}
	return r
}

func changingVersion(
	path string, id uint64, action messages.ChangeVersion_Action,
) func(*siteNode) (*messages.CommandResult, error) {
	return func(n *siteNode) (*messages.CommandResult, error) {
		return n.edge.ChangeVersion(n.ctx,
			&messages.ChangeVersion{Tenant: clientTenant, Path: path, VersionId: id, Action: action})
	}
}

const fillerBytes = 32 << 10

// fill stores new files in a directory until one is rejected, or more were written than all disks hold. It returns the
// paths of those that were stored.
func (w *spaceWorld) fill(prefix string) (paths []string) {
	w.t.Helper()
	for range w.nodes * int(w.disk.capacity/fillerBytes) {
		path := fmt.Sprint(prefix, "filler-", len(w.model.files))
		if err := w.do(w.put(path, fillerBytes)); err != nil {
			if model.CodeOf(err) != model.CodeClusterFull {
				w.t.Fatalf("a write to a filling disk fails: %v", err)
			}
			break
		}
		paths = append(paths, path)
	}
	return paths
}
