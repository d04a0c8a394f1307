package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func (f *frame) changeWebhooks(m *messages.ChangeWebhooks) {
	switch action := m.Action.(type) {
	case *messages.ChangeWebhooks_Set:
		target := action.Set.Target
		f.changeAccess(&messages.ChangeAccess{Put: []*messages.AccessRow{target}})
		f.may("0/"+target.Tenant+"\x00/"+target.Name, "*")
		f.may("2/"+target.Tenant+"\x00"+action.Set.Prefix, "+")
	case *messages.ChangeWebhooks_Remove:
		tenant := action.Remove.Tenant
		f.changeAccess(&messages.ChangeAccess{Delete: []*messages.AccessRow{webhookRow(tenant, action.Remove.Name)}})
		for key := range f.changes {
			ofTarget := strings.Contains(key+"/", "/"+action.Remove.Name+"/")
			f.mayIf(ofTarget && strings.HasPrefix(key, "0/"+tenant+"\x00"), key, "-")
		}
	case *messages.ChangeWebhooks_Notifications:
		set := action.Notifications
		f.mayBelow("0/"+set.Tenant+"\x00"+set.Bucket+"/", "+ - rules rules_version")
		f.may("2/"+set.Tenant+"\x00/"+set.Bucket+"/", "+")
	case *messages.ChangeWebhooks_Ack:
		for _, p := range action.Ack.GetProgress() {
			f.mayBelow("0/"+p.GetTenant()+"\x00"+p.GetBucket()+"/"+p.GetTarget(),
				"position sending error failing_since_unix_ms gap_unix_ms -")
		}
	}
}

// changeWebhooks sends each action. Its subscriptions read the feed of "/", which is never removed.
func (s *randomSite) changeWebhooks() {
	s.send(&messages.SetFeed{Tenant: s.tenant, Prefix: "/"})
	name := oneOf(s, "a", "b")
	target := webhookRow(s.tenant, name)
	target.Version = s.accessRow(target).GetVersion()
	s.send(setWebhook(target, oneOf(s, "", "/", "/w/")).GetChangeWebhooks())
	set := notify("m", oneOf(s, "a", "b")).GetChangeWebhooks()
	set.GetNotifications().Tenant = s.tenant
	set.GetNotifications().Targets[0].Rules[0].KeySuffix = fmt.Sprint(s.index % 2)
	s.send(set)
	page := s.c.Query(messages.NewQuery("", &messages.SubscriptionsQuery{})).Subscriptions
	for _, sub := range page.Subscriptions {
		p := progressOf(sub, oneOf(s, sub.Row.Position, sub.Newest))
		p.Sending = oneOf(s, 0, sub.Newest.Number)
		p.Error = oneOf(s, "", "refused")
		p.Gap = s.oneIn(3)
		s.send(ackWebhooks(page.Term, p).GetChangeWebhooks())
	}
	if s.oneIn(4) {
		s.send(removeWebhook(s.tenant, name).GetChangeWebhooks())
	}
}

func webhookRow(tenant, name string) *messages.AccessRow {
	row := &messages.AccessRow{Tenant: tenant, Name: name, Kind: &messages.AccessRow_Webhook{
		Webhook: &messages.WebhookRow{Url: "https://receiver/", Sealed: []byte("sealed secret")},
	}}
	row.Id = access.RowDigest(row)
	return row
}

func webhooksCommand(m *messages.ChangeWebhooks) *messages.Command {
	return &messages.Command{ProposedUnixMs: 1000, Kind: &messages.Command_ChangeWebhooks{ChangeWebhooks: m}}
}

func setWebhook(target *messages.AccessRow, prefix string) *messages.Command {
	return webhooksCommand(&messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Set{Set: &messages.SetWebhook{Target: target, Prefix: prefix}},
	})
}

// hook returns the command that creates or replaces a webhook.
func (r *rig) hook(name, prefix string) *messages.Command {
	target := webhookRow("default", name)
	target.Version = r.accessRow(target).GetVersion()
	return setWebhook(target, prefix)
}

