package peer

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/links"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// maxEndpoints bounds the endpoints that are remembered: twice what all links can have.
	maxEndpoints = 2048
	// bulkCalls limits the number of calls with large payloads that one link has in flight.
	bulkCalls = 16
	// overloadedRounds is how often a call tries all endpoints while they are overloaded, a second apart.
	overloadedRounds = 3
)

// Dialer connects a node to other clusters. It is safe for concurrent use.
type Dialer struct {
	env      env.Env
	path     string
	timeouts timeouts

	mu        sync.Mutex
	secrets   map[string]secret
	problem   error                   // of the last Reload
	endpoints map[[2]string]*endpoint // by token name and URL
	calls     uint64
}

// Open returns a dialer with the secrets of a file, or with none if path is empty.
func Open(e env.Env, path string) (*Dialer, error) {
	d := &Dialer{env: e, path: path, timeouts: defaultTimeouts, endpoints: map[[2]string]*endpoint{}}
	if path == "" {
		return d, nil
	}
	return d, d.Reload()
}

// Reload reads the file again; the next call of each link uses it. After an error the old secrets stay.
func (d *Dialer) Reload() error {
	secrets, err := readSecrets(d.path)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.problem = fmt.Errorf("link-secrets %s: %w", d.path, err)
		return d.problem
	}
	d.secrets = secrets
	d.problem = nil
	clear(d.endpoints) // their connections end when they are idle
	return nil
}

// Warnings reports a file that has changed and cannot be used.
func (d *Dialer) Warnings() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.problem == nil {
		return nil
	}
	return []string{d.problem.Error() + "; the secrets that were read before are in force"}
}

// Dial is links.Config.Dial. It returns invalid_argument for endpoints or a token name that cannot be used.
func (d *Dialer) Dial(dial *messages.LinkDial) (links.Site, error) {
	turns := make(chan struct{}, bulkCalls)
	// This only validates the link. Each call chooses again, and so uses the secrets of the latest Reload.
	_, err := d.choose(dial)
	return func(ctx context.Context, call *messages.LinkCall) (*messages.LinkAnswer, error) {
		if contentBytes(call) > messages.LinkBulkBytes {
			select {
			case turns <- struct{}{}:
				defer func() { <-turns }()
			case <-ctx.Done():
				return nil, unavailable("it has not answered in time")
			}
		}
		for round := 1; ; round++ {
			answer, err := d.call(ctx, dial, call)
			if model.CodeOf(err) != model.CodeOverloaded || round == overloadedRounds {
				return answer, err
			}
			if !d.env.Sleep(ctx, time.Second) {
				return nil, err
			}
		}
	}, err
}

// contentBytes returns the content that a call sends or asks for.
func contentBytes(call *messages.LinkCall) (bytes uint64) {
	for _, p := range slices.Concat(call.GetFetch().GetPieces(), call.GetStore().GetPieces()) {
		bytes += p.Length
	}
	return bytes
}

// choose returns the endpoints in the order in which a call tries them. Working endpoints take turns at the front.
// Failed ones follow in a fixed order, so that a lasting failure has a constant text.
func (d *Dialer) choose(dial *messages.LinkDial) ([]*endpoint, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, known := d.secrets[dial.GetTokenName()]
	switch {
	case len(dial.GetEndpoints()) == 0:
		return nil, invalid("the link has no endpoints")
	// A link without a token name uses the zero secret, and sends no token.
	case !known && dial.TokenName != "": // not quoted: it may be the token itself
		return nil, invalid("this node's --link-secrets has no entry with the link's token name; every node needs it")
	case len(d.endpoints) > maxEndpoints:
		clear(d.endpoints)
	}
	var working, failed []*endpoint
	for i, text := range dial.Endpoints {
		key := [2]string{s.Name, text}
		if d.endpoints[key] == nil {
			u, ok := parseEndpoint(text)
			if !ok {
				return nil, invalid(badEndpoint, i+1)
			}
			if err := s.allows(u); err != nil {
				return nil, err
			}
			d.endpoints[key] = newEndpoint(d.env, u.String(), s, d.timeouts)
		}
		if e := d.endpoints[key]; e.failed.Load() {
			e.recheck()
			failed = append(failed, e)
		} else {
			working = append(working, e)
		}
	}
	d.calls++
	first := d.calls % uint64(max(1, len(working)))
	return slices.Concat(working[first:], working[:first], failed), nil
}

// anotherMayAnswer are the errors that concern one node of the other cluster.
var anotherMayAnswer = []model.Code{
	model.CodeUnavailable, model.CodeNoMaster, model.CodeStaleEpoch, model.CodeOverloaded, model.CodeOutcomeUnknown,
	model.CodeDeadlineExceeded,
}

// call tries each endpoint once. Every call of a link can be repeated.
func (d *Dialer) call(
	ctx context.Context, dial *messages.LinkDial, call *messages.LinkCall,
) (*messages.LinkAnswer, error) {
	endpoints, err := d.choose(dial)
	if err != nil {
		return nil, err
	}
	chunks, size, err := messages.EncodeLink(call)
	if err != nil {
		return nil, invalid("the call cannot be encoded: %w", err)
	}
	var first error // of the endpoint that was most likely to work
	for i, e := range endpoints {
		// The last endpoint is not given up for being unready, because there is no other one to try.
		answer, err := e.post(ctx, chunks, size, i+1 < len(endpoints))
		failed := slices.Contains(anotherMayAnswer, model.CodeOf(err))
		e.failed.Store(failed)
		// This includes a rejection, such as permission_denied, which every node of that cluster would repeat.
		if !failed {
			return answer, err
		}
		if first == nil {
			first = err
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, first
}

func unavailable(format string, args ...any) error {
	return model.Errorf(model.CodeUnavailable, "link", format, args...).
		With(model.DetailReason, messages.LinkUnreachable)
}
