package mover

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/image"
	"tiercel/internal/data/download"
	"tiercel/internal/data/images"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const (
	// imageTurn is how long the job works on one image before it gives the next one a turn.
	imageTurn = 2 * time.Second
	// imageRetry is the pause of an image whose files could not be read. Other images continue meanwhile.
	imageRetry = 10 * time.Second
	// imageGrantBytes is the bandwidth that the job asks for at a time.
	imageGrantBytes = 4 << 20
)

// imageJob computes the digests of the requested images. A pass is one round of turns (image.NextRound). The digest of
// each layer is logged, so a new master repeats only the layers that were in progress.
type imageJob struct {
	*mover
	images  map[imageID]*imageState // of the pending images that have had a turn
	granted uint64                  // bandwidth that has not been used yet
	buf     []byte
}

type imageID struct{ tenant, directory, key string }

func idOf(p *messages.PendingImage) imageID { return imageID{p.Tenant, p.Directory, p.Key} }

type imageState struct {
	readyAt time.Time
	failure error      // of the last turn
	layer   *layerHash // nil between two layers
}

// layerHash is the hash of the beginning of a layer. The images of a directory that are at the same layer share it.
type layerHash struct {
	content string // as in messages.ImageLayer
	sum     hash.Hash
	bytes   uint64
}

func newImageJob(m *mover) *imageJob {
	return &imageJob{mover: m, images: map[imageID]*imageState{}, buf: make([]byte, download.AlignBytes)}
}

func (j *imageJob) queue(ctx context.Context) ([]*messages.PendingImage, error) {
	all, err := messages.AskAll(ctx, j.Edge, "", &messages.PendingImagesQuery{})
	return all.GetImages(), err
}

func (j *imageJob) count(ctx context.Context, _ string) (items, bytes uint64, next string, err error) {
	queue, err := j.queue(ctx)
	for _, p := range queue {
		bytes += p.RemainingBytes
		if s := j.images[idOf(p)]; s != nil && s.layer != nil {
			bytes -= min(s.layer.bytes, p.RemainingBytes)
		}
	}
	return uint64(len(queue)), bytes, "", err
}

func (j *imageJob) move(ctx context.Context, _ string) (next string, err error) {
	queue, err := j.queue(ctx)
	if err != nil {
		return "", err
	}
	pending := make(map[imageID]bool, len(queue))
	for _, p := range queue {
		pending[idOf(p)] = true
	}
	maps.DeleteFunc(j.images, func(id imageID, _ *imageState) bool { return !pending[id] })

	for _, p := range image.NextRound(queue, j.readyAt, j.env.Now()) {
		j.takeTurn(ctx, p)
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
	}
	for _, p := range queue {
		if s := j.images[idOf(p)]; s != nil && s.failure != nil {
			j.skip(p.Tenant, p.Directory, s.failure)
		}
	}
	return "", nil
}

func (j *imageJob) readyAt(p *messages.PendingImage) time.Time {
	if s := j.images[idOf(p)]; s != nil {
		return s.readyAt
	}
	return time.Time{}
}

func (j *imageJob) endPass(ctx context.Context) (done bool, err error) {
	// A client waits for each new image, so an image that keeps failing must not lengthen the pause between passes.
	j.pause = min(j.pause, 2*firstPause)
	page, err := messages.Ask(ctx, j.Edge, "", &messages.PendingImagesQuery{})
	if done = err == nil && len(page.Images) == 0; done {
		// The survey has also counted shared layers and deleted releases, which were not read.
		j.state.TotalBytes = j.state.DoneBytes
		j.state.TotalItems = j.state.DoneItems
	}
	return done, err
}

func (j *imageJob) takeTurn(ctx context.Context, p *messages.PendingImage) {
	s := j.images[idOf(p)]
	if s == nil {
		s = &imageState{}
		j.images[idOf(p)] = s
	}
	service := images.Service{Service: releases.Service{Store: j.Edge, Tenant: p.Tenant, Env: j.env}}
	if s.failure = j.build(ctx, service, p, s); releases.IsGone(s.failure) {
		s.failure = nil // it has left the queue
	}
	if s.readyAt = j.env.Now(); s.failure != nil {
		s.readyAt = s.readyAt.Add(imageRetry)
	}
	j.publish(ctx, nil)
}

