package httpapi

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// versioned is the part of the Gateway that deals with old versions.
type versioned interface {
	// StatVersion is Stat for one version of a file. A delete marker is not_found.
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	SetVersioning(ctx context.Context, rule *messages.SetVersioning) error
	ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error)
}

// statVersion returns the row of a version. The id 0 means the current one.
func statVersion(
	ctx context.Context, gw Gateway, tenant, path string, id uint64, withVolumes bool,
) (*messages.StatReply, error) {
	if id == 0 {
		return statFile(ctx, gw, tenant, path, withVolumes)
	}
	return gw.StatVersion(ctx, tenant, path, id, withVolumes)
}

// requestedVersion returns the version that the query of a read names, or 0.
func requestedVersion(query []byte) (uint64, error) {
	params, err := parseQuery(query)
	for _, p := range params {
		switch p.key {
		case "version":
			return parseVersion(p.value)
		case "at", "versionId": // other parameters are ignored, but these must not get the current version
			return 0, badQuery(
				"an old version is read with ?version=NUMBER; GET /versions?path=PATH&at=TIME tells the number")
		}
	}
	return 0, err
}

func parseVersion(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 63)
	if err != nil || id == 0 {
		return 0, badQuery("the version %q must be a number that GET /versions lists", clip(text))
	}
	return id, nil
}

// deleteVersion answers DELETE /files/{path}?version=: 204.
func (c *call) deleteVersion(ctx context.Context, tenant, path, version string) error {
	id, err := parseVersion(version)
	if err != nil {
		return err
	}
	if c.h.ifMatch != nil || c.h.ifUnmodifiedSince != nil {
		return badQuery(
			"a version never changes, so its delete takes no condition; leave If-Match and If-Unmodified-Since out")
	}
	bypass, err := c.bypassesGovernance()
	if err != nil {
		return err
	}
	_, err = c.s.gw.ChangeVersion(ctx, &messages.ChangeVersion{
		Tenant: tenant, Path: path, VersionId: id, Action: messages.ChangeVersion_DELETE, BypassGovernance: bypass,
	})
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return err
}

// rollBack answers POST /rollback: 204.
func (c *call) rollBack() (err error) {
	change := &messages.ChangeVersion{Action: messages.ChangeVersion_ROLL_BACK}
	if change.Tenant, err = readTenant(c.h.tenant); err != nil {
		return err
	}
	text, err := c.readJSON()
	if err != nil {
		return err
	}
	if change.Steps, err = decodeSteps(text); err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	_, err = c.s.gw.ChangeVersion(ctx, change)
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return err
}

// decodeSteps reads the body of a rollback. A step without a version is refused: as 0 it would delete the file.
func decodeSteps(text []byte) ([]*messages.ChangeVersion_Step, error) {
	body, err := decodeTree(text)
	if err != nil {
		return nil, err
	}
	const form = `the body must be {"steps":[{"path":PATH,"version":NUMBER},…]}; the version 0 deletes the file`
	items, _ := body["steps"].([]any)
	if len(body) != 1 || len(items) == 0 {
		return nil, badJSON(form)
	}
	steps := make([]*messages.ChangeVersion_Step, len(items))
	for i, item := range items {
		step, _ := item.(object)
		path, hasPath := step["path"].(string)
		version, err := step.count("version")
		if err != nil || !hasPath || step["version"] == nil || len(step) != 2 {
			return nil, badJSON(form)
		}
		if err := checkWritable(path); err != nil {
			return nil, err
		}
		steps[i] = &messages.ChangeVersion_Step{Path: path, VersionId: version}
	}
	return steps, nil
}

