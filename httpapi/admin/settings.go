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

// This file has GET and PUT /cluster/config, which show and change the settings of the whole cluster.
//
// Package settings declares each setting with a dotted key, such as placement.weights.io_load. The API shows them as
// nested JSON objects. A *branch* is a key that has settings below it, such as placement.weights.
//
// The cluster stores all settings as one value with a version, and a change replaces that value. A PUT therefore reads
// the present settings, applies its patch, and writes the result on the condition that the version is still the same.
// Either the whole patch is applied, or nothing.

const (
	keyAutomaticRebalance = "rebalance.automatic"
	// keyWithoutEffect names the field of the response that has the result of withoutEffect. It is not a setting.
	keyWithoutEffect = "without_effect"

	// maxExampleBytes limits the JSON that an error shows as an example.
	maxExampleBytes = 200
	// weightTolerance is how far the sum of the placement weights may be from 1.
	weightTolerance = 0.001
)

// insteadOfZero has, by key, advice for an operator who sets a share to 0 where that is not allowed.
var insteadOfZero = map[string]string{
	"rebalance.spread": "; to turn off automatic rebalancing, set " + keyAutomaticRebalance + " to false",
}

// ShowConfig answers GET /cluster/config.
func ShowConfig(c *request.Call) error {
	status, err := askMaster(c, c.Env.Gateway.Cluster)
	if err != nil {
		return err
	}
	current := status.GetCluster().GetSettings()
	if current == nil {
		return model.Errorf(model.CodeNotFound, "read the configuration",
			"this cluster was created before settings existed; PUT all of them with If-Match: 0")
	}
	return answerConfig(c, current, status.License)
}

// ChangeConfig answers PUT /cluster/config. The body is a JSON merge patch. If-Match is required: it has the version
// that the client has read, or "*".
func ChangeConfig(c *request.Call) error {
	wantVersion, anyVersion, err := readConfigVersion(c.Headers.IfMatch)
	if err != nil {
		return err
	}
	patch, err := c.ReadTree()
	if err != nil {
		return err
	}

	ctx := c.Context()
	status, err := clusterToChange(c, ctx)
	if err != nil {
		return err
	}
	old := status.GetCluster().GetSettings() // nil, and at version 0, if the cluster has no settings yet
	if !anyVersion && wantVersion != old.GetVersion() {
		return model.Errorf(model.CodePreconditionFailed, "change the configuration",
			"the configuration is at version %d, not %d; read it again and repeat the change",
			old.GetVersion(), wantVersion).
			With("version", strconv.FormatUint(old.GetVersion(), 10))
	}
	patched, givenKeys, err := decodePatch(patch, old)
	if err != nil {
		return err
	}

	reply, err := request.Ask[*messages.ChangeClusterReply](ctx, c.Env.Gateway, &messages.ChangeSettings{
		Settings: patched,
		// Require the version that the patch was applied to, even with "If-Match: *". Otherwise the settings that the
		// patch does not name would undo a concurrent change.
		IfVersion: old.GetVersion(),
		// Automatic rebalancing needs a licence. If it is merely still on after the licence has ended, that must not
		// block changes of other settings. So the catalog needs to know whether this patch has asked for it.
		AutoRebalanceAsked: patched.AutoRebalance && slices.Contains(givenKeys, keyAutomaticRebalance),
	})
	if err != nil {
		return err
	}
	// Prefer the settings in the master's reply, because they have the new version. patched still has the old one.
	if stored := reply.GetCluster().GetSettings(); stored != nil {
		return answerConfig(c, stored, status.License)
	}
	return answerConfig(c, patched, status.License)
}

// readConfigVersion parses If-Match: a version, with or without quotes, or "*" for any version.
func readConfigVersion(value []byte) (version uint64, anyVersion bool, err error) {
	text := string(parse.TrimOWS(value))
	if text == "*" {
		return 0, true, nil
	}
	if unquoted, ok := strings.CutPrefix(text, `"`); ok {
		text = strings.TrimSuffix(unquoted, `"`)
	}
	version, err = strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, false, parse.BadTag(
			"send If-Match with the version that GET %s/cluster/config shows, or * for whichever it is",
			request.BasePath)
	}
	return version, false, nil
}

