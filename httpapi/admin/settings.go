package admin

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const (
	keyAutomatic = "rebalance.automatic"
	// maxNestedShown limits the length of a value quoted in an error.
	maxNestedShown = 200
	// keyWithoutEffect is a field of the answer that is no setting. A change may have it, and it is ignored there.
	keyWithoutEffect = "without_effect"
)

// insteadOfZero has hints for shares that must not be 0.
var insteadOfZero = map[string]string{
	"rebalance.spread": "; to turn off automatic rebalancing, set " + keyAutomatic + " to false",
}

// ConfigTree is the configuration as a JSON document.
func ConfigTree(s *messages.Settings) parse.Object {
	doc := parse.Object{"version": s.GetVersion()}
	for _, f := range settings.All() {
		at, names := doc, strings.Split(f.Key, ".")
		for _, name := range names[:len(names)-1] {
			if at[name] == nil {
				at[name] = parse.Object{}
			}
			at = at[name].(parse.Object)
		}
		at[names[len(names)-1]] = f.Of(s)
	}
	return doc
}

// withoutEffect lists the settings that are on and do nothing, because the licence lacks a
// feature; none if the licence is not known.
func withoutEffect(s *messages.Settings, info *messages.LicenseInfo) (out []api.IdleSetting) {
	for _, f := range settings.All() {
		for _, has := range info.GetFeatures() {
			if f.Feature == has.Name && f.Of(s) == true && !has.Granted {
				out = append(out, api.IdleSetting{
					Key: f.Key, Feature: f.Feature, Level: has.Level, Current: info.Level,
				})
			}
		}
	}
	return out
}

// decodePatch applies a JSON merge patch (RFC 7396) to the settings, and also returns the keys that it sets. It refuses
// null, because no setting can be removed. If old is nil, all settings must be given. The error lists all problems.
func decodePatch(patch parse.Object, old *messages.Settings) (*messages.Settings, []string, error) {
	s := &messages.Settings{}
	if old != nil {
		s = proto.CloneOf(old)
	}
	p := &parse.Problems{}
	if v, given := patch["version"]; given {
		if n := p.Whole("version", v, 0, math.MaxInt64); len(p.List) == 0 && n != old.GetVersion() {
			p.Add("version", "is %d; it is counted by the cluster and cannot be set", old.GetVersion())
		}
		delete(patch, "version")
	}
	delete(patch, keyWithoutEffect)
	given := applyPatch(p, patch, "", s)
	for _, f := range settings.All() {
		if old == nil && !slices.Contains(given, f.Key) {
			p.Add(f.Key, "must be given: this cluster has no settings yet")
		}
	}
	checkSettings(p, s)
	if err := p.Err("change the configuration"); err != nil {
		return nil, nil, err
	}
	return s, given, nil
}

// applyPatch sets the fields that a branch of the patch names, and returns their keys.
func applyPatch(p *parse.Problems, patch parse.Object, prefix string, s *messages.Settings) (given []string) {
	for _, name := range patch.Keys() {
		key, value := prefix+name, patch[name]
		f, branch := findSetting(key)
		below, isTree := value.(parse.Object)
		switch {
		case strings.Contains(name, ".") && (f != nil || branch):
			p.Add(key, "settings are nested; send %s", nested(key, value))
		case strings.Contains(name, ".") || f == nil && !branch:
			p.Add(key, "unknown setting%s", parse.Suggest(key, settingKeys()))
		case branch && isTree:
			given = append(given, applyPatch(p, below, key+".", s)...)
		case branch:
			p.Add(key, "must be an object, not %s", parse.Shown(value))
		case value == nil:
			p.Add(key, "cannot be taken away; give a value")
		case f.Kind == settings.Whole:
			f.Set(s, p.Whole(key, value, 0, math.MaxInt64))
		case f.Kind == settings.Share:
			before := len(p.List)
			share := p.Share(key, value)
			if f.Set(s, share); f.AboveZero && share == 0 && len(p.List) == before {
				p.Add(key, "must be more than 0%s", insteadOfZero[key])
			}
		default:
			f.Set(s, p.Flag(key, value))
		}
		if f != nil {
			given = append(given, key)
		}
	}
	return given
}

// nested shows how a patch names the setting of a key with dots.
func nested(key string, value any) string {
	for _, name := range slices.Backward(strings.Split(key, ".")) {
		value = parse.Object{name: value}
	}
	text, err := json.Marshal(value)
	if err != nil || len(text) > maxNestedShown {
		return "an object for each part of the name"
	}
	return string(text)
}

// findSetting returns the setting of a key, or that the key is a branch above settings.
func findSetting(key string) (f *settings.Setting, branch bool) {
	for _, known := range settings.All() {
		switch {
		case known.Key == key:
			return &known, false
		case strings.HasPrefix(known.Key, key+"."):
			branch = true
		}
	}
	return nil, branch
}

