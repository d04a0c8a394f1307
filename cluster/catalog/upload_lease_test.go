package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func leaseUpload(name string, holder uint64, term time.Duration) *messages.Command {
	return changeUpload(&messages.ChangeMultipart{
		Action: messages.ChangeMultipart_LEASE,
		Lease:  &messages.UploadLease{Name: name, Holder: holder, TermMs: uint64(term.Milliseconds())},
	})
}

func (r *rig) holderOf(name string) uint64 {
	return ask(r, &messages.UploadLeaseQuery{Upload: partOf("u", ""), Name: name}).GetHolder()
}

func TestUploadLease_HasOneHolderUntilItIsReleasedOrExpires(t *testing.T) {
	const term = 10 * time.Second
	r := versionedRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, AbortUploadsAfterSeconds: 15}))
	r.mustDo(beginUpload(partOf("u", ""), r.staging(llm)+"f"))
	for range 3 { // longer than the upload and its area may be idle
		r.mustDo(leaseUpload("l", 1, term))
		r.pass(term - time.Second)
		r.refusesFor(model.ReasonLeaseHeld, leaseUpload("l", 2, term))
		r.refusesFor(model.ReasonLeaseHeld, leaseUpload("l", 2, 0))
		assert.EqualValues(t, 1, r.holderOf("l"))
	}
	r.pass(time.Second)
	assert.Zero(t, r.holderOf("l"))
	assert.Zero(t, r.ix.count("Y/"))
	r.mustDo(leaseUpload("l", 2, term))
	r.refusesFor(model.ReasonLeaseHeld, leaseUpload("l", 1, term))
	r.mustDo(leaseUpload("l", 2, 0))
	r.mustDo(leaseUpload("l", 1, term))
}

func TestUploadLease_EndsWithItsUpload(t *testing.T) {
	r := newRig(t)
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	r.mustDo(leaseUpload("l", 1, time.Second))
	r.mustDo(changeUpload(&messages.ChangeMultipart{Action: messages.ChangeMultipart_ABORT}))
	r.refusesFor(model.ReasonNoMultipart, leaseUpload("l", 1, time.Second))
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	assert.Zero(t, r.holderOf("l"))
	r.pass(time.Second)
	assert.Zero(t, r.ix.count("Y/"))
}

func TestUploadLease_TermAndNumberAreLimited(t *testing.T) {
	r := newRig(t)
	r.mustDo(beginUpload(partOf("u", ""), "/f"))
	r.refuses(model.CodeInvalidArgument, leaseUpload("l", 1, model.MaxUploadLeaseTerm+time.Second))
	r.refuses(model.CodeInvalidArgument, leaseUpload("l", 0, time.Second))
	for i := range model.MaxUploadLeases {
		r.applyInFrame(leaseUpload(fmt.Sprint(i), 1, time.Minute))
	}
	r.refusesFor("upload_leases_full", leaseUpload("l", 1, time.Minute))
	r.mustDo(leaseUpload("0", 1, time.Minute))

	key := r.ix.keysBelow("Y/")[0]
	edit(t, r.ix, key, &messages.UploadLeaseRow{}, func(row *messages.UploadLeaseRow) { row.ExpiresMs = 0 })
	assert.Contains(t, fmt.Sprint(r.c.Verify()), "does not expire within")
}