// clusterToChange returns the state on which to base a change. A node without a master answers from its own catalog,
// and marks that as unchecked. Such a state is refused, because a change that is based on it could undo newer ones.
func clusterToChange(c *request.Call, ctx context.Context) (*messages.ClusterStatusReply, error) {
	status, err := c.Env.Gateway.Cluster(ctx)
	if err == nil && status.Unchecked {
		err = model.Errorf(model.CodeNoMaster, "change the cluster",
			"there is no master, so the present settings are not known; nothing was changed, try again")
	}
	return status, err
}

// answerConfig responds with the settings, and with their version as the ETag.
func answerConfig(c *request.Call, s *messages.Settings, licence *messages.LicenseInfo) error {
	c.HTTP.Response.Header.Set("ETag", `"`+strconv.FormatUint(s.GetVersion(), 10)+`"`)
	doc := ConfigTree(s)
	if unlicensed := withoutEffect(s, licence); len(unlicensed) > 0 {
		doc[keyWithoutEffect] = unlicensed
	}
	return c.AnswerValue(doc)
}

// ConfigTree returns the settings and their version as nested JSON objects.
func ConfigTree(s *messages.Settings) parse.Object {
	doc := parse.Object{"version": s.GetVersion()}
	for _, setting := range settings.All() {
		names := strings.Split(setting.Key, ".")
		last := len(names) - 1
		branch := doc
		for _, name := range names[:last] {
			if branch[name] == nil {
				branch[name] = parse.Object{}
			}
			branch = branch[name].(parse.Object)
		}
		branch[names[last]] = setting.Of(s)
	}
	return doc
}

// withoutEffect lists the settings that are on but do nothing, because the licence lacks their feature. It lists none
// if the licence is not known.
func withoutEffect(s *messages.Settings, licence *messages.LicenseInfo) (out []api.IdleSetting) {
	for _, setting := range settings.All() {
		for _, feature := range licence.GetFeatures() {
			// Of returns a value of any type. Only a boolean setting can equal true.
			if setting.Feature == feature.Name && setting.Of(s) == true && !feature.Granted {
				out = append(out, api.IdleSetting{
					Key: setting.Key, Feature: setting.Feature, Level: feature.Level, Current: licence.Level,
				})
			}
		}
	}
	return out
}

// decodePatch applies a JSON merge patch (RFC 7396) to a copy of old. It returns that copy and the keys of the settings
// that the patch names. Unlike the RFC it rejects null, because no setting can be removed. If old is nil, the patch
// must name all settings. The error lists all problems.
func decodePatch(patch parse.Object, old *messages.Settings) (*messages.Settings, []string, error) {
	patched := &messages.Settings{}
	if old != nil {
		patched = proto.CloneOf(old)
	}
	problems := &parse.Problems{}

	// A client may edit the response to a GET and send it back, with "version" and keyWithoutEffect, which are not
	// settings. The version is accepted only if it is the present one, even with "If-Match: *".
	if value, given := patch["version"]; given {
		version := problems.Whole("version", value, 0, math.MaxInt64)
		isNumber := len(problems.List) == 0 // Whole has reported any other value
		if isNumber && version != old.GetVersion() {
			problems.Add("version", "is %d; it is counted by the cluster and cannot be set", old.GetVersion())
		}
		delete(patch, "version")
	}
	delete(patch, keyWithoutEffect)

	givenKeys := applyPatch(problems, patch, "", patched)
	if old == nil {
		for _, setting := range settings.All() {
			if !slices.Contains(givenKeys, setting.Key) {
				problems.Add(setting.Key, "must be given: this cluster has no settings yet")
			}
		}
	}
	checkSettings(problems, patched)
	if err := problems.Err("change the configuration"); err != nil {
		return nil, nil, err
	}
	return patched, givenKeys, nil
}

