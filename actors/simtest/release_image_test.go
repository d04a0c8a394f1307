package simtest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/image"
	"tiercel/cluster/model"
	content "tiercel/internal/data/download"
	"tiercel/internal/data/images"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

func (n *siteNode) images() images.Service { return images.Service{Service: n.releases()} }

// openFile is an images.LayerRead.Open.
func (n *siteNode) openFile(stored string, row *messages.FileRow) (content.Source, error) {
	return content.Source{Gateway: n.edge, Tenant: clientTenant, Path: stored, Row: row, Stream: n.ctx}, nil
}

// pull reads an image as a runtime does, and returns its files. It finds each layer by its digest, and reads it in two
// ranges. If a layer is not what its digest says, wrong is not nil (invariant 29).
func (n *siteNode) pull(dir string, row *messages.ImageRow) (files map[string][]byte, wrong, err error) {
	files = map[string][]byte{}
	for _, layer := range row.Layers {
		found, err := n.images().WithDigest(n.ctx, dir, layer.Digest, 0)
		if err != nil {
			return nil, nil, err
		}
		var stream bytes.Buffer
		cut := n.Random() % layer.SizeBytes
		for _, span := range [][2]uint64{{0, cut}, {cut, layer.SizeBytes}} {
			reader := n.images().OpenLayer(n.ctx, images.LayerRead{
				Releases: found.Sources(), Layer: layer, From: span[0], To: span[1], Open: n.openFile,
			})
			_, err := stream.ReadFrom(reader)
			_ = reader.Close()
			if model.CodeOf(err) == model.CodeInternal {
				return nil, err, nil
			} else if err != nil {
				return nil, nil, err
			}
		}
		if sum := sha256.Sum256(stream.Bytes()); image.Digest(sum[:]) != layer.Digest {
			return nil, fmt.Errorf("the layer %s has other bytes than its digest says", layer.FirstPath), nil
		}
		if wrong := unpack(&stream, files); wrong != nil {
			return nil, wrong, nil
		}
	}
	return files, nil, nil
}

