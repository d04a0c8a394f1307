package webhooks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/feed"
	"tiercel/messages"
)

func refuse(context.Context) error { return errors.New("refused") }

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func paths(from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprint("/d/", i))
	}
	return all
}

func TestDelivery_SendsItsPrefixInOrderInFewRequestsAndLogEntries(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.must(&messages.Command{Kind: &messages.Command_SetFeed{SetFeed: &messages.SetFeed{Tenant: "t", Prefix: "/"}}})
		r.put("/d/before")
		r.hook("a", "/d/")
		r.put(paths(0, 2500)...)
		r.put("/other")
		time.Sleep(time.Minute)
		assert.Equal(t, paths(0, 2500), r.received("a"))
		assert.Len(t, r.attemptsOf("a"), 3)
		assert.Zero(t, r.subscription().LagChanges)
		r.mu.Lock()
		defer r.mu.Unlock()
		assert.Equal(t, 4, r.acks, "one before each batch, and one after the last")
	})
}

func TestDelivery_RepeatsAMessageWithBackoffAndReportsTheFailure(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.behave("a", refuse)
		r.hook("a", "/d/")
		r.put("/d/0")
		time.Sleep(time.Minute)
		r.assertWarnings()
		r.put("/d/1")
		time.Sleep(30 * time.Minute)
		r.assertWarnings("webhook_lagging")
		assert.Equal(t, "refused", r.subscription().Row.Error)
		assert.EqualValues(t, 2, r.subscription().LagChanges)
		all := r.attemptsOf("a")
		require.Greater(t, len(all), 12)
		for i, a := range all[1:] {
			assert.Equal(t, all[0].ID, a.ID)
			assert.Equal(t, all[0].Body, a.Body)
			assert.Equal(t, a.at.Unix(), a.UnixSeconds)
			most := min(time.Second<<i, lastBackoff)
			assert.WithinRange(t, a.at, all[i].at.Add(most/2), all[i].at.Add(most+ackPause))
		}

		r.behave("a", nil)
		time.Sleep(lastBackoff + time.Minute)
		assert.Equal(t, paths(0, 2), r.received("a"))
		assert.Zero(t, r.subscription().Row.FailingSinceUnixMs)
		r.assertWarnings()
	})
}

func TestDelivery_AReceiverThatHangsOrAPanicDelaysNoOther(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.behave("hangs", hang)
		r.behave("panics", func(context.Context) error { panic("bug") })
		for _, name := range []string{"hangs", "panics", "works"} {
			r.hook(name, "/d/")
		}
		time.Sleep(2 * pollEvery)
		for i, path := range paths(0, 50) {
			r.put(path)
			time.Sleep(time.Second)
			require.Equal(t, paths(0, i+1), r.received("works"))
		}
		assert.Contains(t, r.subscription().Row.Error, "not responded within 30s")
		r.behave("hangs", nil)
		r.behave("panics", nil)
		time.Sleep(2 * time.Minute)
		assert.Equal(t, paths(0, 50), r.received("hangs"))
		assert.Equal(t, paths(0, 50), r.received("panics"))
	})
}

func TestDelivery_ANewMasterRepeatsTheSameBatch(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.behave("a", hang)
		r.hook("a", "/d/")
		r.put(paths(0, 3)...)
		time.Sleep(3 * time.Second)
		r.put(paths(3, 5)...)
		r.behave("a", nil)
		r.elect(1)
		time.Sleep(time.Minute)
		all := r.attemptsOf("a")
		require.Len(t, all, 3)
		assert.Equal(t, []int{0, 1, 1}, []int{all[0].node, all[1].node, all[2].node})
		assert.Equal(t, all[0].ID, all[1].ID)
		assert.Equal(t, all[0].Body, all[1].Body)
		assert.NotEqual(t, all[1].ID, all[2].ID)
		assert.Equal(t, paths(0, 5), r.received("a"))
	})
}

func TestDelivery_ADeposedMasterThatDoesNotKnowItBeginsNoBatch(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.hook("a", "/d/")
		time.Sleep(3 * time.Second)
		r.nodes[0].freeze()
		r.elect(1)
		for _, path := range paths(0, 10) {
			r.put(path)
			time.Sleep(time.Second)
		}
		assert.Equal(t, paths(0, 10), r.received("a"))
		assert.Zero(t, r.nodes[0].accepted.Load())
	})
}

func TestDelivery_ReportsMissingChangesAndContinues(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.must(&messages.Command{Kind: &messages.Command_SetFeed{
			SetFeed: &messages.SetFeed{Tenant: "t", Prefix: "/d/", MaxBytes: feed.MinBytes},
		}})
		r.behave("a", refuse)
		r.hook("a", "/d/")
		r.put("/d/0")
		time.Sleep(3 * time.Second)
		r.put(paths(1, 200)...)
		oldest := int(r.subscription().Resume.Number)
		require.Greater(t, oldest, 1)
		r.behave("a", nil)
		time.Sleep(time.Minute)
		assert.Equal(t, append([]string{"/d/0", "gap"}, paths(oldest, 200)...), r.received("a"))
		r.assertWarnings("webhook_gap")
	})
}

func TestDelivery_CatchesUpWithAFeedWhoseBeginningKeepsExpiring(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.must(&messages.Command{Kind: &messages.Command_SetFeed{
			SetFeed: &messages.SetFeed{Tenant: "t", Prefix: "/d/", MaxBytes: feed.MinBytes},
		}})
		r.behave("a", func(context.Context) error {
			time.Sleep(time.Second)
			return nil
		})
		r.hook("a", "/d/")
		r.put(paths(0, 200)...)
		for _, path := range paths(200, 230) {
			time.Sleep(300 * time.Millisecond)
			r.put(path)
		}
		time.Sleep(time.Minute)
		got := r.received("a")
		require.Greater(t, len(got), 15)
		assert.Equal(t, append([]string{"gap", "gap"}, paths(232-len(got), 230)...), got)
	})
}

