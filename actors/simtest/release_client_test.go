package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// releaseClient sends requests through one node, and records them in the history.
type releaseClient struct {
	*releaseSeed
	n       *siteNode
	service releases.Service
}

func (c releaseClient) oneIn(n int) bool { return c.world.Rand().IntN(n) == 0 }

func (c releaseClient) pause(longest time.Duration) { c.n.Sleep(c.n.ctx, c.a.duration(0, longest)) }

// untilRace returns the time until the next of the moments at which requests and faults meet.
func (w *releaseSeed) untilRace() time.Duration {
	const every = 400 * time.Millisecond
	return every - w.now()%every + w.a.duration(0, 3*time.Millisecond)
}

// begin adds a request to the history. Its outcome is unknown until end is called. Half of the requests wait for a race
// first, because a request takes only milliseconds.
func (c releaseClient) begin(what, ref string, spec func(*dirState) []string) *releaseOp {
	if !c.stopped && c.oneIn(2) {
		c.n.Sleep(c.n.ctx, c.untilRace())
	}
	c.ticks++
	o := &releaseOp{what: what, at: c.now(), call: c.ticks, ref: ref, spec: spec}
	c.history = append(c.history, o)
	return o
}

// end records the result of a request, or its error, which it returns.
func (c releaseClient) end(o *releaseOp, result string, err error) error {
	c.ticks++
	kind, _, _ := strings.Cut(o.what, " ")
	switch code := model.CodeOf(err); {
	case err == nil:
		o.ret, o.result = c.ticks, result
		c.a.count(kind)
	case code == model.CodeConflict && c.upgrade && strings.Contains(err.Error(), "cluster version"):
		c.forget(o, "rejected before the upgrade")
	case code == model.CodeQuotaExceeded && (kind == "put" || kind == "move-out"):
		c.forget(o, "quota exceeded")
	case code == model.CodeNotFound || code == model.CodeConflict || code == model.CodePreconditionFailed:
		o.ret, o.result = c.ticks, cmp.Or(model.ReasonOf(err), string(code))
		c.a.count(o.result)
	case !c.a.transient(err):
		c.a.violate("%s has failed: %v", o.what, err)
	}
	return err
}

// forget removes a request that was rejected for a reason outside of the reference model.
func (c releaseClient) forget(o *releaseOp, why string) {
	c.history = slices.DeleteFunc(c.history, func(other *releaseOp) bool { return other == o })
	c.a.count(why)
}

// transient reports whether a fault explains an error.
func (s *site) transient(err error) bool {
	return s.troubled && slices.Contains([]model.Code{
		model.CodeUnavailable, model.CodeNoMaster, model.CodeDeadlineExceeded, model.CodeOutcomeUnknown,
		model.CodeInsufficientReplicas, model.CodeOverloaded,
	}, model.CodeOf(err))
}

func summaryOf(r *messages.Release) string {
	return summarize(r.GetName(), r.GetFiles(), r.GetSizeBytes())
}

// anyRef draws "latest", a name from the last listing, or a recent name, which may not exist.
func (c releaseClient) anyRef() string {
	if c.oneIn(4) {
		return model.LatestRelease
	}
	if len(c.lastListed) > 0 && !c.oneIn(3) {
		return c.lastListed[c.world.Rand().IntN(len(c.lastListed))].Name
	}
	return fmt.Sprint("step-", c.names-c.world.Rand().IntN(3))
}

// anyCondition draws an if_current.
func (c releaseClient) anyCondition() (ifCurrent *string, text string) {
	if !c.oneIn(3) {
		return nil, ""
	}
	name := c.lastCurrent
	if c.oneIn(4) {
		name = ""
	}
	return &name, fmt.Sprintf(" if %q is current", name)
}

// contentOf returns what a listing of a directory shows.
func (c releaseClient) contentOf(dir string, files []*messages.ListedFile) (content dirContent) {
	for _, f := range files {
		relative := strings.TrimPrefix(f.Path, dir)
		i, p := slices.Index(releasePaths[:], relative), c.model.payloads[payloadKey(f.Row)]
		switch {
		case i < 0 || p == nil || content[i] != nil:
			c.a.violate("a listing of %s shows %s, which no client has stored there", dir, f.Path)
		default:
			content[i] = p
		}
	}
	return content
}

func (c releaseClient) listPlain() error {
	o := c.begin("list-plain", "", func(s *dirState) []string { return []string{s.plain.String()} })
	files, err := c.n.list(c.dir)
	return c.end(o, c.contentOf(c.dir, files).String(), err)
}

func (c releaseClient) listReleases() ([]*messages.Release, error) {
	o := c.begin("list-releases", everyRelease, (*dirState).list)
	all, err := c.service.List(c.n.ctx, c.dir)
	var lines []string
	for _, r := range all {
		if lines = append(lines, listed(summaryOf(r), r.Current, r.Keep)); r.Current {
			c.lastCurrent = r.Name
		}
	}
	c.lastListed = all
	return all, c.end(o, fmt.Sprint(lines), err)
}

// anyPayload returns new content that has not been written yet.
func (c releaseClient) anyPayload() *payload {
	size := 100 + c.world.Rand().IntN(8<<10)
	if size%2 == 0 {
		size = chunkBytes
	}
	p := c.newPayload(size)
	p.writes = 0
	return p
}

// writePlain stores or deletes a plain file, or renames a directory into or out of the plain one.
func (c releaseClient) writePlain() error {
	i := c.world.Rand().IntN(len(releasePaths))
	path := c.dir + releasePaths[i]
	switch c.world.Rand().IntN(6) {
	case 0:
		o := c.begin("delete-file "+path, "", func(s *dirState) []string { return s.write(i, nil) })
		_, err := c.n.edge.Delete(c.n.ctx, clientTenant, path, nil)
		return c.end(o, resultOK, err)
	case 1:
		return c.moveIn()
	case 2:
		return c.moveOut()
	}
	p := c.anyPayload()
	p.writes++
	o := c.begin(fmt.Sprintf("put %s=%08x", path, p.crc), "", func(s *dirState) []string { return s.write(i, p) })
	_, err := c.n.putBytes(p.request(path), p.body)
	return c.end(o, resultOK, err)
}

// privateDir returns a directory that no other client uses.
func (c releaseClient) privateDir() string {
	c.ticks++
	return fmt.Sprintf("/datasets/%d/", c.ticks)
}

func (c releaseClient) moveIn() error {
	from := staged{c.privateDir(), c.anyContent()}
	if err := c.stage(from); err != nil {
		return err
	}
	o := c.begin(fmt.Sprint("move-in ", from.path, from.files), "",
		func(s *dirState) []string { return s.moveIn(from) })
	_, err := c.service.MoveDirectory(c.n.ctx, from.path, c.dir, true)
	return cmp.Or(c.end(o, resultOK, err), c.listStaged(from))
}

func (c releaseClient) moveOut() error {
	to := c.privateDir()
	o := c.begin("move-out "+to, "", (*dirState).moveOut)
	_, err := c.service.MoveDirectory(c.n.ctx, c.dir+renamedDir, to+renamedDir, false)
	if c.end(o, resultOK, err) != nil {
		return err
	}
	files, err := c.n.list(to)
	if err == nil {
		o.result = c.contentOf(to, files).String()
	}
	return cmp.Or(err, c.removeAll(to))
}

func (c releaseClient) removeAll(prefix string) error {
	files, err := c.n.list(prefix)
	for _, f := range files {
		if err == nil {
			_, err = c.n.edge.Delete(c.n.ctx, clientTenant, f.Path, nil)
		}
	}
	return err
}