func unpack(layer io.Reader, into map[string][]byte) error {
	for archive := tar.NewReader(layer); ; {
		h, err := archive.Next()
		if err == nil && h.Typeflag == tar.TypeReg {
			into[h.Name], err = io.ReadAll(archive)
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// pullAny checks that the image of some release has exactly the bytes that were written to its files. Faults and the
// deletion of the release may end it.
func (c releaseClient) pullAny() error {
	r, err := c.service.Get(c.n.ctx, c.dir, c.anyRef())
	if err != nil {
		return err
	}
	page, err := c.service.ListFiles(c.n.ctx, r, &messages.List{})
	if err != nil {
		return err
	}
	found, err := c.n.images().Await(c.n.ctx, r, 5*time.Second)
	if err != nil {
		return err
	}
	files, wrong, err := c.n.pull(c.dir, found.Row)
	want := map[string][]byte{}
	for _, f := range page.Files {
		want[f.Path[len(c.dir):]] = c.model.payloads[payloadKey(f.Row)].body
	}
	switch {
	case err != nil:
	case wrong != nil:
		c.a.violate("the image of %s is damaged: %v", r.Name, wrong)
	case !maps.EqualFunc(files, want, bytes.Equal):
		c.a.violate("the image of %s has other files than the release", r.Name)
	default:
		c.a.count("image pulled")
	}
	return err
}

const (
	imageLimit = 256 << 10 // bytes per second
	shardBytes = 1 << 20   // the least that gets its own layer
)

// imageStory is a cluster of three with one model, whose digests take a while.
type imageStory struct {
	*spaceWorld
	files map[string][]byte
}

func newImageStory(t *testing.T, shards int) *imageStory {
	s := &imageStory{newSpaceWorld(t, spaceParams{
		seed: 86, nodes: 3, disk: largeDisk, jobLimit: imageLimit, dirs: plainDirs(), backupKeep: time.Hour,
		knobs: regexp.MustCompile("^none$"),
	}), map[string][]byte{}}
	s.model.files = nil     // the image is compared with s.files instead
	s.run(15 * time.Second) // leadership has moved to the best candidate
	for i := range shards {
		s.write(fmt.Sprint("shards/", i), shardBytes+i)
	}
	s.write("config.json", 100)
	return s
}

func (s *imageStory) write(path string, size int) {
	s.files[path] = s.newPayload(size).body
	s.a.must(func(n *siteNode) error {
		_, err := n.putBytes(model.PutRequest{Path: modelDir + path}, s.files[path])
		return err
	})
}

// request publishes the directory, and queues its image.
func (s *imageStory) request(name string) (r *messages.Release) {
	s.a.must(func(n *siteNode) (err error) {
		if r, err = n.releases().Publish(n.ctx, releases.Publication{Directory: modelDir, Name: name}); err == nil {
			_, err = n.images().Request(n.ctx, r)
		}
		return err
	})
	return r
}

func (s *imageStory) row(r *messages.Release) *messages.ImageRow {
	query := messages.NewQuery(clientTenant, &messages.ImageQuery{Directory: r.Directory, Key: r.Key})
	return s.a.newestCatalog().Query(query).Image.Row
}

// finish waits for the image of the directory's present content, and checks it.
func (s *imageStory) finish(r *messages.Release) {
	s.until("the image is finished", func() bool { return s.row(r).Finished() })
	s.a.must(func(n *siteNode) error {
		files, wrong, err := n.pull(modelDir, s.row(r))
		assert.NoError(s.t, wrong)
		assert.True(s.t, err != nil || maps.EqualFunc(files, s.files, bytes.Equal), "the image has other files")
		return err
	})
}

// hashedBytes waits for the end of the image jobs, and returns what they have read.
func (s *imageStory) hashedBytes() (total uint64) {
	s.until("the job has ended", func() bool {
		total = 0
		for _, job := range s.a.newestCatalog().Jobs() {
			if job.Kind == messages.JobKind_IMAGE {
				total += job.DoneBytes
				if job.Active() {
					return false
				}
			}
		}
		return true
	})
	return total
}

func TestImages_KeepToTheLimitAndReadSharedLayersOnce(t *testing.T) {
	s := newImageStory(t, 3)
	began := s.now()
	v1 := s.request("v1")
	s.write("config.json", 200)
	v2 := s.request("v2")
	s.finish(v2)
	s.until("both are finished", func() bool { return s.row(v1).Finished() })
	assert.Greater(t, (s.now() - began).Seconds(), 3.0*shardBytes/imageLimit-1)
	assert.InDelta(t, 3*shardBytes, s.hashedBytes(), 20<<10)

	s.write("config.json", 200) // only the content differs
	s.finish(s.request("v3"))
	assert.InDelta(t, 3*shardBytes, s.hashedBytes(), 20<<10)
}

func TestImages_ANewMasterRepeatsOnlyTheLayerInProgress(t *testing.T) {
	s := newImageStory(t, 5)
	r := s.request("v1")
	s.until("three layers have digests", func() bool { return len(s.row(r).Names()) == 6 })
	s.a.troubled = true
	s.a.crash(s.a.master(), true)
	s.finish(r)
	assert.Less(t, s.hashedBytes(), uint64(6*shardBytes+20<<10))
}

func TestImages_ASmallOneDoesNotWaitForALargeOne(t *testing.T) {
	s := newImageStory(t, 8)
	large := s.request("v1")
	s.run(5 * time.Second)
	s.a.must(func(n *siteNode) error {
		if _, err := n.putBytes(model.PutRequest{Path: "/models/small/w"}, []byte("w")); err != nil {
			return err
		}
		r, err := n.releases().Publish(n.ctx, releases.Publication{Directory: "/models/small/", Name: "v1"})
		if err == nil {
			_, err = n.images().Await(n.ctx, r, 6*time.Second)
		}
		return err
	})
	require.False(t, s.row(large).Finished())

	// The job ends when the release does.
	s.a.must(func(n *siteNode) error { return n.releases().Delete(n.ctx, modelDir, "v1") })
	assert.Less(t, s.hashedBytes(), uint64(4*shardBytes))
}

// pullWhileDeleting leases a release, deletes it, and reads its only layer at 512 bytes a second.
func (n *siteNode) pullWhileDeleting(r *messages.Release, layer *messages.ImageLayer, renew bool) ([]byte, error) {
	holder := newLeaseHolder(n)
	service := images.Service{
		Service: releases.Service{Store: holder, Tenant: clientTenant, Env: fastClock{n.coroutines, n.Now()}},
	}
	hold := func(ctx context.Context, r *messages.Release) error {
		return service.Hold(ctx, holder.leases, &messages.FoundImage{Release: r}, r)
	}
	if err := errors.Join(hold(n.ctx, r), n.releases().Delete(n.ctx, r.Directory, r.Id)); err != nil {
		return nil, err
	}
	read := images.LayerRead{Releases: []*messages.Release{r}, Layer: layer, To: layer.SizeBytes, Open: n.openFile}
	if renew {
		read.Hold = hold
	}
	reader := service.OpenLayer(n.ctx, read)
	defer func() { _ = reader.Close() }()
	var stream bytes.Buffer
	for n.Sleep(n.ctx, time.Second) {
		if _, err := io.CopyN(&stream, reader, 512); err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
	}
	return stream.Bytes(), nil
}

func TestImages_ASlowPullOfADeletedReleaseRenewsItsLease(t *testing.T) {
	for _, renew := range []bool{true, false} {
		s := newImageStory(t, 0)
		// The first file takes twice as long as a lease lasts. Only then is the second one listed.
		s.write("a", 512*2*model.DefaultLeaseSeconds/leaseSpeedup)
		r := s.request("v1")
		s.finish(r)
		layer := s.row(r).Layers[0]

		var stream []byte
		err := s.a.try(func(n *siteNode) (err error) {
			stream, err = n.pullWhileDeleting(r, layer, renew)
			return err
		})
		if !renew {
			assert.Equal(t, model.CodeNotFound, model.CodeOf(err), "the lease has not expired: %v", err)
			continue
		}
		require.NoError(t, err)
		sum := sha256.Sum256(stream)
		assert.Equal(t, layer.Digest, image.Digest(sum[:]))
	}
}
