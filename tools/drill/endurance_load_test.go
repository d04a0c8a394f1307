//go:build endurance

package drill

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	goclient "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

const (
	// keptFor is the retention of locked versions, the time for other old versions, and the age at which files expire.
	keptFor       = 5 * time.Minute
	limitedTenant = "limited"
	limitedBytes  = 128 << 10
)

// area is a directory with one writer and one reader.
type area struct {
	prefix, tenant  string
	files, maxBytes int
	every           time.Duration // the pause between two writes, and between two reads
	write           func(*visit) error
	read            func(v *visit, path string) (digest, error)
	fragile         bool // of tier 2 or 3, so the loss of a disk may take acknowledged writes

	writes, reads, unknown atomic.Int64
	kept                   []keptVersion
}

// keptVersion is an old version or a release's file, which must stay readable for keptFor after it was sent.
type keptVersion struct {
	path, release string
	version       uint64
	content       digest
	sent          time.Time
}

// enduranceAreas write about 1.5 MB/s, and hold about 150 MB. configure sets their rules.
func enduranceAreas() []*area {
	const s, kib = time.Second, 1 << 10
	type v = visit
	return []*area{
		{prefix: "/users/", files: 200, maxBytes: 32 * kib, every: s / 5, write: (*v).putOrDelete},
		{prefix: "/sessions/", files: 100, maxBytes: 64 * kib, every: s / 2, write: (*v).putOrDelete, fragile: true},
		{prefix: "/vectors/", files: 12, maxBytes: mib, every: 4 * s, write: (*v).putOrDelete, fragile: true},
		{prefix: "/cache/", files: 20, maxBytes: 256 * kib, every: 2 * s, write: (*v).putOrDelete, fragile: true},
		{prefix: "/vault/", files: 40, maxBytes: 512 * kib, every: 2 * s, write: (*v).putOrDelete},
		{prefix: "/runs/", files: 20, maxBytes: 64 * kib, every: 3 * s, write: (*v).putOrDelete},
		{prefix: "/quota/", files: 8, maxBytes: 64 * kib, every: 2 * s, write: (*v).putOrDelete, tenant: limitedTenant},
		{prefix: "/models/large/", files: 4, maxBytes: 20 * mib, every: 30 * s, write: (*v).putOrDelete},
		{prefix: "/models/parts/", files: 4, maxBytes: 4 * mib, every: 10 * s, write: (*v).upload},
		{prefix: "/models/org/llm/", files: 3, maxBytes: 512 * kib, every: 8 * s, write: (*v).publish, read: (*v).hub},
		{prefix: "/datasets/", files: 1000, maxBytes: 8 * kib, every: 3 * s, write: (*v).batch},
		{prefix: "/objects/", files: 16, maxBytes: 6 * mib, every: 4 * s, write: (*v).putObject, read: (*v).getObject},
		{prefix: "/history/", files: 8, maxBytes: 64 * kib, every: 2 * s, write: (*v).putVersion},
		{prefix: "/locked/", files: 8, maxBytes: 64 * kib, every: 3 * s, write: (*v).putLocked},
		{prefix: "/expiring/", maxBytes: 64 * kib, every: 10 * s, write: (*v).putExpiring},
	}
}

// visit is one step of a writer or reader. It has new connections, so that the load returns to restarted nodes.
type visit struct {
	*endurance
	*area
	random  *rand.Rand
	conn    *goclient.Client
	retried atomic.Bool
}

// transient reports whether a fault explains an error.
func transient(err error) bool {
	return slices.Contains([]model.Code{
		model.CodeOverloaded, model.CodeNoMaster, model.CodeStaleEpoch, model.CodeInsufficientReplicas,
		model.CodeUnavailable, model.CodeOutcomeUnknown, model.CodeDeadlineExceeded,
	}, model.CodeOf(err))
}

