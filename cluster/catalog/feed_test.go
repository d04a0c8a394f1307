package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func decodeInto(value string, row proto.Message) {
	if err := proto.Unmarshal([]byte(value), row); err != nil {
		panic(err)
	}
}

func setFeed(prefix string, keepSeconds, maxBytes uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_SetFeed{SetFeed: &messages.SetFeed{
		Tenant: "default", Prefix: prefix, KeepSeconds: keepSeconds, MaxBytes: maxBytes,
	}}}
}

func removeFeed(prefix string) *messages.Command {
	cmd := setFeed(prefix, 0, 0)
	cmd.GetSetFeed().Remove = true
	return cmd
}

func expireAtMs(runningMs uint64) *messages.Command {
	return &messages.Command{RunningMs: runningMs, Kind: &messages.Command_Expire{Expire: &messages.Expire{}}}
}

// consumer follows one prefix.
type consumer struct {
	r      *rig
	prefix string
	cursor *messages.ChangeCursor
}

func (r *rig) consume(prefix string) *consumer {
	return &consumer{r: r, prefix: prefix, cursor: ask(r, &messages.ChangesQuery{Prefix: prefix}).Cursor}
}

func (c *consumer) page(limit uint32) (*messages.ChangesPage, error) {
	return messages.Ask(c.r.t.Context(), messages.QueryFunc(c.r.c.Query), "default",
		&messages.ChangesQuery{Prefix: c.prefix, After: c.cursor, Limit: limit})
}

// next describes all changes since the last call.
func (c *consumer) next() (all []string) {
	c.r.t.Helper()
	for more := true; more; {
		page, err := c.page(0)
		require.NoError(c.r.t, err)
		for _, change := range page.Changes {
			row := change.Row
			text := fmt.Sprint(row.Type, " ", row.Path, " ", row.Cause)
			if row.Ref != nil {
				text += fmt.Sprintf(" %v %s=%s", row.Ref.Kind, row.Ref.Name, row.Ref.Release)
			}
			if row.File.GetDeleteMarker() {
				text += " marker"
			}
			all = append(all, text)
		}
		c.cursor = page.Cursor
		more = page.More
	}
	return all
}

func (c *consumer) expired(reason string) {
	c.r.t.Helper()
	_, err := c.page(0)
	assert.Equal(c.r.t, model.CodeCursorExpired, model.CodeOf(err))
	assert.Equal(c.r.t, reason, model.ReasonOf(err))
}

func TestFeed_HasTheVisibleChangesOfItsDirectoryWithTheirCauses(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/d/before", 1))
	r.mustDo(setFeed("/d/", 0, 0))
	c := r.consume("/d/")
	step := func(cmd *messages.Command, want ...string) *messages.CommandResult {
		t.Helper()
		res := r.do(cmd)
		assert.Equal(t, want, c.next())
		return res
	}
	step(r.put("/d/a", 1), "PUT /d/a WRITE")
	step(r.put("/d2/a", 1))
	step(deleteFile("/d/a", &messages.Conditions{Versions: []uint64{1}})) // refused
	step(moveFile("/d/a", "/d/b", false), "DELETE /d/a MOVE", "PUT /d/b MOVE")
	step(moveFile("/d2/a", "/d/b", true), "PUT /d/b MOVE")
	step(changeVersion(messages.ChangeVersion_SET_ACL, "/d/b", 0)) // it is private already

	step(versioning("/d/", enabled))
	old := step(r.put("/d/v", 1), "PUT /d/v WRITE").Version
	step(r.put("/d/v", 2), "PUT /d/v WRITE")
	step(changeVersion(messages.ChangeVersion_RESTORE, "/d/v", old), "PUT /d/v ROLLBACK")
	step(changeVersion(messages.ChangeVersion_DELETE, "/d/v", old)) // an old version
	marker := step(deleteFile("/d/v", nil), "DELETE /d/v REMOVE marker").Version
	step(changeVersion(messages.ChangeVersion_DELETE, "/d/v", marker), "PUT /d/v REMOVE")
	public := changeVersion(messages.ChangeVersion_SET_ACL, "/d/v", 0)
	public.GetChangeVersion().Public = true
	step(public, "ATTRIBUTES /d/v ACL")

	step(expireAfter("/d/before", 1))
	step(expireAtMs(5_000), "DELETE /d/before EXPIRY marker")
}

