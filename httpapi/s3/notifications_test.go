package s3

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ChangeWebhooks knows the webhooks "index" and "log".
func (s *rowStore) ChangeWebhooks(_ context.Context, m *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	set := m.GetNotifications()
	missing := model.Errorf(model.CodeNotFound, "change webhooks", "missing")
	if s.buckets[set.Tenant+"/"+set.Bucket] == nil {
		return nil, missing.With(model.DetailReason, model.ReasonNoBucket)
	}
	for _, t := range set.Targets {
		if t.Target != "index" && t.Target != "log" {
			return nil, missing
		}
	}
	s.writes++
	s.subscriptions = slices.SortedFunc(slices.Values(set.Targets),
		func(a, b *messages.BucketTarget) int { return cmp.Compare(a.Target, b.Target) })
	return &messages.CommandResult{}, nil
}

// subscriptionAfter returns a page of at most one subscription.
func (s *rowStore) subscriptionAfter(after string) *messages.SubscriptionsPage {
	for _, t := range s.subscriptions {
		if t.Target > after {
			row := &messages.SubscriptionRow{Target: t.Target, Rules: t.Rules}
			return &messages.SubscriptionsPage{Subscriptions: []*messages.Subscription{{Row: row}}, Next: t.Target}
		}
	}
	return &messages.SubscriptionsPage{}
}

const (
	putRules, getRules = "PUT /pail?notification", "GET /pail?notification"
	onCreation         = "<Event>s3:ObjectCreated:*</Event>"
)

func rulesOf(rules ...string) string {
	return "<NotificationConfiguration>" + strings.Join(rules, "") + "</NotificationConfiguration>"
}

func queueOf(id, target, rest string) string {
	if id != "" {
		id = "<Id>" + id + "</Id>"
	}
	return "<QueueConfiguration>" + id + "<Queue>arn:minio:sqs::" + target + ":webhook</Queue>" + rest +
		"</QueueConfiguration>"
}

// keyRules returns a filter with rules such as "prefix=a".
func keyRules(rules ...string) (text string) {
	for _, rule := range rules {
		name, value, _ := strings.Cut(rule, "=")
		text += "<FilterRule><Name>" + name + "</Name><Value>" + value + "</Value></FilterRule>"
	}
	return "<Filter><S3Key>" + text + "</S3Key></Filter>"
}

func TestNotifications_AreReadAsWrittenAndGroupedByWebhook(t *testing.T) {
	s := newSite(t)
	images := queueOf("images", "index", onCreation+keyRules("prefix=a b+", "suffix=.jpg"))
	all := queueOf("", "log", onCreation+"<Event>s3:ObjectAccessed:*</Event>")
	removals := queueOf("", "index", "<Event>s3:ObjectRemoved:Delete</Event>"+keyRules("suffix=x"))
	s.want("", "writer", putRules, rulesOf(images, all, strings.Replace(removals, "suffix", "Suffix", 1), all))
	require.Len(t, s.store.subscriptions, 2)
	assert.Contains(t, s.want("", "reader", getRules, ""), `">`+images+removals+all+"</Notif")
	assert.Len(t, s.takeRecords("PutBucketNotification"), 1)

	s.want("", "writer", putRules, rulesOf())
	assert.NotContains(t, s.want("", "reader", getRules, ""), "Queue")
}

func TestNotifications_AreRejectedWithTheirFault(t *testing.T) {
	valid := queueOf("a", "index", onCreation)
	for _, c := range []struct{ rules, code, says string }{
		{queueOf("", "unknown", onCreation), "InvalidArgument", "storage webhook set"},
		{strings.Replace(valid, ":webhook", ":kafka", 1), "InvalidArgument", "arn:minio:sqs::NAME:webhook"},
		{strings.Replace(valid, "minio", "aws", 1), "InvalidArgument", "arn:minio:sqs::NAME:webhook"},
		{queueOf("", "", onCreation), "InvalidArgument", "arn:minio:sqs::NAME:webhook"},
		{queueOf("", "index", onCreation+"<Event>s3:Foo</Event>"), "InvalidArgument", "s3:Foo"},
		{queueOf("", "index", "<Event>s3:ObjectAccessed:*</Event>"), "InvalidArgument", "only changes"},
		{queueOf("", "index", ""), "MalformedXML", ""},
		{queueOf("", "index", onCreation+"<Prefix>a</Prefix>"), "MalformedXML", ""},
		{queueOf("", "index", onCreation+keyRules("infix=a")), "InvalidArgument", "infix"},
		{queueOf("", "index", onCreation+keyRules("prefix=a", "Prefix=b")), "InvalidArgument", "one rule"},
		{valid + valid, "InvalidArgument", "unique"},
		{strings.Repeat(queueOf("", "index", onCreation), 101), "InvalidRequest", "at most 100"},
		{valid + "<TopicConfiguration/>", "NotImplemented", "TopicConfiguration"},
		{"<EventBridgeConfiguration/>", "NotImplemented", "EventBridgeConfiguration"},
	} {
		s := newSite(t)
		assert.Contains(t, s.want(c.code, "writer", putRules, rulesOf(c.rules)), c.says)
		assert.Empty(t, s.store.subscriptions)
	}
}

func TestNotifications_NeedTheRightToListUnlessTheyAreRemoved(t *testing.T) {
	s := newSite(t)
	rules := rulesOf(queueOf("", "index", onCreation))
	s.grant("/pail/", model.ActionConfigure|model.ActionRead)
	s.want("", "app", putRules, rules)
	s.grant("/pail/", model.ActionConfigure)
	s.want(forbidden, "app", putRules, rules)
	s.want("", "app", putRules, rulesOf())
	assert.Empty(t, s.store.subscriptions)
	s.setPolicy(says(deny, "writer", listBucket, ""))
	s.want(forbidden, "writer", putRules, rules)
}

func TestNotifications_WorkForAPlainDirectory(t *testing.T) {
	s := newSite(t)
	delete(s.store.buckets, "default/pail")
	s.want("", "writer", putRules, rulesOf())
	s.want("", "writer", putRules, rulesOf(queueOf("", "index", onCreation)))
	assert.Len(t, s.store.subscriptions, 1)
}

func TestNotifications_AreEmptyBeforeTheUpgradeIsFinalized(t *testing.T) {
	s := newSite(t)
	s.store.oldVersion = true
	writes := s.store.writes
	assert.NotContains(t, s.want("", "reader", getRules, ""), "Queue")
	s.want("", "writer", putRules, rulesOf())
	assert.Equal(t, writes, s.store.writes)
}