// notifyBucket creates the bucket d, and sends its events to the webhook a.
func (r *rig) notifyBucket() {
	r.hook("a", "")
	r.createBucket()
}

// distinctEvents returns the accepted events of a bucket without repeated ids. A change of the subscription restarts
// its delivery, which then repeats what it had not yet recorded as delivered.
func (r *rig) distinctEvents(name string) (bodies []string) {
	seen := map[string]bool{}
	for _, a := range r.attemptsOf(name) {
		if a.accepted && !seen[a.ID] {
			seen[a.ID] = true
			bodies = append(bodies, string(a.Body))
		}
	}
	return bodies
}

func (r *rig) createBucket() {
	r.must(&messages.Command{Kind: &messages.Command_ChangeBucket{
		ChangeBucket: &messages.ChangeBucket{Tenant: "t", Name: "d", Row: &messages.BucketRow{}},
	}})
	r.selectSuffix("")
}

func (r *rig) selectSuffix(suffix string) {
	r.change(&messages.ChangeWebhooks{Action: &messages.ChangeWebhooks_Notifications{
		Notifications: &messages.SetNotifications{Tenant: "t", Bucket: "d", Targets: []*messages.BucketTarget{
			{Target: "a", Rules: []*messages.NotificationRule{{Id: "rule", KeySuffix: suffix}}},
		}},
	}})
}

func TestDelivery_HoldsOnlyASmallBatchOfABucketsEvents(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.notifyBucket()
		var want []string
		for _, path := range paths(0, 200) {
			path += strings.Repeat("/"+strings.Repeat("&", 200), 4)
			r.put(path)
			want = append(want, path+" 1", path+" 2")
		}
		r.behave("a", refuse)
		time.Sleep(5 * time.Second)
		assert.InDelta(t, maxBucketBatchBytes/850, r.subscription().Row.Sending, 3)
		r.behave("a", func(context.Context) error { return nil })
		time.Sleep(time.Minute)
		assert.Equal(t, want, r.received("a"))
	})
}

func TestDelivery_AppliesNewRulesToTheVeryNextChange(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.notifyBucket()
		r.selectSuffix(".old")
		time.Sleep(time.Minute + pollEvery/10)
		r.selectSuffix(".new")
		r.put("/d/a.new")
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"/d/a.new 1", "/d/a.new 2"}, r.distinctEvents("a"))
	})
}

func TestDelivery_SendsTheEventsOfARecreatedBucketAfterThoseOfTheOldOne(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.notifyBucket()
		r.behave("a", refuse)
		r.put("/d/old")
		r.must(&messages.Command{Kind: &messages.Command_DeleteFile{
			DeleteFile: &messages.DeleteFile{Tenant: "t", Path: "/d/old"},
		}})
		r.must(&messages.Command{Kind: &messages.Command_ChangeBucket{
			ChangeBucket: &messages.ChangeBucket{Tenant: "t", Name: "d"},
		}})
		time.Sleep(time.Hour) // the old delivery now waits for minutes between its attempts
		r.behave("a", func(context.Context) error { return nil })
		r.createBucket()
		r.put("/d/new")
		time.Sleep(time.Hour)
		assert.Equal(t,
			[]string{"/d/old 1", "/d/old 2", "/d/old 1", "/d/old 2", "/d/new 1", "/d/new 2"}, r.distinctEvents("a"))
	})
}

func TestDelivery_FinishesTheEventsOfADeletedBucketAndSendsNoneOfItsSuccessor(t *testing.T) {
	// The delivery may be idle, or in the middle of a batch, when the bucket is deleted.
	for _, pause := range []time.Duration{0, 5 * time.Second} {
		withRig(t, func(t *testing.T, r *rig) {
			r.notifyBucket()
			time.Sleep(time.Minute)
			r.behave("a", refuse)
			r.put("/d/0")
			time.Sleep(pause)
			r.must(&messages.Command{Kind: &messages.Command_DeleteFile{
				DeleteFile: &messages.DeleteFile{Tenant: "t", Path: "/d/0"},
			}})
			r.must(&messages.Command{Kind: &messages.Command_ChangeBucket{
				ChangeBucket: &messages.ChangeBucket{Tenant: "t", Name: "d"},
			}})
			r.put("/d/later")
			r.behave("a", func(context.Context) error { return nil })
			time.Sleep(time.Minute)
			assert.Equal(t, []string{"/d/0 1", "/d/0 2", "/d/0 1", "/d/0 2"}, r.distinctEvents("a"))
			assert.Empty(t, r.subscriptions().Subscriptions.Subscriptions)
		})
	}
}

func TestDelivery_SendsTheEventsOfABucketOneByOneUntilItsTargetIsRemoved(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.notifyBucket()
		r.put(paths(0, 2)...)
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"/d/0 1", "/d/0 2", "/d/1 1", "/d/1 2"}, r.received("a"))
		ids := map[string]bool{}
		for _, a := range r.attemptsOf("a") {
			ids[a.ID] = true
		}
		assert.Len(t, ids, 4)

		r.behave("a", refuse)
		r.put("/d/2")
		time.Sleep(5 * time.Second)
		r.change(&messages.ChangeWebhooks{
			Action: &messages.ChangeWebhooks_Remove{Remove: &messages.RemoveWebhook{Tenant: "t", Name: "a"}},
		})
		time.Sleep(2 * pollEvery)
		before := len(r.attemptsOf("a"))
		time.Sleep(time.Hour)
		assert.Len(t, r.attemptsOf("a"), before)
	})
}
