package audit

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
)

// by returns a record of a tenant's principal.
func by(tenant, principal, kind string, n int) api.AuditRecord {
	a := action(n)
	a.Tenant, a.Principal, a.Kind = tenant, principal, kind
	return a
}

func bytesOf(t *testing.T, l *Log, pattern string) (sum int64) {
	names, _ := filepath.Glob(filepath.Join(l.dir, pattern))
	for _, name := range names {
		info, err := os.Stat(name)
		require.NoError(t, err)
		sum += info.Size()
	}
	return sum
}

func TestRetention_AFloodPushesOutNoChangeAndNothingOfOthers(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.unit = 1 << 10
	ofOperator := by("", "victim", api.AuditData, 0)
	ofOperator.Operator, ofOperator.Affected = true, "acme"
	for _, a := range []api.AuditRecord{
		ofOperator, by("", "victim", "", 0), by("acme", "victim", "", 0), by("other", "victim", api.AuditData, 0),
	} {
		l.Write(a)
	}
	for n := range 40 {
		for _, kind := range []string{api.AuditChange, api.AuditRoutine, api.AuditData, api.AuditRefusal} {
			a := by("acme", "flood", kind, n)
			a.Body = strings.Repeat("x", 1700)
			l.Write(a)
		}
	}
	l.Flush(at(0))
	kept, _ := read(t, Filter{Principal: "victim"}, 0, []string{l.dir})
	assert.Len(t, kept, 4)
	newest, _ := read(t, Filter{Action: "/r/39"}, 0, []string{l.dir})
	assert.Len(t, newest, 4)
	for c, size := range classes {
		assert.Equal(t, c != changes, bytesOf(t, l, string(c)+"-acme.*") <= size.tenant*l.unit, c)
	}
	own, _ := read(t, Filter{Principal: "flood", Kind: api.AuditChange}, 0, []string{l.dir})
	assert.Len(t, own, 40)

	names, _ := filepath.Glob(filepath.Join(l.dir, "*"))
	for _, name := range names {
		require.NoError(t, os.Chtimes(name, time.Time{}, time.Now().Add(-protectedFor)))
	}
	l.Write(by("acme", "flood", "", 40))
	assert.LessOrEqual(t, bytesOf(t, l, "audit-acme.*"), classes[changes].tenant*l.unit, "a week later")
}

func TestRetention_MoreTenantsShareTheSameRoom(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.unit = 128
	const tenants = 2*fullShares + 1
	for tenant := range tenants {
		for n := range 40 {
			l.Write(by(fmt.Sprint("t", tenant), "p", api.AuditData, n))
		}
		l.Flush(at(0))
		require.LessOrEqual(t, bytesOf(t, l, "*"), fullShares*classes[data].tenant*l.unit)
	}
	newest, _ := read(t, Filter{Action: "/r/39"}, 0, []string{l.dir})
	assert.Len(t, newest, tenants)
}

func TestData_DroppedRecordsAreCountedAndOtherTenantsKeepTheirs(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.queued = maxAllQueued
	for n := range minQueued + 7 {
		l.Write(by("acme", "p", api.AuditData, n))
	}
	l.Write(by("other", "p", api.AuditData, 1))
	l.Flush(at(0))
	lost, _ := read(t, Filter{Outcome: dropped}, 0, []string{l.dir})
	require.Len(t, lost, 1)
	assert.Equal(t, "acme 7", fmt.Sprint(lost[0].Affected, " ", lost[0].Repeated))
	assert.Len(t, l.Warnings(), 1)
}

func TestClean_MasksSecretsAndNothingAfterThem(t *testing.T) {
	secret := strings.Repeat("S3cr", 11)
	for _, form := range []string{
		"tiercel_%s", "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.%s", "X-Amz-Signature=%s", "X-Amz-Security-Token=%s",
		`"client_secret": "%s`,
	} {
		text := fmt.Sprintf(form, secret) + "<rule>"
		a := api.AuditRecord{RequestID: text, Identity: text, Subject: text, Body: text, Detail: text}
		clean(&a)
		assert.NotContains(t, string(encode(&a)), "S3cr")
		assert.Contains(t, a.Body, "<rule>")
	}
}

