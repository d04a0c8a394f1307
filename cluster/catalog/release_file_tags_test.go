package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestActivate_KeepsTheTagsOfAPlainFileWithTheSameContent(t *testing.T) {
	for version, want := range map[uint32]string{model.ClusterVersion: "scan=infected", model.Version02 - 1: ""} {
		r := newRigAt(t, version)
		r.published("v1", 5)
		r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "scan=infected"))
		r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
		plain := r.c.Page(&messages.List{Tenant: "default", Prefix: llm}).Files[0].Row
		assert.Equal(t, want, plain.Meta[model.MetaTags], "version %d", version)
	}
}

func TestActivate_KeepsTheTagsOfAPlainFileThatHasGotOtherAttributes(t *testing.T) {
	r := newRigAt(t, model.ClusterVersion)
	r.published("v1", 5)
	r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "scan=infected"))
	plain := func() *messages.FileRow { return r.c.Page(&messages.List{Tenant: "default", Prefix: llm}).Files[0].Row }
	row := plain()
	r.mustDo(&messages.Command{Kind: &messages.Command_ComposeFile{ComposeFile: &messages.ComposeFile{
		OwnVersion: row.Version, File: &messages.FileAttributes{
			Tenant: "default", Path: llm + "w", ContentType: "text/other", Meta: row.Meta, Tier: row.Tier,
			SizeBytes: row.SizeBytes, Crc32C: row.Crc32C, Digests: row.Digests,
		},
	}}})
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
	assert.Equal(t, "scan=infected", plain().Meta[model.MetaTags])
	assert.Empty(t, plain().ContentType, "the other attributes are those of the release")
}

// publishedAgain uploads the same content each time, with tags unless they are empty, and publishes it.
func (r *rig) publishedAgain(name, tags string) {
	from := r.staging(llm)
	put := r.put(from+"w", 10)
	put.GetPutFile().File.Digests = &messages.Digests{Sha256: make([]byte, 32)}
	r.mustDo(put)
	if tags != "" {
		r.mustDo(setMeta(from+"w", 0, model.MetaTags, tags))
	}
	r.mustDo(publishFrom(from, llm, name))
}

func TestPublish_GivesUnchangedContentTheTagsOfItsPlainFile(t *testing.T) {
	for version, want := range map[uint32]string{model.ClusterVersion: "scan=infected", model.Version02 - 1: ""} {
		r := newRigAt(t, version)
		r.publishedAgain("v1", "")
		r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "scan=infected"))
		r.publishedAgain("v2", "")
		assert.Equal(t, want, r.releaseFiles(llm, "v2").Files[0].Row.Meta[model.MetaTags], "version %d", version)
		r.published("v3", 6)
		assert.Empty(t, r.releaseFiles(llm, "v3").Files[0].Row.Meta[model.MetaTags], "other content")
		r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v2"))
		plain := r.c.Page(&messages.List{Tenant: "default", Prefix: llm}).Files[0].Row
		assert.Equal(t, want, plain.Meta[model.MetaTags], "version %d", version)
	}
}

func TestPublish_AppliesTagsThatItsPublisherHasStaged(t *testing.T) {
	r := newRigAt(t, model.ClusterVersion)
	r.publishedAgain("v1", "")
	r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "scan=clean"))
	r.publishedAgain("v2", "scan=infected")
	plain := r.c.Page(&messages.List{Tenant: "default", Prefix: llm}).Files[0].Row
	assert.Equal(t, "scan=infected", plain.Meta[model.MetaTags])
}

func TestActivate_AppliesTheNewTagsOfAReleaseThatSucceedsItsParent(t *testing.T) {
	r := newRigAt(t, model.ClusterVersion)
	r.publishedAgain("v1", "team=a")
	r.publishedAgain("v2", "pii=yes")
	tags := func() string {
		return r.c.Page(&messages.List{Tenant: "default", Prefix: llm}).Files[0].Row.Meta[model.MetaTags]
	}
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
	require.Equal(t, "pii=yes", tags(), "a rollback leaves them")
	r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "team=a"))
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v2"))
	assert.Equal(t, "pii=yes", tags())
}

func TestActivate_NeedsTheHashOfATaggedPlainFileThatMayHaveItsContent(t *testing.T) {
	r := newRigAt(t, model.ClusterVersion)
	r.publishedAgain("v1", "")
	r.mustDo(r.putUnhashed(llm+"w", 10))
	r.mustDo(setMeta(llm+"w", 0, model.MetaTags, "class=secret"))
	r.refusesFor(model.ReasonUnhashed, changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
}

func TestActivate_SendsAFileThatKeepsItsTagsOverALink(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.publishedAgain("v1", "")
	shipReleases(a, b)
	plain := func(r *rig) *messages.FileRow { return r.c.Version("default", llm+"w", 0) }
	a.mustDo(setMeta(llm+"w", 0, model.MetaTags, "scan=infected"))
	row := plain(a)
	a.mustDo(&messages.Command{Kind: &messages.Command_ComposeFile{ComposeFile: &messages.ComposeFile{
		OwnVersion: row.Version, File: &messages.FileAttributes{
			Tenant: "default", Path: llm + "w", ContentType: "text/other", Meta: row.Meta, Tier: row.Tier,
			SizeBytes: row.SizeBytes, Crc32C: row.Crc32C, Digests: row.Digests,
		},
	}}})
	shipReleases(a, b)
	require.Equal(t, "text/other", plain(b).ContentType)

	a.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "v1"))
	shipReleases(a, b)
	deliver(a.queued(messages.LinkQueue_LINK_COPY, 0), a, b)
	for _, r := range []*rig{a, b} {
		assert.Equal(t, "scan=infected", plain(r).Meta[model.MetaTags])
		assert.Empty(t, plain(r).ContentType)
	}
}
