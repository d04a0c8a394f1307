package pending

import (
	"context"
	"io"
	"sync"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// Space keeps the uploads of a principal from filling the disks. A small request of a push can write much content, so
// the limit applies before the write, and includes the other writes on this node. The zero value is ready for use.
type Space struct {
	mu      sync.Mutex
	writers map[string]*writer // by credit.Owner; each has a reservation
}

// writer counts the bytes that a principal has reserved, and those whose writes have ended.
type writer struct {
	reservations          int
	takenBytes, doneBytes int64
}

// reservation is one write.
type reservation struct {
	space  *Space
	writer *writer
	limit  int64 // of writer.takenBytes
	bytes  int64
	body   io.Reader
}

// Reserve returns quota_exceeded if the principal of ctx has no room for a write. If the size is unknown, it makes the
// body return that error. The caller must call done after the write, unless there is an error.
func (o Objects) Reserve(ctx context.Context, req *model.PutRequest) (done func(), err error) {
	principal := credit.PrincipalOf(ctx)
	// A copy normally shares the records of its source, and so needs no room.
	if o.Space == nil || principal == "" || req.CopyOf != nil || req.Size == 0 {
		return func() {}, nil
	}
	r, end := o.Space.begin(credit.Owner(o.Tenant, principal))
	defer func() {
		if err != nil {
			end()
		}
	}()
	status, err := o.Store.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	held, err := messages.Ask(ctx, o.Store, o.Tenant, &messages.StagingsQuery{Prefix: o.Area, Principal: principal})
	if err != nil {
		return nil, err
	}
	// The room is what the catalog does not hold yet. A write that ends during this lookup may be counted twice, in the
	// catalog and in takenBytes, but is never missed, because begin has read doneBytes first.
	// PendingRoom lets the principal grow until it holds as many bytes as stay free in the cluster.
	r.limit += quota.PendingRoom(status, held.GetPendingBytes())
	// The size is unknown, so the bytes are reserved as the body is read.
	if req.Size < 0 {
		r.body = req.Body
		req.Body = r
	}
	return end, r.take(max(req.Size, 0))
}

// begin returns a reservation without room. The writes that have ended are in the catalog, and do not count against it.
func (s *Space) begin(owner string) (_ *reservation, end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writers == nil {
		s.writers = map[string]*writer{}
	}
	if s.writers[owner] == nil {
		s.writers[owner] = &writer{}
	}
	w := s.writers[owner]
	w.reservations++
	r := &reservation{space: s, writer: w, limit: w.doneBytes}
	return r, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		w.doneBytes += r.bytes
		w.reservations--
		if w.reservations == 0 {
			delete(s.writers, owner)
		}
	}
}

func (r *reservation) take(bytes int64) error {
	r.space.mu.Lock()
	defer r.space.mu.Unlock()
	if r.writer.takenBytes+bytes > r.limit {
		return model.Errorf(model.CodeQuotaExceeded, "upload", "the uncommitted uploads of a principal may take at "+
			"most half of the free space; commit fewer files at a time, or abort old ones (see "+
			"'tiercel storage uploads')")
	}
	r.writer.takenBytes += bytes
	r.bytes += bytes
	return nil
}

func (r *reservation) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if full := r.take(int64(n)); full != nil {
		return 0, full
	}
	return n, err
}
