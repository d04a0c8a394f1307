package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// putMeta stores a file of 10 bytes with one entry of metadata, whose name and value have this size together.
func (r *rig) putMeta(path, name string, size int) *messages.Command {
	put := r.put(path, 10)
	put.GetPutFile().File.Meta = map[string]string{name: strings.Repeat("x", size-len(name))}
	return put
}

func (r *rig) usedBytes() int64 {
	bytes, _ := r.used()
	return bytes
}

// limitFiles removes the limit if files is negative.
func limitFiles(files int64) *messages.Command {
	set := &messages.SetFileLimit{Tenant: "default", Files: files, Remove: files < 0}
	return &messages.Command{Kind: &messages.Command_SetFileLimit{SetFileLimit: set}}
}

func TestQuota_CountsMetadata(t *testing.T) {
	for name, charged := range map[string]int64{"user": 300, ":expires": 300, "/tags": 300, "/policy": 44} {
		r := newRig(t)
		r.limit(10 + charged - 1)
		r.refuses(model.CodeQuotaExceeded, r.putMeta("/a", name, 300))
		r.limit(10 + charged)
		r.mustDo(r.putMeta("/a", name, 300))
		r.mustDo(r.putMeta("/a", name, 300))
		assert.Equal(t, 10+charged, r.usedBytes(), name)
		r.mustDo(deleteFile("/a", nil))
		assert.Zero(t, r.usedBytes(), name)
	}
}

func TestQuota_CountsTagsThatAreSetLater(t *testing.T) {
	r := newRig(t)
	r.limit(20)
	r.mustDo(r.put("/a", 10))
	r.refuses(model.CodeQuotaExceeded, setMeta("/a", 0, "/tags", "a=1234"))
	r.mustDo(setMeta("/a", 0, "/tags", "a=123"))
	assert.EqualValues(t, 20, r.usedBytes())
	r.mustDo(r.putSame("/a", 10))
	assert.EqualValues(t, 20, r.usedBytes(), "a change of tier keeps the tags")
	r.mustDo(setMeta("/a", 0, "/tags", ""))
	assert.EqualValues(t, 10, r.usedBytes())
}

func TestQuota_AnUploadThatFitsCanBeCompleted(t *testing.T) {
	r, begin, whole := newRig(t), beginUpload(partOf("u", ""), "/whole"), file("/whole", 10)
	whole.Meta = map[string]string{"user": "value"}
	begin.GetChangeMultipart().File.Meta = whole.Meta
	r.mustDo(begin)
	part := r.part("1", 1)
	r.limit(r.usedBytes())
	r.mustDo(limitFiles(2))
	r.mustDo(compose(whole, part))
}

func TestFileLimit_IsIndependentOfTheLimitOnBytes(t *testing.T) {
	r := newRig(t)
	r.mustDo(limitFiles(1))
	r.limit(100)
	r.mustDo(removeQuota("default"))
	r.c = catalog.New(r.ix)
	r.mustDo(r.put("/a", 1000))
	r.mustDo(r.put("/a"))
	r.mustDo(moveFile("/a", "/b", false))
	assert.Contains(t, r.refuses(model.CodeQuotaExceeded, r.put("/c")).Message, "1 of 1 files")
	r.mustDo(limitFiles(-1))
	r.mustDo(r.put("/c"))
	assert.Empty(t, r.c.Limited())
}

func TestFileLimit_CountsVersionsAndMarkersButNeverPreventsADeletion(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", messages.VersioningState_VERSIONING_ENABLED))
	r.mustDo(limitFiles(3))
	old := r.mustDo(r.put("/a")).Version
	r.mustDo(r.put("/a"))
	r.refuses(model.CodeQuotaExceeded, moveFile("/a", "/b", false)) // a version and a marker
	r.mustDo(r.put("/a"))
	r.refuses(model.CodeQuotaExceeded, r.put("/a"))
	r.refuses(model.CodeQuotaExceeded, changeVersion(messages.ChangeVersion_RESTORE, "/a", old))
	r.mustDo(deleteFile("/a", nil))
	r.refuses(model.CodeQuotaExceeded, deleteFile("/a", &messages.Conditions{MarkMissing: true}))
}

func TestFileLimit_CannotBePassedBySuspendingVersioning(t *testing.T) {
	r := newRig(t)
	r.mustDo(limitFiles(1))
	r.mustDo(r.put("/a"))
	r.mustDo(versioning("/", messages.VersioningState_VERSIONING_ENABLED))
	r.mustDo(deleteFile("/a", nil))
	r.mustDo(versioning("/", messages.VersioningState_VERSIONING_SUSPENDED))
	r.refuses(model.CodeQuotaExceeded, r.put("/a")) // it replaces the null version, and could be deleted again
}

func TestLinks_OneTenantOrPrincipalCannotTakeAll(t *testing.T) {
	r, _ := linkedRigs(t, false)
	create := func(tenant string, n int) *messages.Command {
		name := fmt.Sprint("l", n)
		return createLink(&messages.LinkScope{
			Name: name, Id: uint64(100 + n), Tenant: tenant, Prefixes: []string{"/" + name + "/"}, Founder: "peer",
		}, "peer")
	}
	for n := range link.MaxLinksPerTenant {
		r.mustDo(create("greedy", n))
	}
	r.refuses(model.CodeConflict, create("greedy", 50))
	r.mustDo(create("greedy", 0)) // a repeat
	for n := range 12 {
		r.mustDo(sentBy("ann", create("other", 20+n)))
	}
	r.refusesFor("held_rows", sentBy("ann", create("other", 50)))
	r.mustDo(sentBy("ann", create("other", 20))) // a repeat
	r.mustDo(sentBy("bob", create("other", 50)))
}
