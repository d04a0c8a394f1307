package files

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// StatVersion returns the row of a version. The id 0 means the current one.
func StatVersion(
	ctx context.Context, gw backend.Gateway, tenant, path string, id uint64, withVolumes bool,
) (*messages.StatReply, error) {
	if id == 0 {
		return Stat(ctx, gw, tenant, path, withVolumes)
	}
	return gw.StatVersion(ctx, tenant, path, id, withVolumes)
}

// requestedState returns the version or the release that the query of a read names; otherwise 0 and nil.
func requestedState(query []byte) (version uint64, release *string, err error) {
	params, err := parse.Query(query)
	for _, p := range params {
		switch {
		case (p.Key == "version" || p.Key == "release") && (version != 0 || release != nil):
			return 0, nil, parse.BadQuery("give only one version or one release")
		case p.Key == "version":
			if version, err = parseVersion(p.Value); err != nil {
				return 0, nil, err
			}
		case p.Key == "release":
			release = new(p.Value)
		case p.Key == "at" || p.Key == "versionId": // others are ignored, but these must not get the current version
			return 0, nil, parse.BadQuery(
				"an old version is read with ?version=NUMBER; GET /versions?path=PATH&at=TIME tells the number")
		}
	}
	return version, release, err
}

func parseVersion(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 63)
	if err != nil || id == 0 {
		return 0, parse.BadQuery("the version %q must be a number that GET /versions lists", parse.Clip(text))
	}
	return id, nil
}

// deleteVersion answers DELETE /files/{path}?version=: 204.
func deleteVersion(c *request.Call, ctx context.Context, tenant, path, version string) error {
	id, err := parseVersion(version)
	if err != nil {
		return err
	}
	if c.Headers.IfMatch != nil || c.Headers.IfUnmodifiedSince != nil {
		return parse.BadQuery(
			"a version never changes, so its delete takes no condition; leave If-Match and If-Unmodified-Since out")
	}
	bypass, err := c.BypassesGovernance()
	if err != nil {
		return err
	}
	if err := c.Authorize(access.Destroy, access.File, path); err != nil {
		return err
	}
	if bypass {
		if err := c.Authorize(access.Bypass, access.File, path); err != nil {
			return err
		}
	}
	_, err = c.Env.Gateway.ChangeVersion(ctx, &messages.ChangeVersion{
		Tenant: tenant, Path: path, VersionId: id, Action: messages.ChangeVersion_DELETE, BypassGovernance: bypass,
	})
	return c.AnswerEmpty(err)
}

// RollBack answers POST /rollback: 204.
func RollBack(c *request.Call) (err error) {
	change := &messages.ChangeVersion{Tenant: c.Tenant(), Action: messages.ChangeVersion_ROLL_BACK}
	text, err := c.ReadJSON()
	if err != nil {
		return err
	}
	if change.Steps, err = decodeSteps(text); err != nil {
		return err
	}
	for _, step := range change.Steps {
		op := access.Restore
		if step.VersionId == 0 {
			op = access.Delete
		}
		if err := c.Authorize(op, access.File, step.Path); err != nil {
			return err
		}
	}
	_, err = c.Env.Gateway.ChangeVersion(c.Context(), change)
	return c.AnswerEmpty(err)
}

// decodeSteps reads the body of a rollback. A step without a version is refused: as 0 it would delete the file.
func decodeSteps(text []byte) ([]*messages.ChangeVersion_Step, error) {
	body, err := parse.DecodeTree(text)
	if err != nil {
		return nil, err
	}
	const form = `the body must be {"steps":[{"path":PATH,"version":NUMBER},…]}; the version 0 deletes the file`
	items, _ := body["steps"].([]any)
	if len(body) != 1 || len(items) == 0 {
		return nil, parse.BadJSON(form)
	}
	steps := make([]*messages.ChangeVersion_Step, len(items))
	for i, item := range items {
		step, _ := item.(parse.Object)
		path, hasPath := step["path"].(string)
		version, hasVersion := step.Count("version")
		if !hasPath || !hasVersion || len(step) != 2 {
			return nil, parse.BadJSON(form)
		}
		if err := parse.CheckWritable(path); err != nil {
			return nil, err
		}
		steps[i] = &messages.ChangeVersion_Step{Path: path, VersionId: version}
	}
	return steps, nil
}

// ListVersions answers GET /versions: all versions, or with ?at= those that were current at one moment.
func ListVersions(c *request.Call) error {
	// scope enters the checksum of the cursor, so that the cursor of another listing is rejected.
	scope := "versions" + c.Params["delimiter"] + c.Params["at"]
	req, err := readVersionList(c, scope)
	if err != nil {
		return err
	}
	reply, err := listReadable(c, access.ListVersions, req)
	if err != nil {
		return err
	}
	out := api.VersionListing{
		Versions: []api.FileVersion{}, Prefixes: append([]string{}, reply.Prefixes...),
		At: stampTime(uint64(reply.AtUnixUs)),
	}
	for _, f := range reply.Files {
		row := f.Row
		out.Versions = append(out.Versions, api.FileVersion{
			File: api.File{
				Path: f.Path, SizeBytes: int64(row.SizeBytes), Tier: int(row.Tier), Version: row.VersionID(),
				ETag:       string(row.AppendETag(nil)),
				ModifiedAt: render.OptionalTimestamp(row.ModifiedUnixMs),
			},
			Current: !row.Old(), DeleteMarker: row.DeleteMarker, StoredAt: stampTime(row.StoredStamp),
			RestoredFrom: row.RestoredFrom, Lock: lockOf(row),
		})
	}
	if reply.Next != "" { // the cursor holds the moment, so that all pages of "now" show the same one
		place := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(reply.AtUnixUs)),
			reply.NextVersion)
		out.NextCursor = parse.EncodeCursor(req.Tenant, req.Prefix, scope, string(place)+reply.Next)
	}
	return c.AnswerValue(out)
}

