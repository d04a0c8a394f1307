package notificationxml

import (
	"encoding/xml"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/feed"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/changes/s3event"
	"tiercel/messages"
)

// Root is the name of the document's root element.
const Root = "NotificationConfiguration"

const maxRuleIDBytes = 255

// Config is the notification configuration of a bucket. Its queues are webhooks, as in MinIO.
type Config struct {
	QueueConfiguration []queueRule
	Others             []struct{ XMLName xml.Name } `xml:",any"`
}

type queueRule struct {
	Id     string `xml:",omitempty"`
	Queue  string
	Event  []string
	Filter *keyFilter
	Others []struct{ XMLName xml.Name } `xml:",any"`
}

type keyFilter struct {
	Rules []filterRule `xml:"S3Key>FilterRule"`
}

type filterRule struct{ Name, Value string }

// Of returns the configuration of a bucket with these subscriptions.
func Of(rows []*messages.SubscriptionRow) (out Config) {
	for _, row := range rows {
		for _, rule := range row.Rules {
			shown := queueRule{Id: rule.Id, Queue: rule.Arn, Event: rule.Events}
			set := slices.DeleteFunc([]filterRule{{"prefix", rule.KeyPrefix}, {"suffix", rule.KeySuffix}},
				func(f filterRule) bool { return f.Value == "" })
			if len(set) > 0 {
				shown.Filter = &keyFilter{set}
			}
			out.QueueConfiguration = append(out.QueueConfiguration, shown)
		}
	}
	return out
}

// Targets returns the rules of a configuration, grouped by their webhooks.
func (n Config) Targets() (targets []*messages.BucketTarget, _ error) {
	if len(n.Others) > 0 {
		return nil, s3err.Unsupported("%.64s is not supported; name a webhook in a QueueConfiguration",
			n.Others[0].XMLName.Local)
	}
	if len(n.QueueConfiguration) > feed.MaxNotificationRules {
		return nil, s3err.InvalidRequest("a bucket can have at most %d notification rules", feed.MaxNotificationRules)
	}
	for i, q := range n.QueueConfiguration {
		sameID := func(other queueRule) bool { return other.Id == q.Id }
		if len(q.Id) > maxRuleIDBytes || (q.Id != "" && slices.ContainsFunc(n.QueueConfiguration[:i], sameID)) {
			return nil, s3err.InvalidArgument("Id", q.Id, "an Id must be unique, and have at most %d bytes",
				maxRuleIDBytes)
		}
		name, err := webhookOf(q.Queue)
		if err != nil {
			return nil, err
		}
		rule, err := q.rule()
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(targets, func(t *messages.BucketTarget) bool { return t.Target == name })
		if at < 0 {
			at = len(targets)
			targets = append(targets, &messages.BucketTarget{Target: name})
		}
		// `mc event add --ignore-existing` sends the old rules and a copy of one, and `mc event rm` removes only one.
		same := func(other *messages.NotificationRule) bool { return proto.Equal(other, rule) }
		if !slices.ContainsFunc(targets[at].Rules, same) {
			targets[at].Rules = append(targets[at].Rules, rule)
		}
	}
	return targets, nil
}

// webhookOf returns the name in arn:minio:sqs:REGION:NAME:webhook. The region is ignored.
func webhookOf(arn string) (string, error) {
	rest, ours := strings.CutPrefix(arn, "arn:minio:sqs:")
	parts := strings.SplitN(rest, ":", 3)
	if !ours || len(parts) != 3 || parts[2] != "webhook" || feed.CheckWebhookName(parts[1]) != nil {
		return "", s3err.InvalidArgument("Queue", arn,
			"A destination ARN must be arn:minio:sqs::NAME:webhook, with the name of a webhook.")
	}
	return parts[1], nil
}

func (q queueRule) rule() (*messages.NotificationRule, error) {
	// An unknown element may be a misspelled filter, without which the receiver would get more than was meant.
	if len(q.Others) > 0 || len(q.Event) == 0 {
		return nil, s3err.MalformedXML
	}
	values := map[string]string{}
	if q.Filter != nil {
		for _, f := range q.Filter.Rules {
			name := strings.ToLower(f.Name) // Amazon S3 returns "Prefix", and accepts both
			if _, repeated := values[name]; repeated || (name != "prefix" && name != "suffix") {
				return nil, s3err.InvalidArgument("FilterRule.Name", f.Name,
					"A filter can have one rule with the name prefix, and one with the name suffix.")
			}
			values[name] = f.Value
		}
	}
	rule := &messages.NotificationRule{
		Id: q.Id, Arn: q.Queue, Events: q.Event, KeyPrefix: values["prefix"], KeySuffix: values["suffix"],
	}
	return rule, s3event.FilterOf(rule).Check()
}
