package httpapi

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// losses is the part of Gateway that lists unreadable content.
type losses interface {
	// Affected returns a page of unreadable files after a cursor. state and tenant filter them if set. A page may be
	// empty although Next is set.
	Affected(
		ctx context.Context, tenant string, state messages.ContentState, after string, limit uint32,
	) (*messages.FindAffectedReply, error)
}

// contentStates maps the API's names to the states of unreadable content.
var contentStates = map[string]messages.ContentState{
	"lost": messages.ContentState_CONTENT_LOST, "damaged": messages.ContentState_CONTENT_DAMAGED,
	"stranded": messages.ContentState_CONTENT_STRANDED,
}

func contentStateName(s messages.ContentState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "CONTENT_"))
}

// affectedQuery is what GET /cluster/replication/files asks for.
type affectedQuery struct {
	tenant, state, after string
	limit                uint32
}

// listAffected answers GET /cluster/replication/files: the files in lost, damaged or stranded volumes, by tenant and
// path, a page at a time.
func (c *call) listAffected() error {
	req, err := c.readAffected()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	reply, err := c.s.gw.Affected(ctx, req.tenant, contentStates[req.state], req.after, req.limit)
	if err != nil {
		return err
	}
	c.setConsistencyHeader(reply.Unchecked)
	out := api.AffectedFileList{Files: []api.AffectedFile{}}
	for _, f := range reply.Files {
		out.Files = append(out.Files, api.AffectedFile{
			Tenant: f.Tenant, Path: f.Path, Version: f.Version, SizeBytes: int64(f.SizeBytes),
			State: contentStateName(f.State), VolumeIDs: f.Volumes,
			Old: f.Old,
		})
	}
	if reply.Next != "" {
		out.NextCursor = encodeCursor(req.tenant, "affected", req.state, reply.Next)
	}
	return c.answerValue(out)
}

func (c *call) readAffected() (req affectedQuery, err error) {
	req = affectedQuery{tenant: c.params["tenant"], state: c.params["state"]}
	if req.tenant != "" {
		if err := model.CheckTenant(req.tenant); err != nil {
			return req, err
		}
	}
	if known := slices.Sorted(maps.Keys(contentStates)); req.state != "" && !slices.Contains(known, req.state) {
		return req, badQuery("the state %q is not known%s", clip(req.state), suggest(req.state, known))
	}
	if req.limit, err = c.limit(model.MaxListLimit, model.MaxListLimit); err != nil {
		return req, err
	}
	if cursor := c.params["cursor"]; cursor != "" {
		req.after, err = decodeCursor(cursor, req.tenant, "affected", req.state)
	}
	return req, err
}
