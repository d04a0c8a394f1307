package simtest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const leaseTime = 6 * time.Second

// download reads one release: its listing in short pages, then each file. It pauses before each request.
type download struct {
	releaseClient
	release      *messages.Release
	longestPause time.Duration
	began        int // the call of its first request
	lease        string
	leasedUntil  time.Duration // the lease does not expire before then
}

// download checks that a release has exactly the files of the reference model. With a lease, it must get all of them.
func (c releaseClient) download(ref string, leased bool, longestPause time.Duration) (err error) {
	o := c.begin("read "+ref, ref, func(s *dirState) []string { return s.read(ref) })
	d := &download{releaseClient: c, longestPause: longestPause, began: o.call}
	if leased {
		err = d.takeLease(ref)
	} else {
		d.release, err = c.service.Resolve(c.n.ctx, c.dir+renamedDir, ref)
	}
	if c.end(o, summaryOf(d.release), err) != nil {
		return err
	}
	files, err := d.list()
	if err != nil {
		return err
	}
	o.result += c.contentOf(c.dir, files).String()
	d.checkID(files)
	for _, f := range files {
		if err := d.step(func() error { return d.read(f) }); err != nil {
			return err
		}
	}
	if !leased {
		return nil
	}
	if r, _ := c.service.Get(c.n.ctx, c.dir, d.release.Id); r.GetDeleted() {
		c.a.count("download of a deleted release")
	}
	if c.oneIn(3) {
		c.a.count("lease abandoned")
		return nil
	}
	return c.service.EndLease(c.n.ctx, c.dir, d.release.Id, d.lease)
}

// checkID checks that the id of the release is the hash of the bytes that were written (invariant 26).
func (d *download) checkID(files []*messages.ListedFile) {
	digest := ""
	for _, f := range files {
		sum := sha256.Sum256(d.model.payloads[payloadKey(f.Row)].body)
		digest = model.AddToDigest(digest, f.Path[len(d.dir):], f.Row.SizeBytes, sum[:])
	}
	if r := d.release; r.Id != model.CommitID(d.dir, digest, r.Parent, r.Message) {
		d.a.violate("the id of the release %s is not the hash of its content", r.Name)
	}
}

// takeLease takes the lease, or renews it.
func (d *download) takeLease(ref string) error {
	began := d.now()
	lease, err := d.service.Lease(d.n.ctx, d.dir, ref, d.lease, uint32(wholeSeconds(leaseTime)))
	if err == nil {
		d.release, d.lease, d.leasedUntil = lease.Release, lease.ID, began+leaseTime-clockGrain
	}
	return err
}

// step sends one request of the download, and repeats it during faults. The only other error that it accepts is that of
// a deleted release without a valid lease.
func (d *download) step(request func() error) (err error) {
	if d.longestPause > 0 {
		d.pause(d.longestPause)
	}
	for range readRetries {
		if err = nil; d.lease != "" && d.leasedUntil-d.now() < leaseTime/2 {
			err = d.takeLease(d.release.Id)
		}
		if err == nil {
			err = request()
		}
		if !d.a.transient(err) {
			break
		}
		d.n.Sleep(d.n.ctx, time.Second)
	}
	name := d.release.Name
	switch {
	case err == nil:
	case d.now() < d.leasedUntil:
		d.a.violate("a leased download of %s breaks: %v", name, err)
	case saysDeleted(err):
		o := d.begin("broken-download "+name, name, func(s *dirState) []string { return s.read(name) })
		o.call = d.began // the name may have been published again since the deletion
		_ = d.end(o, model.ReasonNoRelease, nil)
	default:
		d.a.violate("a download of %s breaks, and the error does not say that it was deleted: %v", name, err)
	}
	return err
}

// saysDeleted reports whether the error of a read says that its release is gone.
func saysDeleted(err error) bool {
	return model.ReasonOf(err) == model.ReasonNoRelease || model.ReasonOf(err) == "source_changed"
}

func (d *download) list() (files []*messages.ListedFile, _ error) {
	for after := ""; ; {
		var page *messages.ListReply
		if err := d.step(func() (err error) {
			page, err = d.service.ListFiles(d.n.ctx, d.release, &messages.List{After: after, Limit: 2})
			return err
		}); err != nil {
			return nil, err
		}
		files, after = append(files, page.Files...), page.Next
		if after == "" {
			return files, nil
		}
	}
}

func (d *download) read(f *messages.ListedFile) error {
	_, body, err := d.n.getFile(f.Path, d.release.Id)
	if err == nil && !bytes.Equal(body, d.model.payloads[payloadKey(f.Row)].body) {
		d.a.violate("%s of the release %s has other bytes than its listing says", f.Path, d.release.Name)
	}
	return err
}

// getFile reads a file of a release, as a GET does.
func (n *siteNode) getFile(path, ref string) (from *messages.Release, body []byte, err error) {
	err = n.releases().Read(n.ctx, path, ref, func(r *messages.Release, stored string) error {
		found, err := n.edge.Stat(n.ctx, clientTenant, stored, true)
		if err != nil {
			return err
		}
		content, err := n.edge.Content(n.ctx, clientTenant, stored, found.Row, 0, found.Row.SizeBytes)
		if err != nil {
			return err
		}
		defer content.Close()
		from = r
		body, err = io.ReadAll(content)
		return err
	})
	return from, body, err
}

// getAny reads one file by the name of a release.
func (c releaseClient) getAny() error {
	ref, i := c.anyRef(), c.world.Rand().IntN(len(releasePaths))
	o := c.begin(fmt.Sprint("get ", releasePaths[i], " of ", ref), ref,
		func(s *dirState) []string { return s.get(ref, i) })
	r, body, err := c.n.getFile(c.dir+releasePaths[i], ref)
	if model.ReasonOf(err) == "source_changed" { // the release was deleted after the response had begun
		c.forget(o, "get broken")
		return err
	}
	return c.end(o, fmt.Sprintf("%s %08x", summaryOf(r), crc32.ChecksumIEEE(body)), err)
}