// listVersions answers GET /versions: all versions, or with ?at= those that were current at one moment.
func (c *call) listVersions() error {
	scope := "versions" + c.params["delimiter"] + c.params["at"]
	req, err := c.readVersionList(scope)
	if err != nil {
		return err
	}
	reply, err := c.listPage(req)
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
				ETag: string(appendETag(nil, row.Version, row.Crc32C)), ModifiedAt: moment(row.ModifiedUnixMs),
			},
			Current: !row.Old(), DeleteMarker: row.DeleteMarker, StoredAt: stampTime(row.StoredStamp),
			RestoredFrom: row.RestoredFrom, Lock: lockOf(row),
		})
	}
	if reply.Next != "" { // the cursor holds the moment, so that all pages of "now" show the same one
		place := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(reply.AtUnixUs)),
			reply.NextVersion)
		out.NextCursor = encodeCursor(req.Tenant, req.Prefix, scope, string(place)+reply.Next)
	}
	return c.answerValue(out)
}

func (c *call) readVersionList(scope string) (*messages.List, error) {
	req, err := c.firstPage()
	if err != nil {
		return nil, err
	}
	if path, given := c.params["path"]; given {
		if req.Prefix != "" || model.CheckStoredPath(path) != nil {
			return nil, badQuery("path must name one file, and excludes prefix")
		}
		req.Prefix, req.OnePath = path, true
	}
	// A catalog that is behind would show another state for the same moment, so the listing waits for a master.
	req.Of, req.Header = messages.List_MOMENT, &messages.Header{CheckedOnly: true}
	text, given := c.params["at"]
	switch at, err := time.Parse(time.RFC3339, text); {
	case !given:
		req.Of = messages.List_VERSIONS
	case text == "now":
		req.AtUnixUs = math.MaxInt64
	case err == nil:
		req.AtUnixUs = max(at.UnixMicro(), 1)
	default:
		return nil, badQuery("at=%q must be \"now\" or a time such as 2026-12-24T18:00:00Z", clip(text))
	}
	if c.params["cursor"] == "" {
		return req, nil
	}
	place, err := decodeCursor(c.params["cursor"], req.Tenant, req.Prefix, scope)
	if err != nil {
		return nil, err
	}
	if len(place) <= 16 || !utf8.ValidString(place[16:]) {
		return nil, badQuery("the cursor is not one of this listing")
	}
	numbers := []byte(place[:16])
	req.AtUnixUs, req.AfterVersion, req.After =
		int64(binary.BigEndian.Uint64(numbers)), binary.BigEndian.Uint64(numbers[8:]), place[16:]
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

// listVersioning answers GET /versioning with the tenant's rules.
func (c *call) listVersioning() error {
	req, err := c.firstPage()
	if err != nil {
		return err
	}
	req.Of = messages.List_RULES
	reply, err := c.listPage(req)
	if err != nil {
		return err
	}
	out := api.VersioningRules{Tenant: req.Tenant, Rules: []api.VersioningRule{}}
	for _, row := range reply.Rules {
		rule := api.VersioningRule{Prefix: row.Prefix, State: api.VersioningSuspended, KeepSeconds: row.KeepSeconds}
		if row.State == messages.VersioningState_VERSIONING_ENABLED {
			rule.State, rule.CompleteSince = api.VersioningEnabled, stampTime(row.CompleteStamp)
		}
		rule.DirectoryLock = directoryLockOf(row.Lock)
		out.Rules = append(out.Rules, rule)
	}
	return c.answerValue(out)
}

// changeVersioning answers PUT /versioning with the tenant's rules after the change.
func (c *call) changeVersioning() error {
	obj, err := c.readObject("prefix", "state", "keep_seconds",
		"object_lock", "default_retention_mode", "default_retention_seconds")
	if err != nil {
		return err
	}
	name, _ := obj["state"].(string)
	state, known := versioningStates[name]
	if !known {
		return badJSON(`the field "state" must be "enabled", "suspended" or "off"`)
	}
	rule := &messages.SetVersioning{State: state, SetKeep: obj["keep_seconds"] != nil}
	if rule.Tenant, err = readTenant(c.h.tenant); err != nil {
		return err
	}
	if rule.Prefix, err = obj.text("prefix"); err != nil {
		return err
	}
	if rule.KeepSeconds, err = obj.count("keep_seconds"); err != nil {
		return err
	}
	if rule.Lock, err = decodeLockRule(obj); err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	if err := c.s.gw.SetVersioning(ctx, rule); err != nil {
		return err
	}
	return c.listVersioning()
}