func removeWebhook(tenant, name string) *messages.Command {
	return webhooksCommand(&messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Remove{Remove: &messages.RemoveWebhook{Tenant: tenant, Name: name}},
	})
}

func notify(bucket string, targets ...string) *messages.Command {
	set := &messages.SetNotifications{Tenant: "default", Bucket: bucket}
	for _, name := range targets {
		set.Targets = append(set.Targets, &messages.BucketTarget{
			Target: name, Rules: []*messages.NotificationRule{{Events: []string{"s3:ObjectCreated:*"}}},
		})
	}
	return webhooksCommand(&messages.ChangeWebhooks{Action: &messages.ChangeWebhooks_Notifications{Notifications: set}})
}

func ackWebhooks(term uint64, progress ...*messages.WebhookProgress) *messages.Command {
	return webhooksCommand(&messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Ack{Ack: &messages.AckWebhooks{Term: term, Progress: progress}},
	})
}

func progressOf(s *messages.Subscription, at *messages.ChangeCursor) *messages.WebhookProgress {
	return &messages.WebhookProgress{
		Tenant: s.Tenant, Bucket: s.Row.Bucket, Target: s.Row.Target, Id: s.Row.Id, Position: at,
		RulesVersion: s.Row.RulesVersion,
	}
}

// lags describes all subscriptions.
func (r *rig) lags() (all []string) {
	for _, s := range ask(r, &messages.SubscriptionsQuery{}).Subscriptions {
		all = append(all, fmt.Sprint(s.Row.Target, " ", s.Row.Prefix, " ", s.LagChanges))
	}
	return all
}

func TestWebhook_CreatesItsFeedAndKeepsItFromBeingRemoved(t *testing.T) {
	r := newRig(t)
	assert.True(t, r.mustDo(r.hook("a", "/d/")).Created)
	r.mustDo(r.put("/d/e/1", 1))
	r.mustDo(r.hook("b", "/d/e/"))
	r.mustDo(r.put("/d/e/2", 1))
	assert.False(t, r.mustDo(r.hook("a", "/d/")).Created)
	assert.Equal(t, []string{"a /d/ 2", "b /d/e/ 1"}, r.lags())
	assert.Len(t, ask(r, &messages.FeedsQuery{Prefix: "/"}).Feeds, 1)

	r.mustDo(removeWebhook("default", "a"))
	r.refuses(model.CodeNotFound, removeWebhook("default", "a"))
	assert.Contains(t, r.refuses(model.CodeConflict, removeFeed("/d/")).Message, "the webhook b reads")
	r.mustDo(r.hook("b", ""))
	r.mustDo(removeFeed("/d/"))
}

func TestWebhook_ThatIsRefusedCreatesNoFeed(t *testing.T) {
	r := newRig(t)
	stale := r.hook("a", "/d/")
	r.mustDo(r.hook("a", ""))
	r.refuses(model.CodeConflict, stale)
	for _, prefix := range []string{"/1/2/3/4/", "/1/2/3/", "/1/2/", "/1/"} {
		r.mustDo(setFeed(prefix, 0, 0))
	}
	assert.Equal(t, "feeds_nested", r.refuses(model.CodeConflict, r.hook("b", "/")).Details["reason"])
	r.refuses(model.CodeInvalidArgument, r.hook("b/c", ""))
	r.refuses(model.CodeInvalidArgument, r.hook("b", "/file"))
}

func TestWebhook_OtherCommandsCanOnlyResealItsTarget(t *testing.T) {
	r := newRig(t)
	change := func(m *messages.ChangeAccess) *messages.Command {
		return &messages.Command{Kind: &messages.Command_ChangeAccess{ChangeAccess: m}}
	}
	rows := []*messages.AccessRow{webhookRow("default", "a")}
	r.refuses(model.CodeInvalidArgument, change(&messages.ChangeAccess{Put: rows}))
	r.mustDo(r.hook("a", "/d/"))
	rows[0] = r.accessRow(rows[0])
	r.refuses(model.CodeInvalidArgument, change(&messages.ChangeAccess{Delete: rows}))
	r.mustDo(change(&messages.ChangeAccess{Put: rows}))
}