func TestRetention_AFloodPushesOutNothingThatTheOperatorHadRecorded(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	l.unit = 1 << 8
	l.SetAllowance(20_000)
	l.Required = func(a *api.AuditRecord) bool { return a.Principal != "unwatched" }
	assert.InDelta(t, 100, flood(l, by("acme", "thief", api.AuditData, 1)), 2)
	assert.Equal(t, floodLimit, flood(l, by("acme", "unwatched", api.AuditData, 2)))
	assert.NoError(t, l.Admit(by("acme", "colleague", api.AuditData, 3)))
	for range floodLimit { // like denied requests
		l.Write(by("acme", "thief", api.AuditData, 4))
	}
	l.Flush(at(0))
	kept, _ := read(t, Filter{Action: "/r/1"}, 0, []string{l.dir})
	assert.InDelta(t, 100, len(kept), 2)
	assert.Less(t, bytesOf(t, l, "watched-*"), int64(120_000))
}

func TestAllowance_WatchedReadsAreNeverRejectedAndDelayNoWrite(t *testing.T) {
	for _, limit := range []string{"allowance", "queue"} {
		l := openLog(t, t.TempDir(), io.Discard)
		l.Required = func(*api.AuditRecord) bool { return true }
		a, protected := by("acme", "fleet", api.AuditData, 1), maxQueuedForReads
		a.Access = "read"
		if limit == "allowance" {
			protected = 5 * watchedAllowances
			l.SetAllowance(int64(5 * cost(&a)))
		}
		for range protected + 30 {
			require.NoError(t, l.Admit(a), limit)
			l.Write(a)
		}
		a.Access = "publish"
		assert.NoError(t, l.Admit(a), limit)
		l.Close()
		assert.Len(t, lines(t, filepath.Join(l.dir, "data-acme.log")), 30, limit)
		counts := lines(t, filepath.Join(l.dir, "watched-acme.log"))[protected:]
		require.Len(t, counts, 2, limit)
		assert.Equal(t, "fleet unprotected 29",
			fmt.Sprint(counts[1].Principal, " ", counts[1].Outcome, " ", counts[1].Repeated))
	}
}

// panickingClock panics at one of its readings.
type panickingClock struct {
	env.Env
	left int
}

func (c *panickingClock) Now() time.Time {
	c.left--
	if c.left == 0 {
		panic("planted")
	}
	return c.Env.Now()
}

func TestFlush_APanicLosesAndRepeatsNoRecord(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	for n := range 3 {
		l.Write(by(fmt.Sprint("t", n), "p", api.AuditData, n))
	}
	l.env = &panickingClock{Env: l.env, left: 2} // while the second series is written
	require.Panics(t, func() { l.Flush(at(0)) })
	l.Flush(at(0))
	kept, _ := read(t, Filter{}, 0, []string{l.dir})
	assert.Len(t, kept, 3)
}

const floodLimit = 1000

// flood writes a record for as long as it is admitted, and returns how often.
func flood(l *Log, a api.AuditRecord) (n int) {
	for ; n < floodLimit && l.Admit(a) == nil; n++ {
		l.Write(a)
	}
	return n
}

func TestAllowance_IsNotMultipliedByCredentialsAndRefills(t *testing.T) {
	l := openLog(t, t.TempDir(), io.Discard)
	a := by("acme", "first", "", 1)
	a.CreatedBy = []string{"root", "mallory"}
	l.SetAllowance(int64(16 * cost(&a)))
	var admitted []int
	for i, principal := range []string{"a", "a", "b", "c", "d", "e"} {
		a.Principal, a.Name = principal, fmt.Sprint("token", i)
		admitted = append(admitted, flood(l, a))
	}
	assert.Equal(t, []int{16, 0, 6, 2, 0, 0}, admitted)
	assert.Equal(t, []string{accountOf(&a)[:2*segmentBytes]}, l.throttled())
	a.CreatedBy = []string{"root"}
	assert.Equal(t, 5, flood(l, a), "a colleague of mallory, whose records are shorter")
	l.Flush(time.Now().Add(decayPeriod))
	assert.Empty(t, l.throttled())
}

func TestAllowance_OfAKeyIncludesItsSessions(t *testing.T) {
	a := by("acme", "reader", "", 1)
	a.CreatedBy = []string{"/ops"}
	ofKey := accountOf(&a)
	a.Source = string(model.SourceSession)
	for _, next := range []string{"acme/reader:key", "FIRSTSESSION", "SECONDSESSION"} {
		a.CreatedBy = append(a.CreatedBy, next)
		assert.Equal(t, ofKey, accountOf(&a), next)
	}
}