// settingKeys lists the settings and the branches above them.
func settingKeys() (keys []string) {
	for _, f := range settings.All() {
		for at, c := range f.Key {
			if c == '.' && !slices.Contains(keys, f.Key[:at]) {
				keys = append(keys, f.Key[:at])
			}
		}
		keys = append(keys, f.Key)
	}
	return keys
}

// checkSettings checks settings that must fit each other. It skips settings that are already invalid.
func checkSettings(p *parse.Problems, s *messages.Settings) {
	wrong := func(prefix string) bool {
		return slices.ContainsFunc(p.List, func(q parse.Problem) bool { return strings.HasPrefix(q.Key, prefix) })
	}
	if sum := s.WeightFree + s.WeightDisk + s.WeightLoad + s.WeightLatency; !wrong("placement") &&
		math.Abs(sum-1) > 0.001 {
		p.Add("placement.weights", "the weights sum to %.3f; they must sum to 1", sum)
	}
	if !wrong("disk") && (s.WarnUsedShare > s.FullUsedShare || s.FullUsedShare > s.ReadOnlyUsedShare) {
		p.Add("disk", "warn_used_share %g, full_used_share %g and read_only_used_share %g must ascend", s.WarnUsedShare,
			s.FullUsedShare, s.ReadOnlyUsedShare)
	}
}

// ShowConfig answers GET /cluster/config.
func ShowConfig(c *request.Call) error {
	status, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return err
	}
	s := status.GetCluster().GetSettings()
	if s == nil {
		return model.Errorf(model.CodeNotFound, "read the configuration",
			"this cluster was created before settings existed; PUT all of them with If-Match: 0")
	}
	return answerConfig(c, s, status.License)
}

func answerConfig(c *request.Call, s *messages.Settings, info *messages.LicenseInfo) error {
	c.HTTP.Response.Header.Set("ETag", `"`+strconv.FormatUint(s.GetVersion(), 10)+`"`)
	doc := ConfigTree(s)
	if idle := withoutEffect(s, info); len(idle) > 0 {
		doc[keyWithoutEffect] = idle
	}
	return c.AnswerValue(doc)
}

// ChangeConfig answers PUT /cluster/config, a JSON merge patch with If-Match.
func ChangeConfig(c *request.Call) error {
	want, whichever, err := readConfigVersion(c.Headers.IfMatch)
	if err != nil {
		return err
	}
	body, err := c.ReadTree()
	if err != nil {
		return err
	}
	ctx := c.Context()
	status, err := clusterToChange(c, ctx)
	if err != nil {
		return err
	}
	old := status.GetCluster().GetSettings()
	if !whichever && want != old.GetVersion() {
		return model.Errorf(model.CodePreconditionFailed, "change the configuration",
			"the configuration is at version %d, not %d; read it again and repeat the change", old.GetVersion(), want).
			With("version", strconv.FormatUint(old.GetVersion(), 10))
	}
	s, given, err := decodePatch(body, old)
	if err != nil {
		return err
	}
	// Require the version that the patch was applied to.
	reply, err := request.Ask[*messages.ChangeClusterReply](ctx, c.Env.Gateway, &messages.ChangeSettings{
		Settings: s, IfVersion: old.GetVersion(),
		AutoRebalanceAsked: s.AutoRebalance && slices.Contains(given, keyAutomatic),
	})
	if err != nil {
		return err
	}
	if now := reply.GetCluster().GetSettings(); now != nil {
		s = now
	}
	return answerConfig(c, s, status.License)
}

// clusterToChange returns the state on which to base a change. It refuses a state that may be stale, because the change
// could undo newer ones.
func clusterToChange(c *request.Call, ctx context.Context) (*messages.ClusterStatusReply, error) {
	status, err := c.Env.Gateway.Cluster(ctx)
	if err == nil && status.Unchecked {
		err = model.Errorf(model.CodeNoMaster, "change the cluster",
			"there is no master, so the present settings are not known; nothing was changed, try again")
	}
	return status, err
}

// readConfigVersion reads If-Match: a version, quoted or not, or *.
func readConfigVersion(value []byte) (version uint64, whichever bool, err error) {
	text := string(parse.TrimOWS(value))
	if text == "*" {
		return 0, true, nil
	}
	if bare, ok := strings.CutPrefix(text, `"`); ok {
		text = strings.TrimSuffix(bare, `"`)
	}
	version, err = strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, false, parse.BadTag(
			"send If-Match with the version that GET %s/cluster/config shows, or * for whichever it is",
			request.BasePath)
	}
	return version, false, nil
}
