package request

import (
	"fmt"
	"log/slog"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/render"
	"tiercel/internal/env"
)

// Guarded returns a handler that survives the panics that no Call can catch: those of the routing, and of Call.end.
func (s *Env) Guarded(handler fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		if caught := env.Catch(func() { handler(ctx) }); caught != nil {
			id := s.AppendRequestID(nil)
			logPanic(s.Config.Logger, id, caught)
			ctx.Response.Reset()
			ctx.Response.Header.SetCanonical(render.HeaderRequestID, id)
			render.WriteError(&ctx.Response, errPanicked, render.AppendError(nil, errPanicked, id))
			ctx.SetConnectionClose()
		}
	}
}

var errPanicked = &model.Error{
	Code: model.CodeInternal, Message: "internal error; the log of this node says more under the request id",
}

func logPanic(log *slog.Logger, requestID []byte, p *env.Panic) {
	log.Error("panic in an http handler", "request_id", string(requestID), "panic", fmt.Sprint(p.Value),
		"stack", string(p.Stack))
}
