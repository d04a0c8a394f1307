package simtest

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

func uploadsIn(c *rules.Catalog) []*messages.ListedUpload {
	return c.Query(messages.NewQuery(clientTenant, &messages.UploadsQuery{AllBuckets: true})).Uploads.Uploads
}

func (p *probe) beginUpload(name, path string, tier model.Tier) *multipart.Upload {
	u := &multipart.Upload{Store: p.outsideEdge(), Tenant: clientTenant, Name: name}
	_, err := u.Begin(p.t.Context(), multipart.Target{File: &messages.FileAttributes{Path: path, Tier: uint32(tier)}})
	require.NoError(p.t, err)
	return u
}

// putPart returns the row of the part, or nil if the upload has ended.
func (p *probe) putPart(u *multipart.Upload, name, value string) *messages.FileRow {
	body := blob(value, 100)
	p.story.values.add(value, body)
	row, err := u.PutPart(p.t.Context(), name, &model.PutRequest{Size: 100, Body: bytes.NewReader(body)})
	if !errors.Is(err, multipart.ErrNoUpload) {
		require.NoError(p.t, err)
	}
	return row
}

// sendParts begins an upload, stores its parts, and returns the command that makes the value "whole of DIR" of them.
func (p *probe) sendParts(dir string, tier model.Tier) (*multipart.Upload, *messages.ComposeFile) {
	u := p.beginUpload(dir[1:], dir+"/whole", tier)
	compose := &messages.ComposeFile{Upload: u.Ref(""), File: multipart.FileOf(u.Row)}
	var whole []byte
	for i := range 6 {
		name := fmt.Sprint(i)
		version := p.putPart(u, name, dir+name).Version
		compose.Parts = append(compose.Parts, &messages.ComposePart{Name: name, Version: version})
		whole = append(whole, blob(dir+name, 100)...)
	}
	compose.File.Tenant, compose.File.SizeBytes, compose.File.Crc32C = clientTenant, uint64(len(whole)), crcOf(whole)
	p.story.values.add("whole of "+dir, whole)
	return u, compose
}

func TestStory_AnUploadOfALostPartOfTheLogCanBeCompleted(t *testing.T) {
	c := newForgetfulCluster(t, 1273)
	c.putMany("before", 3)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	u, _ := c.sendParts("/models", model.TierCritical)
	c.replayLostPeriod()
	u.Store = c.outsideEdge()
	_, err := u.Complete(t.Context(), multipart.Completion{
		Path:   "/models/whole",
		Choose: func(_ *messages.FileAttributes, all multipart.Parts) (multipart.Parts, error) { return all, nil },
	})
	require.NoError(t, err)
	assert.Equal(t, "whole of /models", c.value("/models/whole"))
}

// Parts that were stored one by one become one file while the master dies, and somebody stores one of them again. The
// file is all of them or is not there, and a part is never lost with it.
func TestStory_AFileComposedOfOthersIsWholeOrAbsent(t *testing.T) {
	composed, refused := 0, 0
	for number := range 12 {
		p := newProbeOf(t, Params{Seed: 1400 + uint64(number), Nodes: 3, Still: true})
		p.story.world.Run(2 * time.Second)
		master := p.story.master()
		p.host = p.story.other(master)
		u, compose := p.sendParts("/models", model.TierCritical)

		replaced := number%3 == 2
		if number%6 == 5 {
			p.putPart(u, "1", "another")
		}
		p.send(gatewayPath, &messages.Compose{Header: p.header(), Compose: compose, IdempotencyKey: "once"})
		if replaced {
			p.story.world.Run(time.Duration(number) * 100 * time.Microsecond)
			p.putPart(u, "1", "another")
		} else {
			p.story.world.Run(time.Duration(number) * 300 * time.Microsecond)
			master.turnOff(number%2 == 0)
		}
		result := ask[*messages.MutationReply](p, gatewayPath, &messages.Compose{
			Header: p.header(), Compose: compose, IdempotencyKey: "once",
		})
		if result.Error == nil {
			composed++
			assert.Equal(t, "whole of /models", p.value("/models/whole"))
			assert.ErrorIs(t, u.Find(t.Context()), multipart.ErrNoUpload)
		} else {
			refused++
			require.True(t, replaced, "%d: %v", number, result.Error)
			assert.Empty(t, p.value("/models/whole"))
			require.NoError(t, u.Find(t.Context()))
			assert.EqualValues(t, len(compose.Parts), u.Row.Parts)
		}
		if !master.node.Up() {
			master.turnOn()
		}
		p.wholeAgain("with three nodes")
		require.Empty(t, p.story.bad)
	}
	assert.Positive(t, composed)
	assert.Positive(t, refused)
}

// The compose is replayed before the deletion of its parts, even though the old master does not store all of the parts.
func TestStory_AFileComposedInALostPartOfTheLogIsMadeAgain(t *testing.T) {
	for number := range uint64(3) {
		c := newForgetfulCluster(t, 1270+number)
		c.putMany("before", 3)
		var composed []*messages.ComposeFile
		for i, dir := range []string{"/models", "/cache"} { // with all copies, and with one
			_, compose := c.sendParts(dir, []model.Tier{model.TierCritical, model.TierRebuildable}[i])
			composed = append(composed, compose)
		}
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		for _, compose := range composed {
			require.Nil(t, ask[*messages.MutationReply](c.probe, gatewayPath,
				&messages.Compose{Header: c.header(), Compose: compose}).Error)
		}
		c.putMany("last", 5) // what is confirmed behind a change makes it certain
		c.story.world.Run(time.Second)
		c.endLostPeriod()
		require.Empty(t, c.value("/models/whole"), "the cluster has forgotten it")

		c.comeBackUnderAnotherID(c.master)
		done, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
		require.NoError(t, err)
		for _, dir := range []string{"/models", "/cache"} {
			assert.Equal(t, "whole of "+dir, c.value(dir+"/whole"), "%d: %+v", number, done)
			assert.Empty(t, uploadsIn(c.story.master().catalog))
		}
		require.Empty(t, c.story.bad)
	}
}
