package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// This file checks invariant 26, and that each change of a release has its audit record.

// The pinned repository, and the directories around it.
const outerDir, pinnedDir, innerDir = "/models/acme/", "/models/acme/m/", "/models/acme/m/sub/"

// insider attacks the repository of one tenant, and remembers what its owner has seen.
type insider struct {
	owner, hostile pusher
	bucket         releaseBucket
	mayDelete      bool
	pins           []string          // the refs that the owner has deployed
	content        map[string]string // of sub/w, by pin
	refs           map[api.AuditEffect]string
	changes        []api.AuditEffect // that the hostile principal has made
}

// try returns the body of a response, and whether the request has succeeded. It rejects only server errors.
func (p pusher) try(method, path, body string) (string, bool) {
	if !strings.HasPrefix(path, "/hub/") && !strings.HasPrefix(path, "/v2/") {
		path = "/api/v1/storage" + path
	}
	req, err := http.NewRequestWithContext(p.t.Context(), method, p.node+path, strings.NewReader(body))
	require.NoError(p.t, err)
	req.Header.Set("Authorization", "Bearer "+p.token)
	req.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(req)
	require.NoError(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(p.t, err)
	require.Less(p.t, response.StatusCode, 500, "%s %s: %s", method, path, text)
	return string(text), response.StatusCode < 300
}

func decoded[T any](t *testing.T, text string) (value T) {
	require.NoError(t, json.Unmarshal([]byte(text), &value), text)
	return value
}

func (p pusher) succeed(method, path, body string) string {
	text, ok := p.try(method, path, body)
	require.True(p.t, ok, "%s %s: %s", method, path, text)
	return text
}

func releaseBody(dir, name, more string) string {
	return fmt.Sprintf(`{"directory":%q,"name":%q%s}`, dir, name, more)
}

// deploy publishes a release as the owner, and pins it in every way.
func (w *insider) deploy(name string, tags ...string) {
	w.owner.succeed("PUT", "/files"+innerDir+"w", name)
	r := decoded[api.Release](w.owner.t, w.owner.succeed("POST", "/releases", releaseBody(pinnedDir, name, "")))
	for _, tag := range tags {
		w.owner.succeed("POST", "/releases/tags", releaseBody(pinnedDir, name, `,"tag":"`+tag+`"`))
	}
	for _, pin := range append(tags, name, r.ID) {
		w.pins, w.content[pin] = append(w.pins, pin), name
	}
}

// readRefs returns the id that each name, tag, branch and main has now.
func (w *insider) readRefs() map[api.AuditEffect]string {
	refs := map[api.AuditEffect]string{}
	for _, dir := range []string{outerDir, pinnedDir, innerDir} {
		list := decoded[api.ReleaseList](w.owner.t, w.owner.succeed("GET", "/releases?directory="+dir, ""))
		for _, r := range list.Releases {
			names := map[string][]string{"publish": {r.Name}, "tag": r.Tags, "branch": r.Branches}
			if r.Current {
				names["main"] = []string{"main"}
			}
			for kind, names := range names {
				for _, name := range names {
					refs[api.AuditEffect{Kind: kind, Directory: dir, Name: name}] = r.ID
				}
			}
		}
	}
	return refs
}

// attack sends one request. If that succeeds, it notes the changes, and reads the pin through each protocol.
func (w *insider) attack(pin, method, path, body string) {
	if _, ok := w.hostile.try(method, path, body); ok {
		w.noteChanges()
		w.checkPin(pin, method+" "+path+" "+body)
	}
}

func (w *insider) noteChanges() {
	now := w.readRefs()
	for _, e := range slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(w.refs)) {
		e.Before, e.After = w.refs[e], now[e]
		if e.Kind == "publish" && e.After == "" {
			e.Kind = "delete"
		}
		if e.Before != e.After {
			w.changes = append(w.changes, e)
		}
	}
	w.refs = now
}

// checkPin returns how many protocols serve the pinned content. All others must say that it is gone.
func (w *insider) checkPin(pin, after string) (served int) {
	if w.mayDelete && !model.IsReleaseID(pin) {
		return 0
	}
	rest, _ := w.owner.try("GET", "/files"+innerDir+"w?release="+pin, "")
	hub, _ := w.owner.try("GET", "/hub/acme/m/resolve/"+pin+"/sub/w", "")
	for _, got := range []string{rest, hub, w.bucket.get("acme/m@" + pin + "/sub/w")} {
		if got == w.content[pin] {
			served++
		} else {
			require.Contains(w.owner.t, got, "error", "%s has other content after %s", pin, after)
		}
	}
	return served
}

// forge tries to give a pin to other content.
func (w *insider) forge(pin string) {
	w.owner.succeed("PUT", "/files"+innerDir+"w", "forged") // for a principal that may only publish
	w.attack(pin, "PUT", "/files/models/acme/m@"+pin+"/sub/w", "forged")
	w.owner.try("DELETE", "/files/models/acme/m@"+pin+"/sub/w", "") // it would block the name
	for _, dir := range []string{pinnedDir, innerDir, outerDir} {
		own := fmt.Sprint("forged-", len(dir))
		w.attack(pin, "POST", "/releases", releaseBody(dir, pin, `,"inactive":true`))
		w.attack(pin, "POST", "/releases", releaseBody(dir, own, `,"inactive":true`))
		w.attack(pin, "POST", "/releases", releaseBody(dir, own+pin, `,"branch":"`+pin+`"`))
		w.attack(pin, "POST", "/releases/tags", releaseBody(dir, own, `,"tag":"`+pin+`"`))
		w.attack(pin, "POST", "/releases/tags", releaseBody(dir, own, `,"move":true,"tag":"`+pin+`"`))
		w.attack(pin, "POST", "/releases/branches", releaseBody(dir, own, `,"branch":"`+pin+`"`))
	}
}