// applyPatch stores the values of one object of the patch in s, and returns the keys of their settings. prefix is the
// key of that object with a final dot, or empty for the whole patch.
func applyPatch(
	problems *parse.Problems, patch parse.Object, prefix string, s *messages.Settings,
) (givenKeys []string) {
	for _, name := range patch.Keys() {
		key := prefix + name
		value := patch[name]
		setting, isBranch := findSetting(key)
		object, isObject := value.(parse.Object)
		switch {
		case setting == nil && !isBranch:
			problems.Add(key, "unknown setting%s", parse.Suggest(key, settingKeys()))
		case strings.Contains(name, "."):
			// The key exists, but the patch has it as one name with dots, as the documents and the command line do.
			problems.Add(key, "settings are nested; send %s", nestedExample(key, value))
		case isBranch && isObject:
			givenKeys = append(givenKeys, applyPatch(problems, object, key+".", s)...)
		case isBranch:
			problems.Add(key, "must be an object, not %s", parse.Shown(value))
		default:
			applyValue(problems, setting, value, s)
		}
		// A setting with an invalid value counts as given, so that it is not also reported as missing.
		if setting != nil {
			givenKeys = append(givenKeys, key)
		}
	}
	return givenKeys
}

// applyValue stores the JSON value of one setting in s. A value of the wrong type is a problem, and is stored as zero.
func applyValue(problems *parse.Problems, setting *settings.Setting, value any, s *messages.Settings) {
	key := setting.Key
	switch {
	case value == nil:
		problems.Add(key, "cannot be taken away; give a value")
	case setting.Kind == settings.Whole:
		setting.Set(s, problems.Whole(key, value, 0, math.MaxInt64))
	case setting.Kind == settings.Share: // a fraction from 0 to 1
		problemsBefore := len(problems.List)
		share := problems.Share(key, value)
		setting.Set(s, share)
		// An invalid value also yields 0, but has been reported already.
		isValid := len(problems.List) == problemsBefore
		if isValid && share == 0 && setting.AboveZero {
			problems.Add(key, "must be more than 0%s", insteadOfZero[key])
		}
	default: // a boolean
		setting.Set(s, problems.Flag(key, value))
	}
}

// nestedExample returns the JSON patch that sets a dotted key to value, or a description of it if that is too long.
func nestedExample(key string, value any) string {
	for _, name := range slices.Backward(strings.Split(key, ".")) {
		value = parse.Object{name: value}
	}
	text, err := json.Marshal(value)
	if err != nil || len(text) > maxExampleBytes {
		return "an object for each part of the name"
	}
	return string(text)
}

// findSetting returns the setting of a key. If there is none, it returns nil, and reports whether the key is a branch.
func findSetting(key string) (setting *settings.Setting, isBranch bool) {
	for _, known := range settings.All() {
		switch {
		case known.Key == key:
			return &known, false
		case strings.HasPrefix(known.Key, key+"."):
			isBranch = true
		}
	}
	return nil, isBranch
}

// settingKeys returns the keys of all settings and branches, from which a misspelled key gets its suggestion.
func settingKeys() (keys []string) {
	for _, setting := range settings.All() {
		for i, char := range setting.Key {
			if char == '.' && !slices.Contains(keys, setting.Key[:i]) {
				keys = append(keys, setting.Key[:i])
			}
		}
		keys = append(keys, setting.Key)
	}
	return keys
}

// checkSettings checks the rules that involve several settings. It skips a rule if its branch already has a problem,
// because an invalid value is stored as zero, and would cause a second, misleading one.
func checkSettings(problems *parse.Problems, s *messages.Settings) {
	hasProblem := func(branch string) bool {
		inBranch := func(p parse.Problem) bool { return strings.HasPrefix(p.Key, branch) }
		return slices.ContainsFunc(problems.List, inBranch)
	}

	sum := s.WeightFree + s.WeightDisk + s.WeightLoad + s.WeightLatency
	if !hasProblem("placement") && math.Abs(sum-1) > weightTolerance {
		problems.Add("placement.weights", "the weights sum to %.3f; they must sum to 1", sum)
	}

	// A disk that fills up first causes a warning, then counts as full, and finally becomes read-only.
	outOfOrder := s.WarnUsedShare > s.FullUsedShare || s.FullUsedShare > s.ReadOnlyUsedShare
	if !hasProblem("disk") && outOfOrder {
		problems.Add("disk", "warn_used_share %g, full_used_share %g and read_only_used_share %g must ascend",
			s.WarnUsedShare, s.FullUsedShare, s.ReadOnlyUsedShare)
	}
}
