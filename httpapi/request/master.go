package request

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/messages"
)

// Ask sends an operator's request to the master.
func Ask[R messages.Answer](ctx context.Context, gw backend.Gateway, request messages.Headed) (reply R, err error) {
	answer, err := gw.Ask(ctx, request)
	if err != nil {
		return reply, err
	}
	reply, ok := answer.(R)
	if !ok {
		return reply, model.Errorf(model.CodeInternal, "ask the master", "%T was answered by %T", request, answer)
	}
	return reply, nil
}

// Operate is Ask within the time that a request may take.
func Operate[R messages.Answer](c *Call, request messages.Headed) (R, error) {
	ctx, cancel := context.WithTimeout(c.BaseContext(), c.Env.Config.RequestTimeout)
	defer cancel()
	return Ask[R](ctx, c.Env.Gateway, request)
}

// MarkIfUnchecked marks the response if the reply comes from the local catalog. Clients reject such a response unless
// they allow stale data.
func (c *Call) MarkIfUnchecked(reply any) {
	r, ok := reply.(interface{ GetUnchecked() bool })
	c.SetConsistencyHeader(ok && r.GetUnchecked())
}

// SetConsistencyHeader marks an answer that no quorum has confirmed.
func (c *Call) SetConsistencyHeader(unchecked bool) {
	if unchecked {
		c.HTTP.Response.Header.Set("X-Storage-Consistency", "unchecked")
	}
}
