package links

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
)

// Files answers with a page of the held files, followed by the conflicts. The place of a cursor is "state:after".
func (r Request) Files(ctx context.Context) error {
	states := cmp.Or(r.Params["state"], "held,conflict")
	if !slices.Contains([]string{"held", "conflict", "held,conflict", "conflict,held"}, states) {
		return parse.BadQuery("the state %q must be held, conflict, or both with a comma between", parse.Clip(states))
	}
	limit, err := r.Limit(model.MaxListLimit, model.MaxListLimit)
	if err != nil {
		return err
	}
	place := "held:"
	if cursor := r.Params["cursor"]; cursor != "" {
		place, err = parse.DecodeCursor(cursor, r.name, "link", states)
	} else if states == "conflict" {
		place = "conflict:"
	}
	out := api.LinkFileList{Files: []api.LinkFile{}}
	if after, ok := strings.CutPrefix(place, "held:"); ok {
		if place, err = r.appendHeld(ctx, &out, after, int(limit)); err == nil && place == "" && states != "held" {
			place = "conflict:"
		}
	}
	if after, ok := strings.CutPrefix(place, "conflict:"); ok && len(out.Files) < int(limit) {
		place, err = r.appendConflicts(ctx, &out, after, int(limit)-len(out.Files))
	}
	if err != nil {
		return err
	}
	if place != "" {
		out.NextCursor = parse.EncodeCursor(r.name, "link", states, place)
	}
	return r.AnswerValue(out)
}

// appendHeld returns the place of the next held files, or "".
func (r Request) appendHeld(ctx context.Context, out *api.LinkFileList, after string, limit int) (string, error) {
	page, err := r.links.Held(ctx, r.name, after, uint32(limit))
	for _, e := range page.GetEntries() {
		out.Files = append(out.Files, api.LinkFile{
			Path: e.Path, State: "held", SizeBytes: int64(e.Row.GetSizeBytes()), Reason: e.Pending.GetReason(),
		})
	}
	if page.GetNext() == "" {
		return "", err
	}
	return "held:" + page.Next, err
}

// appendConflicts returns the place of the next conflicts, or "".
func (r Request) appendConflicts(
	ctx context.Context, out *api.LinkFileList, after string, limit int,
) (string, error) {
	page, err := r.links.Conflicts(ctx, r.name, after, uint32(limit))
	r.MarkIfUnchecked(page)
	for _, f := range page.GetFiles() {
		out.Files = append(out.Files, api.LinkFile{
			Path: f.Path, State: "conflict", SizeBytes: int64(f.Row.GetSizeBytes()),
			Reason: "the other cluster changed the file without knowing this version",
		})
	}
	if page.GetNext() == "" {
		return "", err
	}
	return "conflict:" + page.Next, err
}
