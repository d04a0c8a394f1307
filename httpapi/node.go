package httpapi

import (
	"context"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Node is the life cycle of this node.
type Node interface {
	// ReadsAlone reports whether the node answers reads while there is no master.
	ReadsAlone() bool
	// Started reports whether the node has caught up since its start, and if not, what it waits for.
	Started(ctx context.Context) (ok bool, reason string)
	// Init founds a cluster of the nodes of --join, unless there is one.
	Init(ctx context.Context) (api.Founding, error)
}

// BeginShutdown makes /readyz fail and closes each connection after its next answer, so that clients move to other
// nodes. Requests are served until Shutdown.
func (s *Server) BeginShutdown() { s.env.stopping.Store(true) }

// closeIfStopping ends a connection after this answer if BeginShutdown was called.
func (s *env) closeIfStopping(ctx *fasthttp.RequestCtx) {
	if s.stopping.Load() {
		ctx.SetConnectionClose()
	}
}

// health answers /healthz: the process is up.
func (c *call) health() error { return c.answerValue(map[string]string{"status": "ok"}) }

// ready answers /readyz: reads can be served, and with ?writes=true also writes. Unknown keys are ignored, because some
// load balancers add their own.
func (c *call) ready() error {
	ok, reason := c.s.gw.Ready()
	switch node := c.s.cfg.Node; {
	case c.s.stopping.Load():
		ok, reason = false, "the node is stopping"
	case !ok && node != nil && !c.ctx.QueryArgs().GetBool("writes"):
		ok = node.ReadsAlone()
	}
	return c.answerProbe("ready", ok, reason)
}

// started answers /startedz: the node has caught up.
func (c *call) started() error {
	ok, reason := c.s.gw.Ready()
	if node := c.s.cfg.Node; node != nil {
		ok, reason = node.Started(c.s.base)
	}
	return c.answerProbe("started", ok, reason)
}

func (c *call) answerProbe(state string, ok bool, reason string) error {
	if !ok {
		return model.Errorf(model.CodeUnavailable, state, "not %s: %s", state, reason)
	}
	return c.answerValue(map[string]bool{state: true})
}

// initCluster answers POST /cluster/init.
func (c *call) initCluster() error {
	if c.s.cfg.Node == nil {
		return noRoute(c)
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	founding, err := c.s.cfg.Node.Init(ctx)
	if err != nil {
		return err
	}
	return c.answerValue(founding)
}
