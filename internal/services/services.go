package services

import (
	"context"
	"slices"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// MaxBytes limits a request and a response.
	MaxBytes = 512 << 10
	maxCalls = 32 // in flight, of each service
	timeout  = 30 * time.Second
	op       = "call a node"
)

var errPanic error = model.Errorf(model.CodeInternal, op, "internal error; the log of that node says more")

// Handler answers a call. It may block until ctx ends.
type Handler = func(ctx context.Context, from model.NodeID, request []byte) ([]byte, error)

// Status reads the workers of the cluster.
type Status = func(context.Context) (*messages.ClusterStatusReply, error)

// Registry has the services of a node. It is safe for concurrent use.
type Registry struct {
	base   context.Context
	env    env.Env
	self   model.NodeID
	status Status
	byName sync.Map // to service
}

type service struct {
	handle Handler
	slots  chan struct{}
}

// New returns an empty registry, whose calls end with base.
func New(base context.Context, e env.Env, self model.NodeID, status Status) *Registry {
	return &Registry{base: base, env: e, self: self, status: status}
}

// Register adds a service.
func (r *Registry) Register(name string, handle Handler) {
	r.byName.Store(name, service{handle, make(chan struct{}, maxCalls)})
}

// Start begins a call, and passes its result to done. It does not block.
func (r *Registry) Start(call *messages.CallNode, done func([]byte, error)) {
	found, _ := r.byName.Load(call.Service)
	s, ok := found.(service)
	if !ok {
		done(nil, model.Errorf(model.CodeNotFound, op, "%s has no service %.64q", r.self, call.Service))
		return
	}
	select {
	case s.slots <- struct{}{}:
		r.env.Go(func() {
			var response []byte
			err := errPanic // unless run returns
			defer func() {
				<-s.slots
				done(response, err)
			}()
			response, err = r.run(s.handle, model.NodeID(call.Header.GetOrigin()), call.Request)
		})
	default:
		done(nil, model.Errorf(model.CodeOverloaded, op, "%s has too many calls of %s", r.self, call.Service))
	}
}

func (r *Registry) run(handle Handler, from model.NodeID, request []byte) ([]byte, error) {
	if len(request) > MaxBytes {
		return nil, model.Errorf(model.CodeInvalidArgument, op, "the request exceeds %d bytes", MaxBytes)
	}
	ctx, cancel := r.env.Timeout(r.base, timeout)
	defer cancel()
	// The status may be stale while there is no master. A service that must not miss a removal checks again itself.
	if from != r.self {
		status, err := r.status(ctx)
		if err == nil {
			err = CheckMember(status, from)
		}
		if err != nil {
			return nil, err
		}
	}
	response, err := handle(ctx, from, request)
	if len(response) > MaxBytes {
		return nil, model.Errorf(model.CodeInternal, op, "the response exceeds %d bytes", MaxBytes)
	}
	return response, err
}

// CheckMember returns permission_denied if a node has never joined, or was removed.
func CheckMember(status *messages.ClusterStatusReply, node model.NodeID) error {
	if i := slices.Index(status.WorkerNodes, string(node)); i < 0 ||
		status.Workers[i].State == messages.WorkerState_LEFT {
		return model.Errorf(model.CodePermissionDenied, op, "%.64q is not a member of the cluster", node)
	}
	return nil
}
