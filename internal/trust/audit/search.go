package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/messages/decode"
)

// Limits on the work for one page.
const (
	maxPageBytes  = 256 << 10
	maxCallBytes  = 500 << 10
	maxScanBytes  = 8 << 20  // on one node
	minScanBytes  = 16 << 10 // of each series, so that every page makes progress
	parallelNodes = 32
	nodeTimeout   = 5 * time.Second
)

// turns lets one search of the operator (true) and one of the tenants run at a time.
type turns map[bool]chan struct{}

func newTurns() turns { return turns{true: make(chan struct{}, 1), false: make(chan struct{}, 1)} }

func (t turns) take(ctx context.Context, operator bool) (release func(), err error) {
	select {
	case t[operator] <- struct{}{}:
		return func() { <-t[operator] }, nil
	case <-ctx.Done():
		return nil, model.Errorf(model.CodeOverloaded, "read the audit log", "other searches are running; try again")
	}
}

// page has all matching records with a sequence from Next up to the query's Before, the newest first.
type page struct {
	Records []api.AuditRecord
	Next    int64 // 0: there are no older ones
}

// merge adds the page of another series or node. It exceeds the limit only by records of the same sequence.
func (p *page) merge(other page, limit int) {
	p.Records = append(p.Records, other.Records...)
	// Each page is complete only down to its own Next, so the merged page is complete down to the higher one. Older
	// records are dropped below, and return with the next page.
	p.Next = max(p.Next, other.Next)
	slices.SortFunc(p.Records, func(a, b api.AuditRecord) int {
		return cmp.Or(cmp.Compare(b.Sequence, a.Sequence), cmp.Compare(a.Node, b.Node))
	})
	for i, bytes := 0, 0; i < len(p.Records)-1; i++ {
		bytes += weight(&p.Records[i])
		if i+1 >= limit || bytes >= maxPageBytes {
			p.Next = max(p.Next, p.Records[i].Sequence)
			break
		}
	}
	p.Records = slices.DeleteFunc(p.Records, func(a api.AuditRecord) bool { return a.Sequence < p.Next })
}

// search returns a page of this node's records.
func (l *Log) search(ctx context.Context, q api.AuditQuery) (all page, err error) {
	release, err := l.searches.take(ctx, q.Operator)
	if err != nil {
		return all, err
	}
	defer release()
	collecting, cancel := l.env.Timeout(ctx, collectTimeout)
	defer cancel()
	l.collect(collecting) // so that the page has all changes that were acknowledged
	budget := maxScanBytes
	for _, s := range l.allSeries() {
		// merge would drop records below all.Next. Since can bound the sequence, because that follows the time in
		// microseconds.
		floor := max(all.Next, q.Since.UnixMicro())
		// The operator's series are also searched for a tenant, because their records may affect it.
		if (q.Tenant != "" && s.owner != "" && s.owner != q.Tenant) ||
			(q.Kind != "" && q.Kind != classes[s.class].kind) ||
			s.newest.Load() < floor {
			continue
		}
		var found page
		// A series may use half of the remaining budget, so that one with few matches leaves some for the others.
		stop := budget - max(budget/2, minScanBytes)
		err := s.before(q.Before, func(a *api.AuditRecord) bool {
			if a.Sequence < floor {
				return false
			}
			if matches(&q.AuditFilter, a) {
				found.Records = append(found.Records, *a)
			}
			budget -= weight(a)
			// One match more than the limit proves that there is a next page.
			if budget <= stop || len(found.Records) > q.Limit {
				// This series may have older matches, so the page must end here.
				found.Next = a.Sequence
			}
			return found.Next == 0
		})
		if err != nil {
			return page{}, err
		}
		if err = ctx.Err(); err != nil {
			return page{}, err
		}
		all.merge(found, q.Limit)
	}
	return all, nil
}

// Serve answers the call that Search makes on another node.
func (l *Log) Serve(ctx context.Context, request []byte) ([]byte, error) {
	var q api.AuditQuery
	if err := decode.Small.JSON(request, &q); err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, "read the audit log", "malformed query: %w", err)
	}
	found, err := l.search(ctx, q)
	if err != nil {
		return nil, err
	}
	var response bytes.Buffer
	out := json.NewEncoder(&response)
	out.SetEscapeHTML(false)
	// Escapes can make a page too large for one call.
	for {
		if err := out.Encode(found); err != nil || response.Len() <= maxCallBytes || len(found.Records) <= 1 {
			return response.Bytes(), err
		}
		response.Reset()
		found.Records = found.Records[:len(found.Records)/2]
		found.Next = found.Records[len(found.Records)-1].Sequence
	}
}

// pageLimits applies to the response of another node, in which each value takes at least eight bytes.
var pageLimits = decode.Limits{Depth: decode.Small.Depth, Items: maxCallBytes / 8}

// Caller calls Serve on a node.
type Caller func(ctx context.Context, node string, request []byte) ([]byte, error)

// Search returns a page of the merged records of some nodes.
func (l *Log) Search(ctx context.Context, q api.AuditQuery, nodes []string, call Caller) (api.AuditPage, error) {
	var out api.AuditPage
	request, err := json.Marshal(q)
	if err != nil {
		return out, err
	}
	release, err := l.merges.take(ctx, q.Operator)
	if err != nil {
		return out, err
	}
	defer release()
	ask := func(node string) (found page, err error) {
		ctx, cancel := l.env.Timeout(ctx, nodeTimeout)
		defer cancel()
		if node == l.node {
			return l.search(ctx, q)
		}
		response, err := call(ctx, node, request)
		if err == nil {
			err = pageLimits.JSON(response, &found)
		}
		return found, err
	}
	var mu sync.Mutex
	all := page{Records: []api.AuditRecord{}}
	env.Each(l.env, len(nodes), parallelNodes, func(i int) {
		found, err := ask(nodes[i])
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			l.log.Debug("the audit log of a node cannot be read", "error", err)
			out.Unreachable = append(out.Unreachable, nodes[i])
		} else {
			all.merge(found, q.Limit)
		}
	})
	slices.Sort(out.Unreachable)
	out.Records = all.Records
	if all.Next > 0 {
		out.NextCursor = strconv.FormatInt(all.Next, 10)
	}
	return out, nil
}

// Service is the name under which nodes offer Serve.
const Service = "audit"

// Cluster reaches the other nodes (internal/data/edge).
type Cluster interface {
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	CallNode(ctx context.Context, node model.NodeID, service string, request []byte) ([]byte, error)
}

// SearchCluster is Search on all nodes. Without a list of the nodes it searches this one.
func (l *Log) SearchCluster(ctx context.Context, c Cluster, q api.AuditQuery) (api.AuditPage, error) {
	listing, cancel := l.env.Timeout(ctx, nodeTimeout)
	defer cancel()
	status, unlisted := c.Cluster(listing)
	// This node is searched even if the status has failed. Otherwise it is listed twice, which Compact undoes.
	nodes := []string{l.node}
	removed := 0
	for i, w := range status.GetWorkers() {
		if w.State == messages.WorkerState_LEFT {
			removed++
		} else {
			nodes = append(nodes, status.WorkerNodes[i])
		}
	}
	slices.Sort(nodes)
	call := func(ctx context.Context, node string, request []byte) ([]byte, error) {
		return c.CallNode(ctx, model.NodeID(node), Service, request)
	}
	page, err := l.Search(ctx, q, slices.Compact(nodes), call)
	page.Removed = removed
	if unlisted != nil {
		page.Unreachable = append(page.Unreachable, "all other nodes")
	}
	return page, err
}
