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

// fileStates are the states of the files that need attention, in the order in which they are listed. A held file is one
// that this cluster cannot send for now. A missing one was offered by the other cluster and has not arrived. A conflict
// is a version that has lost against a concurrent change, and is kept.
var fileStates = []string{"held", "missing", "conflict"}

// Files answers with a page of the files in the requested states. The place of a cursor is "state:after".
func (r Request) Files(ctx context.Context) error {
	asked := cmp.Or(r.Params["state"], strings.Join(fileStates, ","))
	named := strings.Split(asked, ",")
	states := slices.DeleteFunc(slices.Clone(fileStates), func(s string) bool { return !slices.Contains(named, s) })
	// The lengths differ if a state is unknown or named twice.
	if len(states) != len(named) {
		return parse.BadQuery("the state %q must be held, missing, conflict, or several of them with commas between",
			parse.Clip(asked))
	}
	limit, err := r.Limit(model.MaxListLimit, model.MaxListLimit)
	if err != nil {
		return err
	}
	place := states[0] + ":"
	if cursor := r.Params["cursor"]; cursor != "" {
		if place, err = parse.DecodeCursor(cursor, r.name, "link", asked); err != nil {
			return err
		}
	}
	out := api.LinkFileList{Files: []api.LinkFile{}}
	for i, state := range states {
		// Skip the states that earlier pages have finished. When a state is exhausted, place moves to the next one, so
		// one page can span several states.
		after, ok := strings.CutPrefix(place, state+":")
		if !ok || len(out.Files) >= int(limit) {
			continue
		}
		switch after, err = r.appendFiles(ctx, &out, state, after, int(limit)-len(out.Files)); {
		case err != nil:
			return err
		case after != "":
			place = state + ":" + after
		case i+1 < len(states):
			place = states[i+1] + ":"
		default:
			place = ""
		}
	}
	if place != "" {
		out.NextCursor = parse.EncodeCursor(r.name, "link", asked, place)
	}
	return r.AnswerValue(out)
}

// appendFiles appends a page of the files in one state, and returns where the next page begins, or "".
func (r Request) appendFiles(
	ctx context.Context, out *api.LinkFileList, state, after string, limit int,
) (string, error) {
	read := r.links.Held
	reason := ""
	switch state {
	case "conflict":
		return r.appendConflicts(ctx, out, after, limit)
	case "missing":
		read = r.links.Missing
		reason = "the other cluster has offered it, and it has not arrived"
	}
	page, err := read(ctx, r.name, after, uint32(limit))
	for _, e := range page.GetEntries() {
		out.Files = append(out.Files, api.LinkFile{
			Path: e.Path, State: state, SizeBytes: int64(max(e.ContentBytes(), e.Pending.GetBytes())),
			Reason: cmp.Or(reason, e.Pending.GetReason()),
		})
	}
	return page.GetNext(), err
}

// appendConflicts is appendFiles for conflicts.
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
	return page.GetNext(), err
}