func TestWebhook_NotificationsAreReplacedTogetherAndEndWithTheirBucketOrTarget(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "c"} {
		r.mustDo(r.hook(name, ""))
	}
	r.refuses(model.CodeNotFound, notify("pail", "a"))
	r.mustDo(changeBucket("pail", &messages.BucketRow{}, nil))
	r.mustDo(notify("pail", "a", "b"))
	both := ask(r, &messages.SubscriptionsQuery{Tenant: "default", Bucket: "pail"}).Subscriptions
	assert.NotEqual(t, both[0].Row.Id, both[1].Row.Id)
	r.mustDo(r.put("/pail/1", 1))
	r.refuses(model.CodeNotFound, notify("pail", "c", "unknown"))
	r.refuses(model.CodeInvalidArgument, notify("pail", "c", "c"))
	r.mustDo(notify("pail", "b", "c"))
	assert.Equal(t, []string{"b /pail/ 1", "c /pail/ 0"}, r.lags())
	assert.Contains(t, r.refuses(model.CodeConflict, removeFeed("/pail/")).Message, "bucket pail")

	r.mustDo(removeWebhook("default", "b"))
	assert.Equal(t, []string{"c /pail/ 0"}, r.lags())
	r.mustDo(changeBucket("pail", nil, nil))
	assert.Empty(t, r.lags())
}

func TestWebhook_ADeletedBucketKeepsItsSubscriptionsUntilTheyHaveCaughtUp(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.hook("a", ""))
	r.mustDo(r.hook("b", ""))
	r.mustDo(changeBucket("pail", &messages.BucketRow{}, nil))
	r.mustDo(notify("pail", "a", "b"))
	r.mustDo(r.put("/pail/1", 1))
	r.mustDo(deleteFile("/pail/1", nil))
	r.mustDo(changeBucket("pail", nil, nil))
	page := ask(r, &messages.SubscriptionsQuery{})
	a := page.Subscriptions[0]

	r.mustDo(changeBucket("pail", &messages.BucketRow{}, nil))
	r.mustDo(notify("pail", "b"))
	r.mustDo(r.put("/pail/2", 1))
	assert.Equal(t, []string{"a /pail/ 3", "b /pail/ 1", "b /pail/ 3"}, r.lags(), "each bucket has its own")
	tooFar := progressOf(a, a.Row.Position)
	tooFar.Sending = 3
	assert.Equal(t, []byte{0}, r.mustDo(ackWebhooks(page.Term, tooFar)).Verdicts)
	r.mustDo(ackWebhooks(page.Term, progressOf(a, a.Newest), progressOf(page.Subscriptions[1], a.Newest)))
	assert.Equal(t, []string{"b /pail/ 1"}, r.lags(), "only that of the new bucket continues")

	r.mustDo(deleteFile("/pail/2", nil))
	r.refuses(model.CodeConflict, removeFeed("/pail/"))
	r.mustDo(changeBucket("pail", nil, nil))
	require.Len(t, r.lags(), 1)
	r.mustDo(removeFeed("/pail/"))
	assert.Empty(t, r.lags())
}