func TestFeed_AReleaseFollowsItsFilesAndStagedOnesDoNotAppear(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/", 0, 0))
	c := r.consume("/")
	publish := func(name, file string) {
		from := r.staging("/m/")
		r.mustDo(r.put(from+file, 1))
		require.Empty(t, c.next())
		r.mustDo(publishFrom(from, "/m/", name))
	}
	publish("v1", "a")
	assert.Equal(t,
		[]string{"PUT /m/a PUBLISH", "RELEASE /m/ PUBLISH NAME v1=v1", "RELEASE /m/ PUBLISH MAIN main=v1"}, c.next())
	publish("v2", "b")
	c.next()
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, "/m/", "v1"))
	assert.Equal(t,
		[]string{"PUT /m/a ACTIVATE", "DELETE /m/b ACTIVATE", "RELEASE /m/ ACTIVATE MAIN main=v1"}, c.next())
	r.mustDo(tagRelease("/m/", "v1", "prod", false))
	r.mustDo(tagRelease("/m/", "v2", "prod", true))
	r.mustDo(untag("/m/", "prod"))
	assert.Equal(t, []string{
		"RELEASE /m/ TAG TAG prod=v1", "RELEASE /m/ TAG TAG prod=v2", "RELEASE /m/ TAG TAG prod=",
	}, c.next())
}

// writeMany stores files without the checks of rig.do, which would take too long.
func (r *rig) writeMany(dir string, n int) {
	r.load(n, func(i int) *messages.Command { return r.put(fmt.Sprintf("%s%05d", dir, i), 1) })
}

func TestFeed_APublishThatExpireFinishesKeepsItsCause(t *testing.T) {
	const files = 1_200
	r := newRig(t)
	r.mustDo(setFeed(llm, 0, 0))
	c := r.consume(llm)
	r.fill("/s/", 0, files, 1)
	r.stepTo(messages.ActivationRow_WRITE, publishFrom("/s/", llm, "v1"))
	r.finishInBackground()
	all := c.next()
	require.Len(t, all, files+2)
	for _, change := range all[:files] {
		require.True(t, strings.HasPrefix(change, "PUT ") && strings.HasSuffix(change, " PUBLISH"), change)
	}
	assert.Equal(t, "RELEASE "+llm+" PUBLISH MAIN main=v1", all[files+1])
}

func TestFeed_PagesSkipOtherPrefixesWithinTheBudget(t *testing.T) {
	r := largeRig(t)
	r.inBudget(setFeed("/", 0, 0))
	c := r.consume("/quiet/")
	r.writeMany("/busy/", table.BudgetRows+1)
	r.writeMany("/quiet/", 3)
	page, err := c.page(2)
	require.NoError(t, err)
	assert.Empty(t, page.Changes)
	assert.True(t, page.More)
	c.cursor = page.Cursor
	page, err = c.page(2)
	require.NoError(t, err)
	require.Len(t, page.Changes, 2)
	assert.True(t, page.More)
	c.cursor = page.Changes[0].Cursor
	assert.Len(t, c.next(), 2)
}

func TestFeed_ACursorExpiresOnlyIfAChangeAfterItIsGone(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/d/", 100, feed.MinBytes))
	slow := r.consume("/d/")
	fast := r.consume("/d/")
	for i := range 100 {
		r.mustDo(r.put(fmt.Sprint("/d/", i), 1))
		require.Len(t, fast.next(), 1)
		require.LessOrEqual(t, ask(r, &messages.FeedsQuery{}).Feeds[0].Row.Bytes, uint64(feed.MinBytes))
	}
	slow.expired("cursor_trimmed")
	slow.cursor = ask(r, &messages.FeedsQuery{}).Feeds[0].Oldest
	r.mustDo(expireAtMs(100_000))
	_, err := slow.page(0)
	require.NoError(t, err, "the retention has not ended")
	assert.LessOrEqual(t, r.c.ExpireAfter(), 11*time.Second)

	r.mustDo(expireAtMs(111_000))
	assert.Zero(t, r.ix.count("3/"))
	slow.expired("cursor_trimmed")
	r.mustDo(r.put("/d/new", 1))
	assert.Len(t, fast.next(), 1, "it has missed nothing")
}

func TestFeed_ALowerLimitAndARemovalFreeTheRowsInSteps(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/a/", 0, 0))
	r.mustDo(setFeed("/b/", 0, 0))
	c := r.consume("/b/")
	r.writeMany("/a/", 1_100)
	r.writeMany("/b/", 1_100)
	c.next()
	r.mustDo(setFeed("/a/", 0, feed.MinBytes))
	r.mustDo(removeFeed("/b/"))
	r.mustDo(setFeed("/b/", 0, 0))
	c.expired("cursor_of_other_feed")
	assert.NotZero(t, r.mustDo(expireAtMs(1_000)).Id, "work is left")
	r.mustDo(expireAtMs(1_001))
	assert.Less(t, r.ix.count("3/"), feed.MinBytes/50)
	assert.Zero(t, r.ix.count("1/"))
	r.refusesFor(model.ReasonNoFeed, removeFeed("/c/"))
}