// repeat runs step until ctx ends, and counts its successes. An error that is not transient fails the test.
func (d *endurance) repeat(ctx context.Context, a *area, seed uint64, done *atomic.Int64, step func(*visit) error) {
	random := rand.New(rand.NewPCG(seed, 0))
	for ; ctx.Err() == nil; pause(ctx, a.every*100/time.Duration(d.loadPercent)) {
		if a.fragile {
			d.fragileLoad.RLock()
		}
		v := &visit{endurance: d, area: a, random: random}
		first := random.IntN(len(d.east.nodes))
		v.conn = d.east.connect(d.owners[a.tenant].Token, "", first, func(err error, _ time.Duration) {
			v.retried.Store(true)
			if model.CodeOf(err) == model.CodeCorrupt {
				d.t.Errorf("%s: the client has retried after %v", a.prefix, err)
			}
		})
		switch err := step(v); {
		case d.t.Context().Err() != nil:
		case err == nil:
			done.Add(1)
		case transient(err):
			a.unknown.Add(1)
		default:
			d.t.Errorf("%s %s: %v", time.Now().UTC().Format(time.StampMilli), a.prefix, err)
		}
		v.conn.Close()
		if a.fragile {
			d.fragileLoad.RUnlock()
		}
	}
}

type digester struct{ hash.Hash }

func (h digester) Restart() error { h.Reset(); return nil }

func download(ctx context.Context, conn *goclient.Client, path string, version uint64) (digest, error) {
	h := digester{sha256.New()}
	_, err := conn.GetVersion(ctx, path, version, h, goclient.Resume{}, nil)
	if model.CodeOf(err) == model.CodeNotFound {
		return digest{}, nil
	}
	return digest(h.Sum(nil)), err
}

// verify checks the current content of a path. It must become readable within procs.Timeout.
func (v *visit) verify(path string) (err error) {
	procs.Until(procs.Timeout, func() bool {
		var got digest
		from := time.Now()
		if v.read != nil {
			got, err = v.read(v, path)
		} else {
			got, err = download(v.t.Context(), v.conn, path, 0)
		}
		if err == nil {
			err = v.ledger.check(path, got, from, time.Now())
		}
		return !transient(err) || v.t.Context().Err() != nil
	})
	if err != nil {
		return errors.New("reading " + path + ": " + err.Error()) // no longer transient
	}
	return nil
}

func (v *visit) verifyAny() error {
	if paths := v.ledger.below(v.prefix); len(paths) > 0 {
		return v.verify(paths[v.random.IntN(len(paths))])
	}
	return nil
}

// choose returns a path to replace. It verifies the path first, so that no overwrite hides a loss. A quarter of the
// files are written only once, and so go through all later faults.
func (v *visit) choose() (string, error) {
	for {
		number := v.random.IntN(v.files)
		path := fmt.Sprintf("%s%04d", v.prefix, number)
		if len(v.ledger.below(path)) == 0 {
			return path, nil
		}
		if number%4 != 0 {
			return path, v.verify(path)
		}
	}
}

// content returns unique bytes. Half of the results can be compressed.
func (v *visit) content() []byte {
	body, mask := make([]byte, 32+v.random.IntN(v.maxBytes)), []byte{0x0f, 0xff}[v.random.IntN(2)]
	source, _ := seeded{fmt.Sprint(v.random.Uint64()), int64(len(body))}.open()
	_, _ = io.ReadFull(source, body) // it has that length
	for i := range body {
		body[i] &= mask
	}
	return body
}

// record runs a request that writes the files, and enters it into the ledger. Nil content is a delete.
func (v *visit) record(files map[string][]byte, request func() error) (err error) {
	var overQuota bool
	for path, body := range files {
		var content digest
		if body != nil {
			content = sha256.Sum256(body)
		}
		end := v.ledger.begin(path, content)
		defer func() { end(err == nil && !overQuota, overQuota && !v.retried.Load()) }()
	}
	err = request()
	if overQuota = v.tenant == limitedTenant && model.CodeOf(err) == model.CodeQuotaExceeded; overQuota {
		v.overQuota.Add(1)
		return nil
	}
	return err
}

// replace stores new content at a chosen path.
func (v *visit) replace(store func(path string, body []byte) error) error {
	path, err := v.choose()
	if err != nil {
		return err
	}
	body := v.content()
	return v.record(map[string][]byte{path: body}, func() error { return store(path, body) })
}

func (v *visit) put(path string, body []byte) error {
	receipt, err := v.conn.Put(v.t.Context(), path, goclient.BytesSource(body), goclient.PutOptions{})
	if err == nil && v.tenant == "" { // only that tenant has a feed
		v.consumer.expect(path, receipt.Version)
	}
	return err
}

func (v *visit) remove(path string) error {
	return v.record(map[string][]byte{path: nil}, func() error {
		err := v.conn.Delete(v.t.Context(), path)
		if v.retried.Load() { // a delete has no idempotency key, so an earlier attempt may still take effect
			v.ledger.begin(path, digest{})(false, false)
		}
		if model.CodeOf(err) == model.CodeNotFound {
			return nil
		}
		return err
	})
}

