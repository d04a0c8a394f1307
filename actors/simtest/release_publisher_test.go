package simtest

import (
	"cmp"
	"fmt"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
)

// anyContent draws at least one file. Some files are those of the last publication.
func (c releaseClient) anyContent() (files dirContent) {
	for i := range files {
		if i != 1 && c.oneIn(3) {
			continue
		}
		if files[i] = c.lastJob.files[i]; files[i] == nil || !c.oneIn(3) {
			files[i] = c.anyPayload()
		}
	}
	return files
}

func (c releaseClient) stage(to staged) error {
	for i, p := range to.files {
		if p == nil {
			continue
		}
		p.writes++
		if _, err := c.n.putBytes(p.request(to.path+releasePaths[i]), p.body); err != nil {
			return err
		}
	}
	return nil
}

// publication is a name with the files that a client stages for it.
type publication struct {
	name  string
	files dirContent
}

// anyJob draws a new name, a name that was used before, or the whole last publication.
func (c releaseClient) anyJob() publication {
	if c.lastJob.name != "" && c.oneIn(5) {
		return c.lastJob
	}
	c.lastJob = publication{c.anyRef(), c.anyContent()}
	if c.lastJob.name == model.LatestRelease || !c.oneIn(4) {
		c.names++
		c.lastJob.name = fmt.Sprint("step-", c.names)
	}
	return c.lastJob
}

func (c releaseClient) listStaged(from staged) error {
	o := c.begin("list-staged "+from.path, "",
		func(s *dirState) []string { return []string{s.remaining(from).String()} })
	files, err := c.n.list(from.path)
	return c.end(o, c.contentOf(from.path, files).String(), err)
}

// publishAny publishes the plain files, a separate directory, or a managed staging directory.
func (c releaseClient) publishAny() error {
	switch c.world.Rand().IntN(4) {
	case 0:
		return c.publish(c.anyJob().name, staged{}, forever)
	case 1:
		return c.publishManaged(0)
	}
	job := c.anyJob()
	from := staged{c.privateDir(), job.files}
	err := c.stage(from)
	if err == nil {
		if err = c.publish(job.name, from, forever); c.a.transient(err) {
			return err // the request may still take effect
		}
		err = c.listStaged(from)
	}
	return cmp.Or(err, c.removeAll(from.path))
}

// publishManaged waits between staging and publishing. It leaves the directory to expire if it is not published.
func (c releaseClient) publishManaged(wait time.Duration) (err error) {
	job := c.anyJob()
	from := staged{files: job.files}
	expires := c.now() + uploadExpiry - clockGrain
	if from.path, err = c.service.Stage(c.n.ctx, c.dir); err != nil {
		return err
	}
	if err := c.stage(from); model.ReasonOf(err) == model.ReasonStagingEnded && c.now() >= expires {
		return nil
	} else if err != nil {
		return err
	}
	c.n.Sleep(c.n.ctx, wait)
	return c.publish(job.name, from, expires)
}

// publish sends one publication, and sometimes repeats it. The staging directory does not expire before a time.
func (c releaseClient) publish(name string, from staged, expires time.Duration) (unknown error) {
	ifCurrent, condition := c.anyCondition()
	p := releases.Publication{Directory: c.dir, Name: name, From: from.path, IfCurrent: ifCurrent, Keep: c.oneIn(8)}
	what := fmt.Sprintf("publish %s from %q%v%s keep=%v", p.Name, from.path, from.files, condition, p.Keep)
	for range 3 {
		o := c.begin(what, p.Name, func(s *dirState) []string { return s.publish(p.Name, from, ifCurrent, p.Keep) })
		r, err := c.service.Publish(c.n.ctx, p)
		published := err == nil
		err = c.end(o, summaryOf(r), err)
		if published && model.StagingOf(from.path) != "" {
			if _, err := c.n.putBytes(model.PutRequest{Path: from.path + "late"}, nil); err == nil {
				c.a.violate("%s has accepted a write after it was published", from.path)
			}
		}
		switch {
		case c.now() >= expires && (o.result == model.ReasonNoStaging || o.result == model.ReasonReleaseExists):
			c.forget(o, "staging directory ended")
			return unknown
		case o.result == model.ReasonUnhashed && from.path == "", o.result == "release_unreadable":
			c.forget(o, "publish postponed") // writers kept changing the directory, or a worker is down
		case c.a.transient(err):
			unknown = err
		case !c.oneIn(3):
			return unknown
		}
		c.pause(time.Second)
		c.a.count("repeat")
	}
	return unknown
}

// administer activates, deletes or marks a release.
func (c releaseClient) administer() error {
	ref := c.anyRef()
	switch c.world.Rand().IntN(5) {
	case 0, 1:
		ifCurrent, condition := c.anyCondition()
		o := c.begin("activate "+ref+condition, ref, func(s *dirState) []string { return s.activate(ref, ifCurrent) })
		r, err := c.service.Activate(c.n.ctx, c.dir, ref, ifCurrent)
		return c.end(o, summaryOf(r), err)
	case 2:
		keep := c.oneIn(2)
		o := c.begin(fmt.Sprint("keep ", ref, " ", keep), ref,
			func(s *dirState) []string { return s.setKeep(ref, keep) })
		r, err := c.service.SetKeep(c.n.ctx, c.dir, ref, keep)
		return c.end(o, summaryOf(r), err)
	}
	return c.remove(ref)
}

func (c releaseClient) remove(ref string) error {
	o := c.begin("delete "+ref, ref, func(s *dirState) []string { return s.remove(ref) })
	return c.end(o, resultOK, c.service.Delete(c.n.ctx, c.dir, ref))
}
