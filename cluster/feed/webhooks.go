package feed

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Limits of the catalog for webhooks. They change only with the cluster version.
const (
	MaxWebhooksPerTenant = 100
	MaxWebhookNameBytes  = 64
	MaxURLBytes          = 2 << 10
	MaxCABytes           = 16 << 10
	maxSealedBytes       = MaxURLBytes + 1<<10

	// The master's node holds a goroutine, a connection and a page of changes for each subscription.
	MaxSubscriptionsPerTenant  = 400
	MaxSubscriptionsPerCluster = 1_000

	// Of all subscriptions of one bucket.
	MaxNotificationRules = 100
	MaxNotificationBytes = 16 << 10

	MaxErrorBytes = 256 // of SubscriptionRow.error
)

// CheckWebhookName returns invalid_argument unless a target can have the name. It must fit into an ARN.
func CheckWebhookName(name string) error {
	other := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	}
	if name == "" || len(name) > MaxWebhookNameBytes || strings.ContainsFunc(name, other) {
		return model.Errorf(model.CodeInvalidArgument, "check webhook",
			`the name of a webhook must have 1 to %d letters, digits, ".", "_" or "-"`, MaxWebhookNameBytes)
	}
	return nil
}

// CheckWebhooks returns invalid_argument unless the fields of a command are valid. It parses no URL or certificate.
func CheckWebhooks(m *messages.ChangeWebhooks) error {
	switch action := m.GetAction().(type) {
	case *messages.ChangeWebhooks_Set:
		return checkSetWebhook(action.Set)
	case *messages.ChangeWebhooks_Remove:
		if err := model.CheckTenant(action.Remove.GetTenant()); err != nil {
			return err
		}
		return CheckWebhookName(action.Remove.Name)
	case *messages.ChangeWebhooks_Notifications:
		return checkNotifications(action.Notifications)
	case *messages.ChangeWebhooks_Ack:
		if len(action.Ack.GetProgress()) <= MaxSubscriptionsPerCluster {
			return nil
		}
	}
	return model.Errorf(model.CodeInvalidArgument, "change webhooks", "the command has no action, or is too large")
}

func checkSetWebhook(set *messages.SetWebhook) error {
	target := set.GetTarget()
	if err := model.CheckTenant(target.GetTenant()); err != nil {
		return err
	}
	if err := CheckWebhookName(target.Name); err != nil {
		return err
	}
	row := target.GetWebhook()
	if len(row.GetSealed()) == 0 || len(row.Sealed) > maxSealedBytes || len(row.Url) > MaxURLBytes ||
		len(row.CaPem) > MaxCABytes {
		return model.Errorf(model.CodeInvalidArgument, "set webhook",
			"a webhook needs a secret, and can have a URL of 2 KiB and certificates of 16 KiB at most")
	}
	if set.Prefix == "" {
		return nil
	}
	return Check(&messages.SetFeed{Tenant: target.Tenant, Prefix: set.Prefix})
}

func checkNotifications(set *messages.SetNotifications) error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "set notifications", format, args...)
	}
	if set.GetBucket() == "" || strings.Contains(set.Bucket, "/") {
		return invalid("the name of the bucket is not valid")
	}
	if err := Check(&messages.SetFeed{Tenant: set.Tenant, Prefix: "/" + set.Bucket + "/"}); err != nil {
		return err
	}
	rules := 0
	seen := map[string]bool{}
	for _, t := range set.Targets {
		if err := CheckWebhookName(t.GetTarget()); err != nil {
			return err
		}
		if seen[t.Target] || len(t.Rules) == 0 {
			return invalid("the webhook %q is listed twice, or has no rule", t.Target)
		}
		seen[t.Target] = true
		rules += len(t.Rules)
	}
	if rules > MaxNotificationRules || proto.Size(set) > MaxNotificationBytes {
		return invalid("a bucket can have at most %d notification rules, with 16 KiB in all", MaxNotificationRules)
	}
	return nil
}