func TestFeed_AReplacedHistoryEndsTheCursors(t *testing.T) {
	start := func() (*rig, *consumer) {
		r := newRig(t)
		r.mustDo(setFeed("/", 0, 0))
		r.mustDo(r.put("/a", 1))
		return r, r.consume("/")
	}
	// The consumer may have listed a file that the recovery has lost.
	r, c := start()
	r.mustDo(recoverTo(2))
	c.expired("cursor_replaced")

	// Voters with restored disks have forgotten a change, and give its number to another.
	r, c = start()
	r.mustDo(dated(7_000, r.put("/forgotten", 1)))
	c.next()
	c.r, _ = start()
	c.expired("cursor_replaced")
	c.r.mustDo(dated(8_000, c.r.put("/other", 1)))
	c.expired("cursor_replaced")
}

func TestFeed_NotesHowFarTheClockHasSteppedBack(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/", 0, 0))
	c := r.consume("/")
	for _, unixMs := range []int64{9_000, 4_000, 9_500} {
		r.mustDo(dated(unixMs, r.put("/a", 1)))
	}
	page, err := c.page(0)
	require.NoError(t, err)
	for i, behindMs := range []uint64{0, 5_000, 0} {
		assert.Equal(t, behindMs, page.Changes[i].Row.BehindMs)
	}
}

func TestFeed_ANestedFeedHasItsOwnChangesAndOlderCursorsStay(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/", 0, 0))
	outer := r.consume("/d/")
	r.mustDo(setFeed("/d/", 0, 0))
	inner := r.consume("/d/")
	require.NotEqual(t, outer.cursor.Feed, inner.cursor.Feed)
	r.mustDo(r.put("/d/a", 1))
	assert.Equal(t, outer.next(), inner.next())
	inner.prefix = "/"
	inner.expired("cursor_of_other_feed")
}

func TestSetFeed_IsLimited(t *testing.T) {
	by := func(principal string, cmd *messages.Command) *messages.Command {
		cmd.Principal = principal
		return cmd
	}
	r := newRig(t)
	for _, prefix := range []string{"/a/b/c/d/", "/a/b/c/", "/a/b/"} {
		r.mustDo(by("eve", setFeed(prefix, 0, feed.MinBytes)))
	}
	r.refusesFor("feeds_nested", by("eve", setFeed("/a/", 0, 0)))
	r.mustDo(setFeed("/", 0, feed.MinBytes))
	r.refusesFor("feeds_nested", setFeed("/a/", 0, 0))
	for _, prefix := range []string{"/x/", "/y/", "/z/"} {
		r.mustDo(by("ann", setFeed(prefix, 0, feed.MaxBytes)))
	}
	r.refusesFor("feeds_too_large", by("ann", setFeed("/w/", 0, feed.MinBytes)))
	r.refusesFor("feeds_too_large", by("bob", setFeed("/w/", 0, feed.MaxBytes)))
	r.mustDo(by("bob", setFeed("/w/", 0, feed.MinBytes)))
	for i := 8; i < feed.MaxPerTenant; i++ {
		r.mustDo(setFeed(fmt.Sprintf("/%d/", i), 0, feed.MinBytes))
	}
	r.refusesFor("feeds_full", setFeed("/one-more/", 0, feed.MinBytes))

	full := setFeed("/w/", 0, 2*feed.MinBytes)
	full.NoRoom = true
	r.refusesFor("no_room", full)
	for _, bad := range []*messages.Command{
		setFeed("/file", 0, 0), setFeed("", 0, 0), setFeed("/a/", feed.MaxKeepSeconds+1, 0), setFeed("/a/", 0, 1),
	} {
		r.refusesFor("bad_field", bad)
	}
	newRigAt(t, model.Version02-1).refusesFor("bad_field", setFeed("/", 0, 0))
}

func TestChangedFeeds_NamesAllUnlessItKnowsWhichHaveChanged(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/a/", 0, 0))
	r.mustDo(setFeed("/b/", 0, 0))
	hint := r.c.ChangedFeeds(nil)
	next := func() (feeds []uint64, all bool) {
		hint = r.c.ChangedFeeds(hint.Position)
		return hint.Feeds, hint.All
	}
	assert.True(t, hint.All)
	r.mustDo(r.put("/b/x", 1))
	feeds, all := next()
	assert.Equal(t, []uint64{r.consume("/b/").cursor.Feed}, feeds)
	assert.False(t, all)
	r.mustDo(r.put("/c/x", 1))
	feeds, all = next()
	assert.Empty(t, feeds)
	assert.False(t, all)

	for name, event := range map[string]func(){
		"removal": func() { r.mustDo(removeFeed("/a/")) },
		"master":  func() { r.mustDo(masterStarted("n-2", 9)) },
		"restart": func() {
			r.mustDo(r.put("/b/y", 1))
			r.c = catalog.New(r.ix)
		},
	} {
		event()
		_, all = next()
		assert.True(t, all, name)
	}
}
