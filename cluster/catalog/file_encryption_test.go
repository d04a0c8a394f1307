package catalog_test

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

var sseKMS = &messages.Encryption{Mode: uint32(model.WithNamedKey), KeyName: "k"}

func sseC(verifier byte) *messages.Encryption {
	return &messages.Encryption{Mode: uint32(model.WithCustomerKey), Verifier: []byte{verifier}}
}

func withSSE(e *messages.Encryption, cmd *messages.Command) *messages.Command {
	f := cmp.Or(cmd.GetPutFile().GetFile(), cmd.GetComposeFile().GetFile(), cmd.GetChangeMultipart().GetFile())
	f.Encryption = e
	return cmd
}

func TestFileEncryption_StaysWithTheRecords(t *testing.T) {
	r := versionedRig(t)
	keeps := func(path string, cmd *messages.Command) *messages.CommandResult {
		t.Helper()
		res := r.mustDo(cmd)
		assert.Equal(t, sseKMS.Request(), r.c.Version("default", path, 0).Encryption.Request())
		return res
	}
	id := keeps("/f", withSSE(sseKMS, r.put("/f", 10))).Version
	keeps("/f", changeAttributes(file("/f", 10), id))
	tag := changeVersion(messages.ChangeVersion_SET_META, "/f", 0)
	tag.GetChangeVersion().MetaName, tag.GetChangeVersion().MetaValue = string(model.MetaTags), "a=b"
	keeps("/f", tag)
	keeps("/g", moveFile("/f", "/g", false))
	keeps("/f", changeVersion(messages.ChangeVersion_RESTORE, "/f", id))
	keeps("/d/w", r.copyOf("/f", "/d/w"))
	keeps("/e/w", moveDirectory("/d/", "/e/", false))
	made := keeps(llm+"w", publishFrom("/e/", llm, "a")).Release
	keeps(release.FilesDir(llm, made.Key)+"w", deleteFile(llm+"w", nil))
}

func TestCustomerKey_FileIsNeitherPublishedNorMovedByARule(t *testing.T) {
	r := newRig(t)
	r.mustDo(withSSE(sseC(1), r.put("/d/w", 10)))
	r.refusesFor("customer_key", publishFrom("/d/", llm, "a"))
	rules := lifecycle.Rules{{Prefix: "/", MoveToTier: 3}}
	assert.Zero(t, rules.Plan(lifecycle.File{Path: "/d/w", Row: r.c.Version("default", "/d/w", 0)}))
}

func TestMultipart_RejectsAnotherEncryption(t *testing.T) {
	r := newRig(t)
	r.mustDo(withSSE(sseC(1), beginUpload(partOf("u", ""), "/f")))
	version := r.mustDo(withSSE(sseC(1), r.putPart(partOf("u", "a"), 10))).Version
	done := compose(file("/f", 10), &messages.ComposePart{Name: "a", Version: version})
	for _, other := range []*messages.Encryption{nil, sseKMS, sseC(2)} {
		r.refusesFor("other_encryption", withSSE(other, r.putPart(partOf("u", "b"), 10)))
		r.refusesFor("other_encryption", withSSE(other, done))
	}
	r.mustDo(withSSE(sseC(1), done))

	plain := r.part("a", 1)
	r.refusesFor("other_encryption", withSSE(sseC(1), r.putPart(partOf("u", "b"), 10)))
	r.refusesFor("other_encryption", withSSE(sseKMS, compose(file("/f", 10), plain)))
}