func TestWebhook_ProgressOnlyAdvancesAndOnlyForTheCurrentMaster(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.hook("a", "/d/"))
	at := []*messages.ChangeCursor{r.consume("/d/").cursor}
	for i := range 3 {
		r.mustDo(r.put(fmt.Sprint("/d/", i), 1))
		at = append(at, r.consume("/d/").cursor)
	}
	forged := proto.CloneOf(at[3])
	forged.History++
	page := ask(r, &messages.SubscriptionsQuery{})
	sub := page.Subscriptions[0]
	r.refuses(model.CodeStaleEpoch, ackWebhooks(page.Term+1, progressOf(sub, at[1])))
	for _, step := range []struct {
		name     string
		position *messages.ChangeCursor
		sending  uint64
		stored   byte
	}{
		{"a batch beyond the feed", at[0], 4, 0}, {"a batch", at[0], 2, 1}, {"the same batch", at[0], 2, 1},
		{"another end for it", at[0], 3, 0}, {"no end for it", at[0], 0, 0}, {"the next batch", at[2], 3, 1},
		{"a step back", at[1], 0, 0}, {"another history", forged, 0, 0}, {"the end", at[3], 0, 1},
	} {
		p := progressOf(sub, step.position)
		p.Sending = step.sending
		assert.Equal(t, []byte{step.stored}, r.mustDo(ackWebhooks(page.Term, p)).Verdicts, step.name)
	}
	assert.Equal(t, []string{"a /d/ 0"}, r.lags())

	r.mustDo(removeWebhook("default", "a"))
	r.mustDo(r.hook("a", "/d/"))
	assert.Equal(t, []byte{0}, r.mustDo(ackWebhooks(page.Term, progressOf(sub, at[3]))).Verdicts, "of its predecessor")
}

func TestWebhook_AnExpiredPositionResumesAtTheOldestChange(t *testing.T) {
	r := newRig(t)
	r.mustDo(setFeed("/d/", 0, feed.MinBytes))
	r.mustDo(r.hook("a", "/d/"))
	for i := range 10 {
		r.mustDo(r.put(fmt.Sprint("/d/", strings.Repeat("long/", 100), i), 1))
	}
	sub := ask(r, &messages.SubscriptionsQuery{}).Subscriptions[0]
	assert.EqualValues(t, 10, sub.LagChanges)
	(&consumer{r, "/d/", sub.Row.Position}).expired("cursor_trimmed")
	assert.Len(t, (&consumer{r, "/d/", sub.Resume}).next(), int(ask(r, &messages.FeedsQuery{}).Feeds[0].Row.Last-
		sub.Resume.Number))
}

func TestWebhook_TheAuditLogHasItsSettingsButNeitherItsSecretNorItsProgress(t *testing.T) {
	r := newRig(t)
	cmd := r.hook("a", "/d/")
	cmd.Author = &messages.AuditAuthor{Account: "ann"}
	r.mustDo(cmd)
	effects := strings.Join(r.takeEffects(), "\n")
	for _, part := range []string{"webhook a", "https://receiver/", `subscription /a >{"prefix":"/d/"}`, "feed /d/"} {
		assert.Contains(t, effects, part)
	}
	assert.NotContains(t, effects, "sealed")
}

func TestWebhook_LimitsHoldAndPagesHaveAllSubscriptions(t *testing.T) {
	r := newRig(t)
	var names []string
	for i := range feed.MaxWebhooksPerTenant {
		names = append(names, fmt.Sprint("w", i))
		cmd := r.hook(names[i], "")
		cmd.GetChangeWebhooks().GetSet().Target.GetWebhook().CaPem = strings.Repeat("c", feed.MaxCABytes)
		require.Empty(t, r.applyAccess(cmd))
	}
	assert.Equal(t, model.CodeConflict, r.applyAccess(r.hook("more", "")))
	for i := range feed.MaxSubscriptionsPerTenant / len(names) {
		require.Empty(t, r.applyAccess(changeBucket(fmt.Sprint("b", i), &messages.BucketRow{}, nil)))
		require.Empty(t, r.applyAccess(notify(fmt.Sprint("b", i), names...)))
	}
	assert.Equal(t, model.CodeConflict, r.applyAccess(r.hook("w0", "/d/")))
	assert.Empty(t, r.c.Verify())
	assert.NotEmpty(t, ask(r, &messages.SubscriptionsQuery{}).Next)
	all, err := messages.AskAll(t.Context(), messages.QueryFunc(r.c.Query), "", &messages.SubscriptionsQuery{})
	require.NoError(t, err)
	assert.Len(t, all.Subscriptions, feed.MaxSubscriptionsPerTenant)
}
