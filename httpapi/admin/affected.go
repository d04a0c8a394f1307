package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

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

// ListAffected answers GET /cluster/replication/files: the files in lost, damaged or stranded volumes, by tenant and
// path, a page at a time.
func ListAffected(c *request.Call) error {
	req, err := readAffected(c)
	if err != nil {
		return err
	}
	reply, err := c.Env.Gateway.Affected(c.Context(), req.tenant, contentStates[req.state], req.after, req.limit)
	if err != nil {
		return err
	}
	c.SetConsistencyHeader(reply.Unchecked)
	out := api.AffectedFileList{Files: []api.AffectedFile{}}
	// A file outside of a release has the key "", and needs no lookup. Neither is there one without a master.
	ids := map[string]string{"": ""} // by the key of the release
	for _, f := range reply.Files {
		dir, key, path := releases.Locate(f.Path)
		if _, known := ids[key]; !known && !reply.Unchecked {
			r, _ := releases.Service{Store: c.Env.Gateway, Tenant: f.Tenant}.WithKey(c.Context(), dir, key)
			ids[key] = r.GetId() // an unfinished release has none
		}
		out.Files = append(out.Files, api.AffectedFile{
			Tenant: f.Tenant, Path: path, Version: f.Version, SizeBytes: int64(f.SizeBytes),
			State: contentStateName(f.State), VolumeIDs: f.Volumes,
			Old: f.Old, Tier: int(f.Tier), ReleaseID: ids[key], ReleaseDirectory: dir,
		})
	}
	if reply.Next != "" {
		out.NextCursor = parse.EncodeCursor(req.tenant, "affected", req.state, reply.Next)
	}
	return c.AnswerValue(out)
}

// namedFiles is how many files a warning names.
const namedFiles = 3

// learnAffected checks the warnings about unreadable content, which describe volumes, against the files. withNames also
// adds the paths of the first files.
func learnAffected(c *request.Call, a *api.ClusterStatus, withNames bool) {
	isLoss := func(w api.Warning) bool { return w.Code == warning.ContentLost.Code }
	// A loss needs the list for every caller, because its warning is lowered if no file is affected. The other warnings
	// about content need it only for the names.
	needsFiles := func(w api.Warning) bool { return isLoss(w) || (withNames && strings.HasPrefix(w.Code, "content_")) }
	if !slices.ContainsFunc(a.Warnings, needsFiles) {
		return
	}
	ctx := c.Within(time.Second)
	reply, err := c.Env.Gateway.Affected(ctx, "", messages.ContentState_CONTENT_STATE_UNSPECIFIED, "", 0)
	if err != nil {
		return // the warnings name the command that lists the files
	}
	isLost := func(f *messages.AffectedFile) bool { return f.State >= messages.ContentState_CONTENT_LOST }
	complete := reply.Next == "" && !reply.Unchecked
	// Only a complete and current list proves that no file is lost.
	if complete && slices.ContainsFunc(a.Warnings, isLoss) && !slices.ContainsFunc(reply.Files, isLost) {
		a.Warnings = slices.DeleteFunc(a.Warnings, isLoss)
		render.AddWarnings(a, warning.Kind{Code: warning.ContentLost.Code, Severity: warning.Info}.Newf(
			"content of a volume is lost, but no file is affected, so no action is needed. The state stays degraded "+
				"until nothing else uses that volume"))
	}
	if withNames {
		nameAffected(a.Warnings, reply)
	}
}

// nameAffected adds the first affected files to the warnings about unreadable content, before their remedy.
func nameAffected(warnings []api.Warning, reply *messages.FindAffectedReply) {
	for i, w := range warnings {
		var names []string
		for _, f := range reply.Files {
			// Tier 3 has a separate warning with the same code, which is not critical.
			critical := model.Tier(f.Tier) != model.TierRebuildable
			if w.Code == "content_"+contentStateName(f.State) && critical == (w.Severity == warning.Critical) {
				dir, _, name := releases.Locate(f.Path)
				if dir != "" {
					name += " in a release"
				}
				// The next line removes the suffix again for the default tenant.
				name += " of tenant " + f.Tenant
				names = append(names, strings.TrimSuffix(name, " of tenant "+model.DefaultTenant))
			}
		}
		list := strings.Join(names[:min(len(names), namedFiles)], ", ")
		switch {
		case len(names) == 0:
			continue
		// Only the first page was read, so the number of the other files is not known.
		case reply.Next != "":
			list += " and possibly more"
		case len(names) > namedFiles:
			list += fmt.Sprintf(" and %d more", len(names)-namedFiles)
		}
		// The text has the form "cause; remedy" (package cluster/affected).
		warnings[i].Text = strings.Replace(w.Text, "; ", ": "+list+"; ", 1)
	}
}

func readAffected(c *request.Call) (req affectedQuery, err error) {
	req = affectedQuery{tenant: c.Params["tenant"], state: c.Params["state"]}
	if req.tenant != "" {
		if err := model.CheckTenant(req.tenant); err != nil {
			return req, err
		}
	}
	if known := slices.Sorted(maps.Keys(contentStates)); req.state != "" && !slices.Contains(known, req.state) {
		return req,
			parse.BadQuery("the state %q is not known%s", parse.Clip(req.state), parse.Suggest(req.state, known))
	}
	if req.limit, err = c.Limit(model.MaxListLimit, model.MaxListLimit); err != nil {
		return req, err
	}
	if cursor := c.Params["cursor"]; cursor != "" {
		req.after, err = parse.DecodeCursor(cursor, req.tenant, "affected", req.state)
	}
	return req, err
}