// build works on an image for one turn, and logs whether it has begun or ceased to fail.
func (j *imageJob) build(ctx context.Context, service images.Service, p *messages.PendingImage, s *imageState) error {
	found, err := service.Of(ctx, &messages.Release{Directory: p.Directory, Key: p.Key})
	if err != nil || !found.Pending {
		return err
	}
	var failure string
	if err = j.hashLayers(ctx, service, found, s); releases.IsGone(err) {
		return err
	} else if err != nil {
		err = fmt.Errorf("release %s: %w", releases.Label(found.Release), err)
		failure = err.Error()
	}
	// The text can differ with each attempt, so only the first one is logged.
	if (failure == "") == (found.Failure == "") {
		return err
	}
	recordErr := service.RecordFailure(ctx, found.Release, failure)
	return cmp.Or(err, recordErr)
}

// hashLayers logs the layers that it finishes within one turn.
func (j *imageJob) hashLayers(
	ctx context.Context, service images.Service, found *messages.FoundImage, s *imageState,
) (err error) {
	until := j.env.Now().Add(imageTurn)
	r := found.Release
	row := proto.CloneOf(found.Row)
	if row == nil {
		if row, err = service.Plan(ctx, r); err != nil {
			return err
		}
	}
	var readErr error
	for _, layer := range row.Layers {
		if layer.Digest != "" {
			continue
		}
		layer.Digest, readErr = j.digestOf(ctx, service, r, layer, s, until)
		if layer.Digest == "" || j.env.Now().After(until) {
			break
		}
	}
	// The finished layers are recorded even after an error, so that they are not read again.
	if !proto.Equal(row, found.Row) {
		if err := service.Record(ctx, r, row); err != nil {
			return err
		}
	}
	if row.Finished() {
		j.moved(0)
	}
	return readErr
}

// digestOf returns the digest of a layer, or "" if the time until has passed before its end. It always makes progress.
func (j *imageJob) digestOf(
	ctx context.Context, service images.Service, r *messages.Release, layer *messages.ImageLayer, s *imageState,
	until time.Time,
) (string, error) {
	// The lookup is repeated in each turn, because another release may have finished this layer since the last one.
	if digest, err := service.KnownDigest(ctx, r.Directory, layer); digest != "" || err != nil {
		return digest, err
	}
	h := j.hashOf(service.Tenant, r.Directory, layer)
	s.layer = h
	reader := service.OpenLayer(ctx, images.LayerRead{
		Releases: []*messages.Release{r}, Layer: layer, From: h.bytes, To: layer.SizeBytes,
		// Without a Stream, the source reads no byte ahead of its grant.
		Open: func(stored string, row *messages.FileRow) (download.Source, error) {
			return download.Source{Gateway: j.Edge, Tenant: service.Tenant, Path: stored, Row: row}, nil
		},
	})
	defer func() { _ = reader.Close() }() // it never fails
	for h.bytes < layer.SizeBytes {
		if err := j.hashMore(ctx, h, reader, layer.SizeBytes-h.bytes); err != nil {
			return "", err
		}
		if h.bytes < layer.SizeBytes && j.env.Now().After(until) {
			return "", nil
		}
	}
	s.layer = nil
	return image.Digest(h.sum.Sum(nil)), nil
}

// hashOf returns the unfinished hash that an image of the directory has for a layer, or a new one.
func (j *imageJob) hashOf(tenant, dir string, layer *messages.ImageLayer) *layerHash {
	for id, s := range j.images { // all matches are the same hash, so the order does not matter
		if id.tenant == tenant && id.directory == dir && s.layer != nil && s.layer.content == layer.Content {
			return s.layer
		}
	}
	return &layerHash{content: layer.Content, sum: sha256.New()}
}

// hashMore adds the next bytes of a layer to its hash, within the bandwidth limit.
func (j *imageJob) hashMore(ctx context.Context, h *layerHash, layer *images.LayerReader, left uint64) (err error) {
	if j.granted == 0 {
		if j.granted, err = j.grant(ctx, min(left, imageGrantBytes)); err != nil {
			return err
		}
	}
	pieces, err := layer.Lend(j.buf[:min(j.granted, uint64(len(j.buf)))])
	for _, piece := range pieces {
		n := uint64(len(piece))
		h.sum.Write(piece)
		h.bytes += n
		j.granted -= n
		j.state.DoneBytes += n
		j.pause = 0
	}
	return err
}
