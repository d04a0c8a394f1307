package simtest

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// errNotStored is the outcome of a write that must have no effect.
var errNotStored = errors.New("the write was rejected")

// clientBody is the body of a request. It arrives in pieces of random sizes.
type clientBody struct {
	node   *siteNode
	rest   []byte
	piece  int           // the largest
	pause  time.Duration // the longest before a piece
	stalls bool          // once, for longer than the step timeout
	end    error
}

func (s *spaceSeed) newBody(n *siteNode, content []byte) *clientBody {
	return &clientBody{node: n, rest: content, piece: 1 + len(content)>>s.world.Rand().IntN(4), end: io.EOF}
}

func (b *clientBody) Read(p []byte) (int, error) {
	s := b.node.site
	switch {
	case len(b.rest) == 0:
		return 0, b.end
	case b.stalls && s.world.Rand().IntN(4) == 0:
		b.stalls = false
		s.count("stalled client")
		b.node.Sleep(b.node.ctx, spaceStepTimeout+time.Second)
	case b.pause > 0:
		b.node.Sleep(b.node.ctx, s.duration(0, b.pause))
	}
	n := copy(p[:min(len(p), 1+s.world.Rand().IntN(b.piece))], b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// drawPayload returns content that counts as at most mostBytes. Its size is often at the boundary of a buffer, and its
// first parts may be incompressible.
func (s *spaceSeed) drawPayload(mostBytes int) *payload {
	random, most := s.world.Rand(), max(32, mostBytes>>s.shrink)
	size := 16 + random.IntN(most)
	if random.IntN(3) == 0 {
		size = most - 1 + random.IntN(3)
	}
	p := s.newPayload(size)
	delete(s.model.payloads, p.crc)
	randomReader{s.a.random}.Read(p.body[:random.IntN(2)*random.IntN(size)])
	p.crc = crcOf(p.body)
	s.model.payloads[p.crc] = p
	return p
}

// storingNew returns a request that stores a payload at a new path.
func (s *spaceSeed) storingNew(name string, p *payload) *fileRequest {
	dir := s.dirs[s.world.Rand().IntN(len(s.dirs))]
	f := s.model.file(fmt.Sprint(dir.prefix, "upload-", len(s.model.files)))
	f.changedAt = forever
	r := s.storing(name, f, p)
	r.tier = dir.tier
	return r
}

// uploadAny sends a batch or one file through a host.
func (s *spaceSeed) uploadAny(h *host) {
	random, began := s.world.Rand(), s.now()
	if random.IntN(5) == 0 {
		s.sendBatch(h)
		return
	}
	p := s.drawPayload(64 << 20 >> random.IntN(1+random.IntN(9)))
	r := s.storingNew("upload", p)
	var reply *messages.PutReply
	s.callOn(h, func(n *siteNode) (err error) {
		reply, err = s.sendFile(n, r.files[0].path, p)
		return err
	}, func(err error) { s.uploaded(r, began, reply, err) })
}

// uploaded records the outcome of a write, and reads the file back.
func (s *spaceSeed) uploaded(r *fileRequest, began time.Duration, reply *messages.PutReply, err error) {
	path, reason := r.files[0].path, model.ReasonOf(err)
	switch {
	case err == nil:
		s.call(func(n *siteNode) error { return s.checkRanges(n, path) }, nil)
	case s.mix.toggles && reason == model.ReasonEncryptionRequired, s.mix.rewrites && reason == "key_retired":
		err = errNotStored // its first parts were encoded before the change
	case !errors.Is(err, errNotStored) && !errors.Is(err, errNodeDied) && !s.a.transient(err):
		s.a.violate("the %s %s fails: %v", r.name, path, err)
	}
	s.recordOutcome(r, began, reply.GetResult(), err)
}

// sendFile stores a file in one of the ways in which clients do. Some bodies are broken.
func (s *spaceSeed) sendFile(n *siteNode, path string, p *payload) (*messages.PutReply, error) {
	random, body := s.world.Rand(), s.newBody(n, p.body)
	body.pause = [...]time.Duration{0, 0, time.Millisecond, time.Second}[random.IntN(4)]
	body.stalls = random.IntN(12) == 0
	req := &model.PutRequest{Tenant: clientTenant, Path: path, Size: int64(len(p.body)), Body: body}
	broken := true
	switch random.IntN(32) {
	case 0:
		body.rest = p.body[:random.IntN(len(p.body))]
	case 1:
		req.Size, body.rest, body.end = -1, p.body[:random.IntN(len(p.body))], io.ErrUnexpectedEOF
	case 2:
		req.Size--
	case 3:
		req.Checksum = new(p.crc + 1)
	default:
		broken = false
		if random.IntN(3) == 0 {
			req.Size = -1
		}
	}
	if random.IntN(2) == 0 {
		req.Digest = yieldingHash{sha256.New(), n}
		req.Late = func() model.Digests { return model.Digests{SHA256: req.Digest.Sum(nil)} }
	}
	reply, err := n.edge.Put(n.ctx, req)
	switch want := sha256.Sum256(p.body); {
	case broken:
		s.a.count("broken body")
		if err == nil {
			s.a.violate("the broken body of %s was stored", path)
		}
		return nil, errNotStored
	case err == nil && req.Digest != nil:
		s.a.count("digest checked")
		if !bytes.Equal(reply.Row.Digests.Request().SHA256, want[:]) {
			s.a.violate("%s has a wrong digest", path)
		}
	}
	return reply, err
}

// yieldingHash takes time, so that parts are encoded and stored while it reads them.
type yieldingHash struct {
	hash.Hash
	node *siteNode
}

func (h yieldingHash) Write(p []byte) (int, error) {
	h.node.Sleep(h.node.ctx, h.node.site.duration(0, 20*time.Millisecond))
	return h.Hash.Write(p)
}

// sendBatch stores files of mixed sizes with one request.
func (s *spaceSeed) sendBatch(h *host) {
	random, began := s.world.Rand(), s.now()
	items := make([]*fileRequest, 2+random.IntN(10))
	for i := range items {
		items[i] = s.storingNew("item of a batch", s.drawPayload(16<<20>>random.IntN(9)))
	}
	read, answered := 0, 0
	s.callOn(h, func(n *siteNode) error {
		next := func() (*model.BatchItem, error) {
			if read == len(items) {
				return nil, io.EOF
			}
			path, content := items[read].files[0].path, items[read].next[0][0].body
			read++
			return &model.BatchItem{Path: path, Size: int64(len(content)), Body: s.newBody(n, content)}, nil
		}
		return n.edge.PutBatch(n.ctx, &model.BatchRequest{Tenant: clientTenant, Size: -1, Next: next},
			func(i int, path string, reply *messages.PutReply, err error) {
				if i != answered || path != items[i].files[0].path {
					s.a.violate("response %d of a batch is for item %d, %s", answered, i, path)
				}
				answered++
				s.uploaded(items[i], began, reply, err)
			})
	}, func(err error) {
		for _, r := range items[answered:] {
			s.uploaded(r, began, nil, cmp.Or(err, errors.New("the batch has skipped it")))
		}
	})
}