func (v *visit) putOrDelete() error {
	if v.random.IntN(6) > 0 {
		return v.replace(v.put)
	}
	path, err := v.choose()
	if err != nil {
		return err
	}
	return v.remove(path)
}

// putExpiring writes a new path. Its expiry is a delete that is never early, and at most keptFor late.
func (v *visit) putExpiring() error {
	path, body, sent := fmt.Sprint(v.prefix, v.random.Uint64()), v.content(), time.Now()
	err := v.record(map[string][]byte{path: body}, func() error { return v.put(path, body) })
	v.ledger.add(path, mutation{from: sent.Add(keptFor), until: time.Now().Add(2 * keptFor), certain: true})
	return err
}

func (v *visit) batch() error {
	files, batch := map[string][]byte{}, []goclient.BatchFile{}
	for len(batch) < 10 {
		path, err := v.choose()
		if err != nil {
			return err
		}
		if files[path] == nil {
			files[path] = v.content()
			batch = append(batch, goclient.BatchFile{Path: path, Content: files[path]})
		}
	}
	return v.record(files, func() error {
		refused, err := v.conn.PutBatch(v.t.Context(), batch, model.TierUnset)
		if len(refused) > 0 {
			return refused[0].Err
		}
		return err
	})
}

func (v *visit) upload() error {
	return v.replace(func(path string, body []byte) error {
		ctx, parts := v.t.Context(), slices.Collect(slices.Chunk(body, mib))
		u, err := v.conn.BeginUpload(ctx, path, "", goclient.PutOptions{})
		for i := 0; i < len(parts) && err == nil; i++ {
			err = u.PutPart(ctx, i+1, goclient.BytesSource(parts[i]))
		}
		if err == nil {
			_, err = u.Complete(ctx, len(parts))
		}
		return err
	})
}

// verifyKept remembers a version, and reads one of the newest count versions.
func (v *visit) verifyKept(k keptVersion, count int) error {
	v.kept = append(v.kept[max(0, len(v.kept)+1-count):], k)
	k, conn := v.kept[v.random.IntN(len(v.kept))], v.conn
	if k.release != "" {
		conn = conn.InRelease(k.release)
	}
	got, err := download(v.t.Context(), conn, k.path, k.version)
	if err == nil && got != k.content && (got != digest{} || time.Since(k.sent) < keptFor) {
		return fmt.Errorf("the old version %+v has the content %x", k, got)
	}
	return err
}

func (v *visit) putVersion() error {
	k := keptVersion{sent: time.Now()}
	if err := v.replace(func(path string, body []byte) error {
		receipt, err := v.conn.Put(v.t.Context(), path, goclient.BytesSource(body), goclient.PutOptions{})
		k.path, k.version, k.content = path, receipt.Version, sha256.Sum256(body)
		return err
	}); err != nil {
		return err
	}
	return v.verifyKept(k, 100)
}

func (v *visit) putLocked() error {
	if err := v.putVersion(); err != nil {
		return err
	}
	k := v.kept[len(v.kept)-1]
	switch err := v.conn.DeleteVersion(v.t.Context(), k.path, k.version); {
	case err == nil:
		return fmt.Errorf("the locked version %+v was deleted", k)
	case model.CodeOf(err) != model.CodeConflict:
		return err
	}
	return nil
}

func (v *visit) publish() error {
	r := api.PublishRequest{Directory: v.prefix, Name: fmt.Sprint("step-", v.random.Uint64())}
	k, files := keptVersion{release: r.Name, sent: time.Now()}, map[string][]byte{}
	err := v.verifyAny()
	if err == nil {
		r.From, err = v.conn.Stage(v.t.Context(), api.StagingRequest{Directory: v.prefix})
	}
	for i := 0; i < v.files && err == nil; i++ {
		name, body := fmt.Sprint("shard-", i), v.content()
		k.path, k.content, files[v.prefix+name] = v.prefix+name, sha256.Sum256(body), body
		_, err = v.conn.Put(v.t.Context(), r.From+name, goclient.BytesSource(body), goclient.PutOptions{})
	}
	if err == nil {
		err = v.record(files, func() error { _, err := v.conn.Publish(v.t.Context(), r); return err })
	}
	if err != nil {
		return err
	}
	return v.verifyKept(k, 3)
}
