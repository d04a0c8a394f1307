package s3

import (
	"cmp"

	"tiercel/httpapi/s3/s3err"
)

// absentFeature is a feature of buckets that does not exist here. GET answers as S3 does for a bucket that has not
// configured it, because tools such as Terraform read every feature. DELETE succeeds. PUT is rejected, unless it
// turns the feature off with an empty document.
type absentFeature struct {
	subresource string
	action      string // after Get or Put
	// GET returns a document with this root and content. If root is empty, or the request names one configuration by
	// its id, it returns a 404 with this code.
	root, content, code string
}

const (
	emptyList   = "<IsTruncated>false</IsTruncated>"
	noSuchEntry = "NoSuchConfiguration"
)

var absentFeatures = []absentFeature{
	{"abac", "BucketAbac", "AbacStatus", "<Status>Disabled</Status>", ""},
	{"accelerate", "AccelerateConfiguration", "AccelerateConfiguration", "", ""},
	{"analytics", "AnalyticsConfiguration", "ListBucketAnalyticsConfigurationResult", emptyList, noSuchEntry},
	{"encryption", "EncryptionConfiguration", "", "", "ServerSideEncryptionConfigurationNotFoundError"},
	{"intelligent-tiering", "IntelligentTieringConfiguration", "ListBucketIntelligentTieringConfigurationsOutput",
		emptyList, noSuchEntry},
	{"inventory", "InventoryConfiguration", "ListInventoryConfigurationsResult", emptyList, noSuchEntry},
	{"logging", "BucketLogging", "BucketLoggingStatus", "", ""},
	{"metrics", "MetricsConfiguration", "ListMetricsConfigurationsResult", emptyList, noSuchEntry},
	{"notification", "BucketNotification", "NotificationConfiguration", "", ""},
	{"replication", "ReplicationConfiguration", "", "", "ReplicationConfigurationNotFoundError"},
	{"requestPayment", "BucketRequestPayment", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>", ""},
	{"website", "BucketWebsite", "", "", "NoSuchWebsiteConfiguration"},
}

// absentOperations returns the rows of the table for absentFeatures.
func absentOperations() (rows []operation) {
	for _, f := range absentFeatures {
		route, put := " bucket?"+f.subresource, "Put"+f.action
		rows = append(rows,
			operation{"Get" + f.action, "GET" + route, "Get" + f.action, "", standard, bodyNone, f.get},
			operation{put, "PUT" + route, put, "", standard, document, f.put})
		if f.code != "" { // S3 has no DELETE for the others
			rows = append(rows, operation{"Delete" + f.action, "DELETE" + route, put, "", standard, bodyNone,
				func(r *request) error { return r.noContent(nil) }})
		}
	}
	return rows
}

func (f absentFeature) get(r *request) error {
	if f.root == "" || r.hasParam("id") {
		return r.errNotConfigured(cmp.Or(f.code, noSuchEntry),
			"The specified bucket does not have a "+f.subresource+" configuration")
	}
	return r.reply(f.root, struct {
		Content string `xml:",innerxml"`
	}{f.content})
}

func (f absentFeature) put(r *request) error {
	var sent struct {
		Elements []struct{} `xml:",any"`
	}
	if f.root != "" && f.content == "" && r.decode(f.root, &sent) == nil && len(sent.Elements) == 0 {
		return nil // it is the document that GET returns
	}
	return s3err.Unsupported("buckets have no %s configuration here; nothing was changed", f.subresource)
}