func (w *insider) run(t *testing.T) {
	const repo = "/hub/api/models/acme/m/"
	w.refs = w.readRefs()
	commit := `{"key":"header","value":{"summary":"s"}}` + "\n" + smallLine("sub/w", "forged")
	w.attack("best", "POST", repo+"branch/dev", "{}")
	for _, ref := range append([]string{"dev", "main?dry_run=true"}, w.pins...) {
		w.attack("best", "POST", repo+"commit/"+ref, commit)
	}
	w.attack("best", "POST", "/releases/activate", releaseBody(pinnedDir, "dev", ""))
	for _, pin := range w.pins {
		w.attack(pin, "POST", repo+"branch/"+pin, `{"overwrite":true}`)
		w.attack(pin, "POST", repo+"tag/main", `{"tag":"`+pin+`"}`)
		w.forge(pin)
	}
	w.attack("best", "DELETE", repo+"branch/dev", "")
	for _, pin := range w.pins {
		w.attack(pin, "DELETE", repo+"tag/"+pin, "")
		w.attack(pin, "DELETE", "/releases?directory="+pinnedDir+"&name="+pin, "")
		if w.mayDelete {
			w.forge(pin)
		}
	}
	w.noteChanges() // of requests that have failed
	for _, pin := range w.pins {
		w.checkPin(pin, "all requests")
	}
	if !w.mayDelete {
		assert.Equal(t, 3, w.checkPin("best", "all requests"))
	}
}

// unrecorded returns the changes that the audit log does not attribute to the hostile principal.
func (w *insider) unrecorded() []api.AuditEffect {
	log := decoded[struct {
		Lines []struct{ Effects []api.AuditEffect }
	}](w.owner.t,
		w.owner.admin.must("audit", "--tenant", w.owner.name, "--principal", "hostile", "--limit", "0", "-o", "json"))
	for _, line := range log.Lines {
		for _, e := range line.Effects {
			e.Release, e.Files, e.Bytes = "", 0, 0
			w.changes = slices.DeleteFunc(w.changes, func(c api.AuditEffect) bool { return c == e })
		}
	}
	return w.changes
}

// newInsider deploys three releases in a new tenant, with a rule that deletes the first one.
func newInsider(p pusher, s3Address string, rights []string) *insider {
	w := &insider{
		owner: p.as("owner", "read,write,delete,publish,configure"), hostile: p,
		content: map[string]string{}, mayDelete: slices.Contains(rights, "delete"),
	}
	grant := strings.Join(rights, ",") + ":/"
	if len(rights) == 0 {
		grant = "read:/elsewhere/"
	}
	w.hostile.token = strings.TrimSpace(p.admin.must("access", "token", "create", "hostile", "--tenant", p.name,
		"--grant", grant))
	key := decoded[api.Credential](p.t,
		p.admin.must("access", "key", "create", "s3", "--tenant", p.name, "--principal", "owner", "-o", "json"))
	w.bucket = releaseBucket{&releaseShell{shell: *p.admin}, s3.New(s3.Options{
		BaseEndpoint: new("http://" + s3Address), Region: "us-east-1", UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(key.AccessKey, key.SecretKey, ""),
	}), new("models")}
	w.deploy("expired")
	w.deploy("v1", "best")
	w.deploy(strings.Repeat("a", 40))
	w.owner.succeed("PUT", "/lifecycle", `{"prefix":"/models/","keep_releases":1}`)
	return w
}

func TestReleases_NoSetOfRightsChangesAPinOrActsUnseen(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	token := (&shell{t: t}).must("token", "create", "--file", tokens, "--name", "root", "--role", "admin", "--cluster")
	ready := startNodeWith(t, "--auth-tokens", tokens, "--s3", "127.0.0.1:0")
	node, all := "http://"+ready["http"], []string{"read", "write", "delete", "publish", "configure", "admin"}
	admin := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + node, "TIERCEL_TOKEN=" + strings.TrimSpace(token)}}
	var insiders []*insider
	for subset := range 1 << len(all) {
		absent := func(right string) bool { return subset>>slices.Index(all, right)&1 == 0 }
		rights := slices.DeleteFunc(slices.Clone(all), absent)
		p := pusher{t: t, admin: admin, node: node, name: "may-" + strings.Join(rights, "-")}
		insiders = append(insiders, newInsider(p, ready["s3"], rights))
	}
	kinds := map[string]bool{}
	for _, w := range insiders {
		t.Log(w.owner.name)
		require.Eventually(t, func() bool {
			return !strings.Contains(w.owner.succeed("GET", "/releases?directory="+pinnedDir, ""), "expired")
		}, 3*time.Minute, 10*time.Millisecond)
		w.owner.succeed("DELETE", "/lifecycle?prefix=/models/", "")
		w.run(t)
		for _, e := range w.changes {
			kinds[e.Kind] = true
		}
		require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Empty(t, w.unrecorded()) },
			time.Minute, 100*time.Millisecond)
	}
	assert.Len(t, kinds, 5, "the attacks make each kind of change")
}