func readVersionList(c *request.Call, scope string) (*messages.List, error) {
	req, err := firstPage(c)
	if err != nil {
		return nil, err
	}
	if path, given := c.Params["path"]; given {
		if req.Prefix != "" || model.CheckStoredPath(path) != nil {
			return nil, parse.BadQuery("path must name one file, and excludes prefix")
		}
		req.Prefix = path
		req.OnePath = true
	}
	// A catalog that is behind would show another state for the same moment, so the listing waits for a master.
	req.Of = messages.List_MOMENT
	req.Header = &messages.Header{CheckedOnly: true}
	text, given := c.Params["at"]
	switch at, err := time.Parse(time.RFC3339, text); {
	case !given:
		req.Of = messages.List_VERSIONS
	case text == "now":
		req.AtUnixUs = math.MaxInt64
	case err == nil:
		// The catalog takes only positive times. A negative value is a moment that it has returned for a cursor.
		req.AtUnixUs = max(at.UnixMicro(), 1)
	default:
		return nil, parse.BadQuery("at=%q must be \"now\" or a time such as 2026-12-24T18:00:00Z", parse.Clip(text))
	}
	if c.Params["cursor"] == "" {
		return req, nil
	}
	place, err := parse.DecodeCursor(c.Params["cursor"], req.Tenant, req.Prefix, scope)
	if err != nil {
		return nil, err
	}
	// The cursor has the moment and the version in 8 bytes each, and then the path.
	if len(place) <= 16 || !utf8.ValidString(place[16:]) || (req.OnePath && place[16:] != req.Prefix) {
		return nil, parse.BadQuery("the cursor is not one of this listing")
	}
	numbers := []byte(place[:16])
	req.AtUnixUs = int64(binary.BigEndian.Uint64(numbers))
	req.AfterVersion = binary.BigEndian.Uint64(numbers[8:])
	req.After = place[16:]
	return req, nil
}

// stampTime returns the time of a stamp with all its digits, or nil for 0.
func stampTime(stamp uint64) *api.Timestamp {
	if stamp == 0 {
		return nil
	}
	return new(api.Timestamp(messages.StampTime(stamp).Format("2006-01-02T15:04:05.000000Z")))
}

var versioningStates = map[string]messages.VersioningState{
	api.VersioningEnabled:   messages.VersioningState_VERSIONING_ENABLED,
	api.VersioningSuspended: messages.VersioningState_VERSIONING_SUSPENDED,
	api.VersioningOff:       messages.VersioningState_VERSIONING_OFF,
}

// ListVersioning answers GET /versioning with the tenant's rules.
func ListVersioning(c *request.Call) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	req, err := firstPage(c)
	if err != nil {
		return err
	}
	if err := parse.CheckReadable(req.Prefix); err != nil {
		return err
	}
	query := messages.NewQuery(req.Tenant, &messages.VersioningQuery{Prefix: req.Prefix})
	reply, err := c.Env.Gateway.Query(c.Context(), query)
	if err != nil {
		return err
	}
	c.SetConsistencyHeader(reply.Unchecked)
	out := api.VersioningRules{Tenant: req.Tenant, Rules: []api.VersioningRule{}}
	for _, row := range reply.Versioning.GetRules() {
		if !visible(c, row.Prefix) {
			continue
		}
		rule := api.VersioningRule{Prefix: row.Prefix, State: api.VersioningSuspended, KeepSeconds: row.KeepSeconds}
		if row.State == messages.VersioningState_VERSIONING_ENABLED {
			rule.State = api.VersioningEnabled
			// CompleteStamp is the time since which versioning has been enabled without a break.
			rule.CompleteSince = stampTime(row.CompleteStamp)
		}
		rule.DirectoryLock = directoryLockOf(row.Lock)
		out.Rules = append(out.Rules, rule)
	}
	return c.AnswerValue(out)
}

// ChangeVersioning answers PUT /versioning with the tenant's rules after the change.
func ChangeVersioning(c *request.Call) error {
	f := c.ReadObject("prefix", "state", "keep_seconds",
		"object_lock", "default_retention_mode", "default_retention_seconds")
	name, _ := f.Object["state"].(string)
	state, known := versioningStates[name]
	f.Require(known, `the field "state" must be "enabled", "suspended" or "off"`)
	rule := &messages.SetVersioning{
		Tenant: c.Tenant(), State: state, Prefix: f.Text("prefix"), ByAdmin: access.Holds(c.Who, model.ActionAdmin),
		SetKeep: f.Has("keep_seconds"), KeepSeconds: f.Count("keep_seconds"), Lock: decodeLockRule(f),
	}
	if f.Err != nil {
		return f.Err
	}
	f.Check(c.Authorize(access.SetVersioning, access.Tree, rule.Prefix))
	if rule.Lock != nil {
		f.Check(c.Authorize(access.SetLockRule, access.Tree, rule.Prefix))
	}
	// The time for old versions is stored in the lifecycle rule. Turning versioning off removes it from there, even if
	// an admin has set it, and the time of a parent directory then applies.
	if rule.SetKeep || state == messages.VersioningState_VERSIONING_OFF {
		f.Check(authorizeLifecycle(c, rule.Prefix))
	}
	if f.Err != nil {
		return f.Err
	}
	if err := c.Env.Gateway.SetVersioning(c.Context(), rule); err != nil {
		return err
	}
	return ListVersioning(c)
}
